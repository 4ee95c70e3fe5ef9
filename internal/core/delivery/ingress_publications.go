package delivery

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/leafshare"
	"github.com/trellismq/trellis/internal/core/pipeline"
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
		if len(p.Messages) > 0 && !s.onlyTraces() && !s.entersElsewhere(it) {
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
func (s *Source) entersElsewhere(it *ingressItem) bool {
	return it.arrival.Entry == leafshare.EntryElsewhere && s.leaf.EntryGroup != ""
}

// onlyTraces reports whether the current message is traced without being delivered.
func (s *Source) onlyTraces() bool { return s.trace != nil && s.trace.Only }

// screenTransformMark returns a client's message, or a copy without the mark of a transform's own messages. With that
// mark, a client could keep transforms from publishing about its message, in this account or in one that it reaches.
func (s *Source) screenTransformMark(m *Message) *Message {
	if !pipeline.IsRejectCopy(m.Header()) {
		return m
	}
	if !s.account.shares() && !s.pipeline.AnyStage(pipeline.AllHooks, s.account.name, (*pipeline.Stage).MayPublish) {
		return m
	}
	isMark := func(name []byte) bool { return string(name) == pipeline.RejectedByHeader }
	return m.withBlock(header.AppendWithout(nil, m.Header(), isMark), m.Body())
}
