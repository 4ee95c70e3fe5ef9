package delivery

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/transform"
)

// blockingCall is a call of a publish transform on another goroutine. Its return or its deadline ends it.
type blockingCall struct {
	messages int
	bytes    int64
	deadline clock.Timer
	done     chan struct{}
	once     sync.Once
	returned bool // valid after finish
}

// start calls a transform on another goroutine.
func (c *blockingCall) start(p *Publisher, timeout time.Duration, call func(context.Context)) {
	s := &p.source
	s.from.beginWait()
	s.deliverer.output.pacing.NoteCall()
	c.done = make(chan struct{})
	ctx, cancel := context.WithTimeout(p.timeouts.Attach(s.from.dispatcher.ctx), timeout)
	s.from.dispatcher.config.Clock.Arm(&c.deadline, timeout, func(time.Time) { c.finish(false) })
	go func() {
		defer cancel()
		call(ctx)
		c.finish(true)
	}()
}

// stop ends the wait for the call, whether or not it has returned.
func (c *blockingCall) stop(from *profile) {
	from.dispatcher.config.Clock.Stop(&c.deadline)
	c.finish(false)
}

func (c *blockingCall) finish(returned bool) {
	c.once.Do(func() {
		c.returned = returned
		close(c.done)
	})
}

// callStage passes the first n items to their stage. For a stage that may block it returns Parked. The transform's
// error is not needed: a message without a result has failed.
func (q *ingressQueue) callStage(n int) netio.Status {
	s := &q.publisher.source
	d, stage, io := s.from.dispatcher, q.items[q.head].stage, q.io
	if stage.Timeout > 0 && !d.transforms.HasRoomForBatch(&s.from.account.transforms, q.payloadBytes(n)) {
		n = 1
	}
	if q.isMarker(&q.items[q.head]) {
		stage = q.stageForMarkers(stage, n)
	}
	if s.tracer.onlyTraces() {
		stage = stage.ForTraces(s.tracer.tracing())
	}
	q.freeFinished()
	q.fillBatch(stage, n)
	if stage.Timeout == 0 {
		if n > 1 {
			s.batch.beginCompute(n - 1) // transformContext counts one
		}
		ctx := s.batch.transformContext()
		io.answer.SetLimit(io.answer.Limit(), s.from.link.WorkDeadline())
		_ = stage.Transformer.Transform(ctx, &io.batch, &io.answer)
		q.applyAnswer(n)
		return netio.More
	}
	call := &blockingCall{messages: n, bytes: q.payloadBytes(n)}
	if !d.transforms.ReserveBlocked(&s.from.account.transforms, call.bytes) {
		s.from.sender.Errorf("Transform %s: %v", stage.Name, runner.ErrBlockedBytes)
		q.applyAnswer(n)
		return netio.More
	}
	s.Flush()
	q.call = call
	call.start(q.publisher, stage.Timeout, func(ctx context.Context) {
		_ = stage.Transformer.Transform(ctx, &io.batch, &io.answer)
	})
	return netio.Parked
}

// payloadBytes returns the size of the first n items.
func (q *ingressQueue) payloadBytes(n int) (bytes int64) {
	for i := range n {
		bytes += int64(len(q.items[q.head+i].Payload))
	}
	return bytes
}

// freeFinished drops the items before the head, whose outputs may be large.
func (q *ingressQueue) freeFinished() {
	clear(q.items[:q.head])
	q.charges.Release(q.items[q.head].result)
	if q.io.answer.Yielded() { // the next call may be as slow
		q.publisher.source.deliverer.output.endRun()
		q.publisher.source.deliverer.output.writeStaged()
	}
}

// fillBatch makes the first n items the input of a call.
func (q *ingressQueue) fillBatch(stage *pipeline.Stage, n int) {
	at, batch := q.publisher.source.from.publishHookPoint(), &q.io.batch
	pipeline.BeginStep(&q.io.answer)
	q.input.Free()
	stage.ResetBatch(batch, &at)
	batch.Publisher = q.publisher.source.from.identity(stage.Reads)
	batch.Messages = append(batch.Messages, make([]transform.Message, n)...)
	for i := range n {
		m := &batch.Messages[i]
		q.items[q.head+i].exportParts(stage.Reads, m)
		if stage.Timeout == 0 {
			continue
		}
		for _, part := range [...]*[]byte{&m.Subject, &m.Reply, &m.Header, &m.Payload} {
			if *part != nil { // the call may outlive the read buffer
				*part = q.input.Copy(*part)
			}
		}
	}
}

