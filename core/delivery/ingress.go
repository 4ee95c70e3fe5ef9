package delivery

import (
	"sync"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

// maxQueued is the number of messages at which the ingress queue is drained.
const maxQueued = pipeline.MaxBatch

// ingressQueue holds a publisher's messages while they pass publish transforms. It keeps their order and gives each
// transform as many at once as it can. It exists for one batch; the messages stay in the read buffer.
type ingressQueue struct {
	publisher *Publisher
	items     []ingressItem
	head      int           // index of the first item that is not finished
	replaced  []ingressItem // scratch: the items that replace the head
	results   []publishResult
	parts     []Message     // of the head's message, if that was split: those that have passed their transforms
	drop      pipeline.Drop // of the head's message, or of its parts so far
	decisive  *decisivePart // of the head's dropped parts so far, or nil
	arena     buffer.Arena  // backs the changed parts of messages until the batch ends
	input     buffer.Arena  // backs the messages of the latest blocking call
	io        *transformCall
	call      *blockingCall    // in progress, or nil
	charges   pipeline.Charges // by index in results
	ahead     *lookahead       // holds earlier messages, or is nil

	// postponed is a message that arrived while the queue had to wait, and postponedEntry its entry or nil.
	postponed      Message
	postponedEntry *matchEntry
}

// ingressItem is a queued message.
type ingressItem struct {
	Message
	stage      *pipeline.Stage   // to be called next, or that discarded it; nil if not yet looked up
	nextStage  int               // index of the publish transform after stage
	result     int               // index in ingressQueue.results
	verdict    transform.Verdict // Dropped or Rejected once it is discarded, and Unanswered until then
	rejectedAs rejection.Kind    // beside verdict, where it takes no room
	droppedAs  pipeline.DropKind // likewise
	reason     string
}

var ingressQueues = sync.Pool{New: func() any { return &ingressQueue{io: new(transformCall)} }}

func newIngressQueue(p *Publisher) *ingressQueue {
	q := ingressQueues.Get().(*ingressQueue)
	q.publisher = p
	return q
}

func (q *ingressQueue) release() {
	if q.call != nil {
		q.endCall()
	}
	if q.ahead != nil {
		q.ahead.release()
	}
	q.arena.Free()
	q.input.Free()
	q.charges.Release(len(q.results))
	pipeline.Recycle(&q.io.answer)
	*q = ingressQueue{
		items: emptied(q.items), replaced: emptied(q.replaced), results: emptied(q.results), arena: q.arena, io: q.io,
		parts: emptied(q.parts), input: q.input,
	}
	ingressQueues.Put(q)
}

// busy reports whether messages are queued. q may be nil.
func (q *ingressQueue) busy() bool { return q != nil && (q.head < len(q.items) || q.ahead != nil) }

// unfinished returns the number of messages that are neither delivered nor discarded.
func (q *ingressQueue) unfinished() int {
	n := len(q.items) - q.head
	if q.postponedEntry != nil {
		n++
	}
	if q.ahead != nil {
		for _, b := range q.ahead.batches {
			n += b.queue.unfinished()
		}
	}
	return n
}

// drain transforms and delivers the queued messages until none is left or a blocking call parks the connection.
func (q *ingressQueue) drain() netio.Status {
	if q.ahead != nil {
		return netio.Parked
	}
	for q.head < len(q.items) {
		it := &q.items[q.head]
		if it.verdict != transform.Unanswered {
			q.discard(it)
		} else if e := q.resolve(it); e == nil {
			if status := q.callStage(q.batchSize()); status != netio.More {
				return status
			}
		} else if e.rewrite != nil {
			q.rewriteHead(e, e.rewrite.draw(&q.publisher.source.deliverer.random))
		} else if q.results[it.result].splitBy != nil {
			q.holdHead()
		} else {
			q.deliver(e)
		}
	}
	q.charges.Release(len(q.results))
	q.items, q.results, q.head = emptied(q.items), emptied(q.results), 0
	return netio.More
}

// resolve sets the item's stage and returns nil if a transform must see the message. Otherwise it returns the entry.
func (q *ingressQueue) resolve(it *ingressItem) *matchEntry {
	if it.stage != nil {
		return nil
	}
	e := q.publisher.source.matcher.lookupFrom(it.nextStage, it.Subject)
	it.arrival.NoteRandom(e.randomRename)
	if e.stage == nil || e.rewrite != nil {
		return e
	}
	it.stage, it.nextStage = e.stage, e.nextStage
	return nil
}

// batchSize returns the number of consecutive items, from the head on, that go to the same stage in one call.
func (q *ingressQueue) batchSize() int {
	markers := q.isMarker(&q.items[q.head])
	n := 1
	for ; n < pipeline.MaxBatch && q.head+n < len(q.items); n++ {
		it := &q.items[q.head+n]
		if it.verdict != transform.Unanswered || it.stage == nil && q.resolve(it) != nil ||
			it.stage != q.items[q.head].stage || q.isMarker(it) != markers {
			break
		}
	}
	return n
}

func (q *ingressQueue) isMarker(it *ingressItem) bool {
	return len(it.Payload) == it.HeaderSize && q.isEmptyMarker(it)
}

// isEmptyMarker is separate so that isMarker is inlined.
func (q *ingressQueue) isEmptyMarker(it *ingressItem) bool {
	m := transform.Message{Subject: it.Subject, Reply: it.Reply, Header: it.Header()}
	s := &q.publisher.source
	return marker.Is(transform.OnPublish, s.from.connType, &m) ||
		marker.DeletesOneKey(m.Header) && s.from.account.importsKey(m.Subject, 0)
}

// deliver delivers the head, and the following items that have the same entry.
func (q *ingressQueue) deliver(e *matchEntry) {
	p := q.publisher
	for {
		it := &q.items[q.head]
		result := &q.results[it.result]
		if result.splitBy != nil {
			return
		}
		q.head++
		result.pending--
		p.deliverTransformed(e, &it.Message, result)
		p.complete(result, &it.Message)
		if q.head == len(q.items) || !q.items[q.head].sameEntry(it) || !e.fresh(&p.source.batch) {
			return
		}
	}
}

// sameEntry reports whether the item has the same entry as one that has passed all its transforms.
func (it *ingressItem) sameEntry(done *ingressItem) bool {
	return it.stage == nil && it.nextStage == done.nextStage && string(it.Subject) == string(done.Subject)
}

// discard dequeues a dropped or rejected message, and reports that to the sender.
func (q *ingressQueue) discard(it *ingressItem) {
	q.head++
	result := &q.results[it.result]
	result.pending--
	if it.verdict == transform.Rejected && !result.rejected {
		q.reject(result, it.Reply, it.rejectedAs.Because(it.reason).At(it.stage.Name))
	}
	if it.verdict == transform.Rejected && it.stage.Rejected != nil && !result.retried {
		q.passRejected(it)
	}
	q.drop.Merge(pipeline.Drop{Kind: it.droppedAs, By: it.stage})
	if result.splitBy != nil && it.droppedAs == pipeline.AnsweredDrop {
		q.weighDroppedPart(it)
	}
	if nothingLeft := result.pending == 0 && len(q.parts) == 0; nothingLeft && !result.rejected {
		q.answerWholeDrop(it, result)
	}
	q.completeSplit(result)
	q.publisher.complete(result, &it.Message)
}

// reject tells the sender that a transform has rejected its message.
func (q *ingressQueue) reject(result *publishResult, reply []byte, r rejection.Rejection) {
	result.rejected = true
	result.retried = q.publisher.source.feedback.reportRejection(r)
	if result.retried {
		return
	}
	q.publisher.source.from.sender.Rejected(result.subject, reply, r)
	if q.publisher.source.from.isLeaf() {
		q.publisher.rejectLeafRequest(result.subject, reply, r)
	}
}

// passRejected gives a rejected message to its stage. A client's message is always new, whatever its header says, but a
// leaf node forwards the copies of its own rejections. In a leaf cluster, the entry server does that for all.
func (q *ingressQueue) passRejected(it *ingressItem) {
	s := &q.publisher.source
	if s.from.entersElsewhere(&it.Message) {
		return
	}
	if !s.from.isLeaf() || !pipeline.IsRejectCopy(it.Header()) {
		var m transform.Message
		it.exportParts(allParts, &m)
		it.stage.Rejected(s.from.account.name, m, it.reason)
	}
}

// rewriteHead replaces the head by one outcome of the cached rewrite of e.
func (q *ingressQueue) rewriteHead(e *matchEntry, choice int) {
	it, o := q.items[q.head], &e.rewrite.outcomes[choice]
	it.stage, it.nextStage = e.stage, e.nextStage
	q.publisher.source.tracer.traceOutcome(e, o)
	switch {
	case o.perMessage:
		var r transform.Result
		if answer := q.publisher.source.batch.callPublishStage(e.stage, e.subject); choice < answer.Alternatives(0) {
			answer.Read(0, choice, &r)
		}
		q.publisher.source.tracer.traceResult(e.stage, &Message{Subject: e.subject}, &r)
		q.expand(&it, &r)
	case o.verdict != transform.Unchanged && o.verdict != transform.Replaced:
		it.stop(o.verdict, o.cause)
		q.replaced = append(q.replaced, it)
	case !q.split(&it, len(o.entries)):
		q.replaced = append(q.replaced, it)
	default:
		for _, next := range o.entries {
			it.Subject, it.nextStage, it.stage = q.arena.Copy(next.subject), next.firstStage, nil
			q.replaced = append(q.replaced, it)
		}
	}
	q.replaceHead(1)
}

// expand appends to replaced every message that a result makes of an item.
func (q *ingressQueue) expand(it *ingressItem, r *transform.Result) {
	sender := q.publisher.source.from.sender
	original := transform.Message{Header: it.Header(), Payload: it.Body()}
	if pipeline.IsOversizedSplit(r, original, q.publisher.source.egress.MaxPayload()) {
		sender.Errorf("Transform %s: %s", it.stage.Name, pipeline.OversizedSplit.Reason)
		it.stop(transform.Unanswered, pipeline.OversizedSplit)
		q.replaced = append(q.replaced, *it)
		return
	}
	if r.Messages > 1 && !q.split(it, r.Messages) {
		q.replaced = append(q.replaced, *it)
		return
	}
	for n := range max(r.Messages, 1) {
		q.replaced = append(q.replaced, *it)
		q.apply(&q.replaced[len(q.replaced)-1], r, n)
	}
}

// apply turns an item into output n of a result.
func (q *ingressQueue) apply(it *ingressItem, r *transform.Result, n int) {
	switch r.Verdict {
	case transform.Unchanged:
		it.stage = nil
	case transform.Replaced:
		var out transform.Message
		out.Header, out.Payload = it.Header(), it.Body()
		parts := r.Alter(n, &out)
		if it.HeaderSize > 0 && parts&transform.Header != 0 {
			out.Header = it.stage.KeepConditions(it.Header(), out.Header, r.Messages)
		}
		if q.publisher.source.from.isLeaf() {
			out.Header = pipeline.KeepMarks(it.Header(), out.Header)
			out.Header = origin.Keep(it.Header(), out.Header)
		}
		sender, size := q.publisher.source.from.sender, len(out.Header)+len(out.Payload)
		if limit := sender.MaxPayload(); limit >= 0 && int64(size) > limit {
			sender.Errorf("Transform %s: a message of %d bytes exceeds the maximum payload", it.stage.Name, size)
			it.stop(transform.Unanswered, pipeline.ExcessOutput)
			return
		}
		it.importParts(parts, &out, &q.arena)
		it.stage = nil
	default:
		it.stop(r.Verdict, pipeline.CauseOf(r))
	}
}

// split records that an item becomes n messages. If that exceeds the limit, it fails the item and reports false.
func (q *ingressQueue) split(it *ingressItem, n int) bool {
	if n == 1 {
		return true
	}
	result := &q.results[it.result]
	if result.outputs+n > pipeline.MaxOutputs {
		q.publisher.source.from.sender.Errorf("Transform %s: a message on %q becomes more than %d",
			it.stage.Name, result.subject, pipeline.MaxOutputs)
		it.stop(transform.Unanswered, pipeline.TooManyParts)
		return false
	}
	result.noteUnsplit(it)
	result.splitBy = it.stage
	result.outputs += n - 1
	result.pending += n - 1
	return true
}

// stop applies a verdict of Dropped or Rejected, or for Unanswered the stage's failure policy. The sender is told when
// the item reaches the head.
func (it *ingressItem) stop(v transform.Verdict, cause rejection.Cause) {
	droppedAs := it.stage.VerdictDrop()
	if v == transform.Unanswered {
		v = it.stage.Failure
		droppedAs = pipeline.FailureDrop
	}
	if v == transform.Dropped {
		it.droppedAs = droppedAs
	}
	if v == transform.Unchanged {
		it.stage = nil
	} else {
		it.verdict = v
		it.rejectedAs = cause.Kind
		it.reason = cause.Reason
	}
}

// replaceHead puts the replaced items in place of the first n.
func (q *ingressQueue) replaceHead(n int) {
	q.replaced = append(q.replaced, q.items[q.head+n:]...)
	q.items, q.replaced, q.head = q.replaced, emptied(q.items), 0
}

// extended returns s with one more element. That is zero, provided that s was only shortened by emptied.
func extended[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	return append(s, *new(T))
}
