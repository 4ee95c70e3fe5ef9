package delivery

import (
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
		maxPayload := s.from.sender.MaxPayload()
		p, err := it.stage.TakePublications(&q.io.answer, n, s.from.account.name, about, room, maxPayload)
		if err != nil {
			s.from.sender.Errorf("Transform %s: %v", it.stage.Name, err)
		}
		result.outputs += len(p.Messages)
		holder, holds := s.feedback.observer.(PublicationHolder)
		switch {
		case len(p.Messages) == 0, s.tracer.onlyTraces():
		case s.from.entersElsewhere(&it.Message): // that server publishes
		case s.from.isLeaf() && it.repeated: // they were sent for its first form
		case holds:
			holder.HoldPublications(it.stage.Name, p.Messages)
		default:
			awaitRoom = it.stage.Publish(&p)
		}
	}
	if awaitRoom != nil {
		s.deliverer.output.writeStaged()
		s.from.beginWait()
		awaitRoom()
	}
}

// withoutMark returns a copy of m without the mark of a publication.
func (m *Message) withoutMark() *Message {
	isMark := func(name []byte) bool { return string(name) == pipeline.PublishedByHeader }
	return m.withBlock(header.AppendWithout(nil, m.Header(), isMark), m.Body())
}