// applyAnswer replaces the first n items by the results of a call, unless that has yielded before them. An item with
// one result is changed in place.
func (q *ingressQueue) applyAnswer(n int) {
	n = pipeline.Handled(&q.io.answer, n)
	q.chargeAnswer(n)
	items, moved := q.items[q.head:q.head+n], 0
	if q.io.answer.Publishes() {
		q.publishFor(items)
	}
	var r transform.Result
	if s := &q.publisher.source; s.tracer.current != nil {
		for i := range items {
			q.io.answer.Read(i, 0, &r)
			s.tracer.traceResult(items[i].stage, &items[i].Message, &r)
		}
	}
	for i := range items {
		q.io.answer.Read(i, 0, &r)
		if r.Messages <= 1 {
			q.apply(&items[i], &r, 0)
			continue
		}
		q.replaced = append(q.replaced, items[moved:i]...)
		q.expand(&items[i], &r)
		moved = i + 1
	}
	clear(q.io.batch.Messages)
	if moved > 0 {
		q.replaced = append(q.replaced, items[moved:]...)
		q.replaceHead(n)
	}
}

func (q *ingressQueue) chargeAnswer(n int) {
	last := &q.items[q.head+n-1]
	messages := q.io.batch.Messages[:min(n, len(q.io.batch.Messages))] // an abandoned call keeps its own
	err := last.stage.ChargeOutput(&q.charges, last.result+1, messages, &q.io.answer)
	if err != nil {
		q.publisher.source.from.sender.Errorf("Transform %s: %v", last.stage.Name, err)
	}
}

// postpone keeps a message until the queue is empty. It keeps the entry too, since mapping the subject again would
// skew weighted mappings.
func (q *ingressQueue) postpone(e *matchEntry, m *Message) { q.postponed, q.postponedEntry = *m, e }

// await blocks until the queued messages are complete. It returns More or Closed.
func (q *ingressQueue) await() netio.Status {
	if q.ahead != nil {
		if q.finishAhead() == netio.Closed {
			return netio.Closed
		}
		q.resume()
	}
	for q.call != nil {
		if !q.publisher.waitFor(q.call) {
			return netio.Closed
		}
		call := q.endCall()
		if !call.returned {
			q.timeOut(call.messages)
		}
		q.applyAnswer(call.messages)
		q.resume()
	}
	return netio.More
}

// waitFor blocks until a call has ended, and reports whether the connection is still open.
func (p *Publisher) waitFor(call *blockingCall) bool {
	select {
	case <-call.done:
	case <-p.source.from.sender.Done():
	}
	return !p.source.from.sender.IsClosed()
}

// timeOut answers the first n items in place of a call that has not returned.
func (q *ingressQueue) timeOut(n int) {
	q.publisher.source.from.sender.Errorf("Transform %s: %v", q.items[q.head].stage.Name, pipeline.ErrTimeout)
	pipeline.FailRest(&q.io.answer, n, pipeline.TimedOut)
}

// resume continues after a wait. It may start a blocking call.
func (q *ingressQueue) resume() {
	p := q.publisher
	if q.drain() != netio.More || q.postponedEntry == nil {
		return
	}
	e := q.postponedEntry
	q.postponedEntry = nil
	if e != &droppedEntry {
		p.source.matcher.refreshed(e)
	}
	if p.publishOrQueue(e, &q.postponed) == netio.More {
		p.Drain()
	}
}

// endCall stops waiting for the blocking call. A transform that has not returned keeps the memory it was given.
func (q *ingressQueue) endCall() *blockingCall {
	s, call := &q.publisher.source, q.call
	q.call = nil
	call.stop(&s.from)
	s.from.dispatcher.transforms.ReleaseBlocked(&s.from.account.transforms, call.bytes)
	if !call.returned {
		q.abandonInput()
	}
	return call
}

// abandonInput leaves the input and the answer of a call to a transform that has not returned.
func (q *ingressQueue) abandonInput() {
	q.io = new(transformCall)
	q.input = nil
}
