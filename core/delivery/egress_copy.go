package delivery

import (
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/sdk/transform"
)

// deliverCopy is deliver for a message that names its origins. The entry's subject does not tell which hooks apply.
func (dl *deliverer) deliverCopy(e *matchEntry, m *Message) bool {
	if e.mayJoinBatch() {
		return dl.egress.add(e, m).accepted
	}
	dl.output.endRun()
	return dl.deliverEach(e, m).accepted
}

// isCopy reports whether transforms may select m by an origin.
func (e *matchEntry) isCopy(m *Message) bool {
	return m.HeaderSize > 0 && e.watchesCopies && origin.Present(m.Header())
}

// withOrigin returns a copy of m that names a subject as its latest origin.
func (m *Message) withOrigin(name []byte) *Message {
	return m.withBlock(origin.Add(m.Header(), name), m.Body())
}

// importedBlock returns the header block with which m becomes a request on a subject of the exporter. The pipeline must
// be active. A request to a protocol, such as JetStream's, keeps its header: it is no application's message.
func (im *importer) importedBlock(exporter *Account, m *Message, to []byte) []byte {
	switch {
	case m.kind == verdict.ConsumerDelivery:
		return im.from.dispatcher.transforms.Delegate(exporter.name).MarkCopy(m.Header(), m.StoredSubject, to)
	case len(to) > 0 && to[0] != '$' &&
		im.batch.pipeline.EscapesByImport(transform.OnDeliver, exporter.name, m.Subject, to):
		return origin.Add(m.Header(), m.Subject)
	}
	return m.Header()
}
