package delivery

import (
	"context"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

// A batch in a lookahead is charged for its bookkeeping, and for the copies of its messages: the input of the call, the
// request with its encoding, and the output.
const (
	bytesPerItem = 768
	copiesAhead  = 4
)

// firstTripBatches start a trip if none is in flight, so that the plugin works while the rest of a read is parsed.
const firstTripBatches = 6

// singleTripCost is about how many times longer a batch takes in a round trip of its own than in a shared one.
const singleTripCost = 2

// lookahead holds the batches of a flood whose first transform is a [pipeline.Coalescer]. Several share a round trip to
// the plugin. Meanwhile the connection delivers the results of the previous trip, and parses the batches of the next.
//
// Only one trip is in flight, and none starts before each earlier message has its result. So the plugin sees the calls
// that it would see without a lookahead. All messages are older than those in the publisher's own queue, and come from
// the same read.
//
// It waits on the connection's goroutine without parking, because a parked connection applies a new login or new
// limits, for which no message may be queued.
type lookahead struct {
	publisher *Publisher
	stage     *pipeline.Stage
	batches   []aheadBatch // oldest first
	sent      int          // how many of them, from the start, have been in a trip
	trip      *roundTrip   // with the last of those; nil if none is in flight

	lateWrites int // of the source, at the last call of pace
}

// aheadBatch is a queue whose messages all go into one call.
type aheadBatch struct {
	queue   *ingressQueue
	charged int64 // bytes
}

// roundTrip is a blocking call with several batches.
type roundTrip struct {
	blockingCall
	batches int
	// These are valid if the call has returned.
	handled int
	took    time.Duration
}

// queueFull empties a full queue, into the lookahead if possible.
func (q *ingressQueue) queueFull() netio.Status {
	perTrip := q.items[q.head].stage.BatchesPerTrip()
	sharesTrips := perTrip > 1 && q.publisher.source.deliverer.output.pacing.AllowsLookahead()
	if !sharesTrips || !q.moveAhead() {
		return q.drain()
	}
	q.publisher.source.from.link.Lookahead = q.ahead.budget()
	if q.ahead.trip == nil {
		perTrip = min(perTrip, firstTripBatches)
	}
	if len(q.ahead.batches)-q.ahead.sent < perTrip {
		return netio.More
	}
	return q.ahead.advance()
}

// moveAhead moves the queued messages to the lookahead, and reports whether they fit in. None may have been processed.
func (q *ingressQueue) moveAhead() bool {
	p, first := q.publisher, &q.items[q.head]
	otherStage := q.ahead != nil && q.ahead.stage != first.stage
	if otherStage || q.isMarker(first) || q.batchSize() != len(q.items) {
		return false
	}
	var bytes int64
	for i := range q.items {
		it := &q.items[i]
		bytes += bytesPerItem + copiesAhead*int64(len(it.Subject)+len(it.Reply)+len(it.Payload))
	}
	reserved := p.source.from.dispatcher.budgets.Server().ReserveLookahead(bytes)
	if !reserved {
		return false
	}
	if q.ahead == nil {
		q.ahead = &lookahead{publisher: p, stage: first.stage}
	}
	moved := newIngressQueue(p)
	moved.items, q.items = q.items, moved.items
	moved.results, q.results = q.results, moved.results
	moved.arena, q.arena = q.arena, moved.arena
	moved.fillBatch(q.ahead.stage, len(moved.items))
	q.ahead.batches = append(q.ahead.batches, aheadBatch{moved, bytes})
	return true
}

// finishAhead completes the messages of the lookahead. The queued ones join them if they can.
func (q *ingressQueue) finishAhead() netio.Status {
	if q.publisher.source.from.sender.IsClosed() {
		return netio.Closed
	}
	if len(q.items) > 0 {
		q.moveAhead()
	}
	for len(q.ahead.batches) > 0 {
		if q.ahead.advance() == netio.Closed {
			return netio.Closed
		}
	}
	q.ahead = nil
	return netio.More
}

func (l *lookahead) budget() *budget.Server {
	return l.publisher.source.from.dispatcher.budgets.Server()
}

// advance completes the batches of the trip in flight, if there is one, and sends the waiting ones.
func (l *lookahead) advance() netio.Status {
	if l.trip == nil {
		l.send()
		return netio.More
	}
	l.publisher.source.Flush()
	if !l.publisher.waitFor(&l.trip.blockingCall) {
		return netio.Closed
	}
	n := l.trip.batches
	handled, perBatch := l.endTrip()
	if handled == n && !l.anyYielded(n) {
		l.send()
	}
	for i := range n {
		if l.batches[i].queue.complete(i < handled) == netio.Closed {
			return netio.Closed
		}
		l.pace(perBatch)
	}
	l.publisher.source.Flush() // the output may refer to the batches' memory
	l.free(n)
	return netio.More
}

// pace follows the delivery of a batch, for which the plugin took perBatch. While a receiver is behind, the batch gets
// the write, the stall limit and the delay that it would have with a round trip of its own.
func (l *lookahead) pace(perBatch time.Duration) {
	s := &l.publisher.source
	if s.deliverer.output.pacing.LateWrites() == 0 && s.deliverer.output.pacing.Stalled() == 0 {
		return
	}
	s.Flush()
	stillBehind := s.deliverer.output.pacing.LateWrites() > l.lateWrites
	l.lateWrites = s.deliverer.output.pacing.LateWrites()
	if stillBehind && perBatch > 0 {
		s.from.dispatcher.config.Clock.Await(singleTripCost*perBatch, nil, s.from.sender.Done())
	}
}

// anyYielded reports whether one of the first n batches has messages that need another call.
func (l *lookahead) anyYielded(n int) bool {
	return slices.ContainsFunc(l.batches[:n], func(b aheadBatch) bool { return b.queue.io.answer.Yielded() })
}

// send starts a trip with waiting batches, if there are any.
func (l *lookahead) send() {
	n := min(len(l.batches)-l.sent, max(l.stage.BatchesPerTrip(), 1))
	if n == 0 {
		return
	}
	batches := make([]*transform.Batch, n)
	answers := make([]*transform.Answer, n)
	for i := range n {
		io := l.batches[l.sent+i].queue.io
		batches[i] = &io.batch
		answers[i] = &io.answer
	}
	l.sent += n
	trip := &roundTrip{batches: n}
	l.trip = trip
	coalescer := l.stage.Transformer.(pipeline.Coalescer)
	clock := l.publisher.source.from.dispatcher.config.Clock
	trip.start(l.publisher, l.stage.Timeout, func(ctx context.Context) {
		began := clock.Now()
		trip.handled = coalescer.TransformBatches(ctx, batches, answers)
		trip.took = clock.Now().Sub(began)
	})
}

// endTrip stops waiting for the trip, and returns how many of its batches have results, and the time for each. If it
// has not returned, the first one fails like a single call.
func (l *lookahead) endTrip() (handled int, perBatch time.Duration) {
	trip := l.trip
	l.trip = nil
	trip.stop(&l.publisher.source.from)
	if trip.returned {
		return trip.handled, trip.took / time.Duration(trip.handled)
	}
	abandoned := l.batches[l.sent-trip.batches : l.sent]
	for _, b := range abandoned {
		b.queue.abandonInput()
	}
	if !l.publisher.source.from.sender.IsClosed() {
		abandoned[0].queue.timeOut(len(abandoned[0].queue.items))
	}
	return 1, 0
}

// complete delivers the messages of a batch in a lookahead, and waits for the calls that they still need. answered says
// that a trip has brought the results of their first transform.
func (q *ingressQueue) complete(answered bool) netio.Status {
	if answered {
		q.applyAnswer(len(q.items))
	}
	if q.drain() == netio.More {
		return netio.More
	}
	return q.await()
}

// free releases the first n batches.
func (l *lookahead) free(n int) {
	for _, b := range l.batches[:n] {
		b.queue.release()
		l.budget().ReleaseLookahead(b.charged)
	}
	l.batches = slices.Delete(l.batches, 0, n)
	l.sent = max(l.sent-n, 0)
}

// release drops the messages of a connection that has closed.
func (l *lookahead) release() {
	if l.trip != nil {
		l.endTrip()
	}
	l.free(len(l.batches))
}
