package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// publishFor sends the publications in the answer of the latest call, which was for some items.
func (q *ingressQueue) publishFor(items []ingressItem) {
	s := &q.publisher.source
	var awaitRoom func()
	for n := range items {
		it := &items[n]
		result := &q.results[it.result]
		var about transform.Message
		it.exportParts(allParts, &about)
		room := pipeline.MaxOutputs - 1 - result.outputs
		p, err := it.stage.TakePublications(&q.io.answer, n, s.account.name, about, room, s.sender.MaxPayload())
		if err != nil {
			s.sender.Errorf("Transform %s: %v", it.stage.Name, err)
		}
		result.outputs += len(p.Messages)
		holder, holds := s.observer.(PublicationHolder)
		switch {
		case len(p.Messages) == 0, s.onlyTraces():
		case s.entersElsewhere(&it.Message): // that server publishes
		case s.isLeaf() && it.repeated: // they were sent for its first form
		case holds:
			holder.HoldPublications(it.stage.Name, p.Messages)
		default:
			awaitRoom = it.stage.Publish(&p)
		}
	}
	if awaitRoom != nil {
		s.output.writeStaged()
		s.BeginWait()
		awaitRoom()
	}
}

// entersElsewhere reports whether another server of this leaf cluster also transforms a message from the hub, and has
// the effects for all.
func (s *Source) entersElsewhere(m *Message) bool {
	return m.arrival.Entry == leafshare.EntryElsewhere && s.leaf.EntryGroup != ""
}

// countMQTTForm records a message from a leaf node connection, and reports whether it has already arrived in another of
// MQTT's forms. Each form passes the publish transforms.
func (p *Publisher) countMQTTForm(m *Message) (repeated bool) {
	s := &p.source
	if m.HeaderSize == 0 || m.kind.IsStored() || !s.pipeline.MayPublish() || s.entersElsewhere(m) {
		return false
	}
	if p.mqttForms == nil {
		p.mqttForms = new(mqttcopy.Forms)
	}
	return p.mqttForms.Count(m.Subject, m.Header(), m.Body(), s.dispatcher.config.Clock.Now())
}

// onlyTraces reports whether the current message is traced without being delivered.
func (s *Source) onlyTraces() bool { return s.trace != nil && s.trace.Only }

// hasForgedMark reports whether m has the mark of a publication, and a client may have written it.
//
// A leaf node of an earlier release, or a nats-server, lets its clients do so. The mark stays on its stored messages,
// so that a mirror equals its origin. A route, gateway or hub of that kind is trusted, since it passes on the
// publications of other servers, which could loop without their mark.
func (s *Source) hasForgedMark(m *Message) bool {
	unscreened := s.kind == KindClient || s.isHub() && !s.peer.peer.ScreensMarks && !m.kind.IsStored()
	return unscreened && pipeline.IsPublication(m.Header())
}

// withoutMark returns a copy of m without the mark of a publication.
func (m *Message) withoutMark() *Message {
	isMark := func(name []byte) bool { return string(name) == pipeline.PublishedByHeader }
	return m.withBlock(header.AppendWithout(nil, m.Header(), isMark), m.Body())
}
