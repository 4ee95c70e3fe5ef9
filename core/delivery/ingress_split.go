package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// stageForMarkers returns the stage to call with the first n items, which are markers. The end of a batch or schedule
// then travels like a split message, so that only streams get it.
func (q *ingressQueue) stageForMarkers(stage *pipeline.Stage, n int) *pipeline.Stage {
	variant := stage.ForMarkers()
	for i := range n {
		if it := &q.items[q.head+i]; variant != stage && it.forStreamsOnly() {
			q.results[it.result].splitBy = stage
		}
	}
	return variant
}

// holdHead keeps a part that has passed its transforms until the other parts of its message have.
func (q *ingressQueue) holdHead() {
	it := &q.items[q.head]
	q.head++
	result := &q.results[it.result]
	result.pending--
	q.parts = append(q.parts, it.Message)
	q.completeSplit(result)
	q.publisher.complete(result, &it.Message)
}

// completeSplit delivers the held parts once none is pending, unless one has been rejected.
func (q *ingressQueue) completeSplit(result *publishResult) {
	if result.pending > 0 {
		return
	}
	if len(q.parts) > 0 && !result.rejected {
		q.deliverParts(result)
	}
	q.drop = pipeline.Drop{}
	q.decisive = nil
	q.parts = emptied(q.parts)
}

// deliverParts delivers the held parts, or none of them if one is known not to be stored.
func (q *ingressQueue) deliverParts(result *publishResult) {
	p := q.publisher
	if result.unsplit != nil {
		q.confineExpectations(result.unsplit)
	}
	var streams []string
	oneSubject := !slices.ContainsFunc(q.parts, func(m Message) bool {
		return string(m.Subject) != string(q.parts[0].Subject)
	})
	for i := range q.parts {
		part := &q.parts[i]
		e := p.finalEntry(part.Subject)
		if len(q.parts) > 1 && p.source.deliverer.splitter.reachesOlderStream(e, part) {
			q.reject(result, part.Reply, rejection.Refused.Because(olderPeer).At(result.splitBy.Name))
			return
		}
		if oneSubject || e.reachesOlderPeer() { // such a peer reports no outcome
			continue
		}
		stream := p.acknowledgingStream(part)
		isAway := stream != "" && !e.mayReachStream()
		if stream == "" && len(part.Reply) > 0 && !p.source.from.isMQTT() {
			isAway = p.source.matcher.missesStream(e, result.splitBy.Name)
		}
		if isAway {
			result.undelivered = true // clients repeat a publish without responders
			return
		}
		if stream != "" && !slices.Contains(streams, stream) {
			streams = append(streams, stream)
		}
	}
	if !oneSubject {
		q.warnOfAnsweredPart(result)
	}
	p.source.deliverer.splitter.deliverSplit(func() {
		p.source.deliverer.splitter.current.streams = len(streams)
		p.source.deliverer.splitter.current.splitBy = result.splitBy
		q.answerPartialDrop(result)
		for i := range q.parts {
			p.deliverTransformed(p.finalEntry(q.parts[i].Subject), &q.parts[i], result)
		}
	})
}

// finalEntry returns the entry for a message that has passed all publish transforms.
func (p *Publisher) finalEntry(subject []byte) *matchEntry {
	s := &p.source
	return s.matcher.lookupFrom(len(s.batch.pipeline.For(transform.OnPublish, s.from.account.name)), subject)
}

// reachesOlderStream reports whether a part may be stored by a server that does not keep it with the others, although
// its publisher relies on that.
func (sp *splitter) reachesOlderStream(e *matchEntry, part *Message) bool {
	acksSingly := func(d destination) bool { return d.sub.target.peer != nil && sp.mayAckSingly(&d, part) }
	return e.reachesOlderPeer() && (split.ControlsStorage(part.Header()) || slices.ContainsFunc(e.plain, acksSingly))
}

func (e *matchEntry) reachesOlderPeer() bool {
	return slices.ContainsFunc(e.plain, func(d destination) bool {
		return d.sub.target.peer != nil && !d.sub.target.peer.Splits
	})
}

func (e *matchEntry) mayReachStream() bool {
	return e.hold != nil || slices.ContainsFunc(e.plain, func(d destination) bool {
		return d.sub.target.peer != nil || d.sub.takesBundles()
	})
}

// acknowledgingStream returns the stream of this cluster from which the publisher expects an ack for m, or "".
func (p *Publisher) acknowledgingStream(m *Message) string {
	s := &p.source
	directory := s.from.dispatcher.streams.directory.Load()
	if len(m.Reply) == 0 || s.from.isSpoke() || s.from.isMQTT() || directory == nil || *directory == nil {
		return ""
	}
	return (*directory)(s.from.account.name, m.Subject)
}
