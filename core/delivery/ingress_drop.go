package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/dropack"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/sdk/transform"
)

// answerDrop responds in place of a stream to a message of which publish transforms have left nothing, or warns that
// nobody does. it is the message, or the part that stands for it.
func (p *Publisher) answerDrop(it *ingressItem, result *publishResult, drop pipeline.Drop) {
	s := &p.source
	transforms := &s.from.dispatcher.transforms
	switch {
	case s.from.isLeaf() && forward.IsCopy(it.Header()): // its consumer takes any acknowledgement for a stored copy
		p.rejectLeafRequest(result.subject, it.Reply, forward.DroppedBy(drop.By.Name))
		return
	case !it.expectsResponse(), s.feedback.acksByProtocol():
		return
	case drop.Kind == pipeline.FailureDrop && s.deliverer.splitter.current != nil:
		s.deliverer.splitter.current.noteDropped(it.Reply, []byte(split.NoAnswer))
		return
	case drop.Kind == pipeline.FailureDrop:
		return
	case s.tracer.current != nil && s.tracer.current.Only: // a stream would not respond either
		return
	case drop.Kind == pipeline.SilentDrop && transforms.WarnedOfDrop(drop.By):
		return
	}
	stream, subject := p.streamOfDropped(it)
	switch known := stream.Name != ""; {
	case known && drop.Kind == pipeline.AnsweredDrop:
		dropped := transform.Message{Subject: subject, Reply: it.Reply, Header: it.Header()}
		answer := stream.Answer(drop.By.Name, &dropped)
		if s.deliverer.splitter.current != nil { // a leaf node has split the message, and its other parts may be stored
			s.deliverer.splitter.current.noteDropped(it.Reply, answer)
		} else {
			s.deliverer.respondToSender(it.Reply, answer)
		}
	case known:
		transforms.WarnOfSilentDrop(drop.By, s.from.account.name, stream.Name)
	case drop.Kind == pipeline.AnsweredDrop:
		transforms.WarnOfUnknownStream(drop.By, s.from.account.name, result.subject)
	}
}

// decisivePart is the dropped part for which a split message is answered if no stream stores any of its parts.
type decisivePart struct {
	item    ingressItem
	refused bool // its answer is an error
}

// weighDroppedPart chooses the decisive part among those that a stream would have acknowledged: the first whose answer
// is an error, or else the first.
func (q *ingressQueue) weighDroppedPart(it *ingressItem) {
	decided := q.decisive != nil && q.decisive.refused
	if decided || !it.expectsResponse() || forward.IsCopy(it.Header()) {
		return
	}
	stream, subject := q.publisher.streamOfDropped(it)
	if stream.Name == "" {
		return
	}
	dropped := transform.Message{Subject: subject, Reply: it.Reply, Header: it.Header()}
	_, refused := stream.Refusal(it.stage.Name, &dropped)
	if q.decisive == nil || refused {
		q.decisive = &decisivePart{*it, refused}
	}
}

// answerWholeDrop answers the head's message, of which nothing is left. last is the message, or the last of its parts.
func (q *ingressQueue) answerWholeDrop(last *ingressItem, result *publishResult) {
	if q.decisive != nil {
		last = &q.decisive.item
	}
	q.publisher.answerDrop(last, result, q.drop)
}

// answerPartialDrop is called before the remaining parts of the head's message are delivered. It notes the response in
// case no stream stores them.
func (q *ingressQueue) answerPartialDrop(result *publishResult) {
	p := q.publisher
	reachesStream := func(part Message) bool {
		stream, _ := p.source.matcher.ackingStream(p.finalEntry(part.Subject))
		return stream.Name != ""
	}
	switch {
	case q.drop.Kind == pipeline.FailureDrop && q.parts[0].expectsResponse() && !p.source.feedback.acksByProtocol():
		p.source.deliverer.splitter.current.noteDropped(q.parts[0].Reply, []byte(split.NoAnswer))
	case q.drop.Kind == pipeline.AnsweredDrop && q.decisive != nil && !slices.ContainsFunc(q.parts, reachesStream):
		p.answerDrop(&q.decisive.item, result, q.drop)
		result.delivered = true // the stream is a responder
	}
}

// droppedParts is the response to a split message if no stream stores any of its other parts.
type droppedParts struct {
	reply  string
	answer []byte // or split.NoAnswer
}

// noteDropped records the answer for a dropped part. split.NoAnswer takes precedence, and then an error.
func (sm *splitMessage) noteDropped(reply, answer []byte) {
	if sm.dropped == nil || split.Outranks(answer, sm.dropped.answer) {
		sm.dropped = &droppedParts{string(reply), answer}
	}
}

// weighsDrops reports whether the dropped parts count in the choice of the response. The stream of a batch must respond
// itself, and never acknowledges a drop.
func (sm *splitMessage) weighsDrops() bool {
	inFastBatch := func(h *partHolder) bool { return marker.FastBatchTokens(string(h.first.Reply)) != "" }
	return sm.dropped != nil && sm.failure == "" && !sm.batched && !slices.ContainsFunc(sm.holders, inFastBatch)
}

// streamOfDropped returns the stream that would have acknowledged an item, and the subject that it would have seen. Of
// the later transforms, it follows those that always rename the subject in the same way.
func (p *Publisher) streamOfDropped(it *ingressItem) (dropack.Stream, []byte) {
	s := &p.source
	e := s.matcher.lookupFrom(it.nextStage, it.Subject)
	for e.stage != nil {
		subject := e.subject
		if e.rewrite != nil {
			subject = e.rewrite.fixedSubject(subject)
		}
		e = s.matcher.lookupFrom(e.nextStage, slices.Clone(subject))
	}
	return s.matcher.ackingStream(s.matcher.forShare(e, &it.Message))
}

// fixedSubject returns the one subject that the rewrite always yields, or else the given one.
func (rw *cachedRewrite) fixedSubject(otherwise []byte) []byte {
	if o := rw.outcomes; len(o) == 1 && len(o[0].entries) == 1 && !o[0].perMessage {
		return o[0].entries[0].subject
	}
	return otherwise
}

// ackingStream returns the stream that acknowledges the entry's messages, and their subject in its account. The stream
// may be behind service imports.
func (mt *matcher) ackingStream(e *matchEntry) (dropack.Stream, []byte) {
	directory := mt.from.dispatcher.streams.ackDirectory.Load()
	if directory == nil || *directory == nil {
		return dropack.Stream{}, nil
	}
	// A leaf node may have sent this copy only for subscribers, while the stream gets another.
	mayBeForStream := !mt.from.isLeaf() || slices.ContainsFunc(e.plain, func(d destination) bool {
		return d.leadsToStream || d.sub.takesBundles()
	})
	if stream := (*directory)(e.account(mt.from).name, e.subject); stream.Name != "" && mayBeForStream {
		return stream, e.subject
	}
	for i := range e.services {
		imported := mt.mapped(&e.services[i], e.services[i].entry)
		if imported == &droppedEntry {
			continue
		}
		if stream, subject := mt.ackingStream(imported); stream.Name != "" {
			return stream, subject
		}
	}
	return dropack.Stream{}, nil
}
