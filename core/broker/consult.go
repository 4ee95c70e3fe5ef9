package broker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/sdk/transform"
)

// inquiry is what a transformer is shown, and what it answers.
type inquiry struct {
	batch  transform.Batch
	answer transform.Answer
}

const (
	// parkedPerAccount and parkedTotal bound the bytes of messages that wait for
	// transformers. What is beyond that fails without being shown.
	parkedPerAccount = 16 << 20
	parkedTotal      = 64 << 20
)

var errParkedBytes = errors.New("too many bytes wait for transformers")

// wait is a call that is being waited for. Whoever comes first ends it: the answer
// or the deadline.
type wait struct {
	messages int
	bytes    int64
	deadline clock.Timer

	mu       sync.Mutex
	finished bool
	answered bool
}

// end notes how the wait ended, and reports whether this call ended it.
func (w *wait) end(answered bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished {
		return false
	}
	w.finished, w.answered = true, answered
	return true
}

// consult shows the first n messages of the queue to their stage and puts what becomes
// of them in their place. The client is parked while it waits for a stage that may
// take its time.
func (c *Client) consult(n int) Status {
	t := c.transit
	stage := t.queue[t.done].stage
	if t.inquiry == nil {
		t.inquiry = new(inquiry)
	}
	in := t.inquiry
	c.show(in, n)
	if stage.Timeout == 0 {
		_ = stage.Transformer.Transform(c.broker.ctx, &in.batch, &in.answer) // what is not answered failed
		c.answered(n)
		return More
	}
	w := &wait{messages: n}
	for i := range n {
		w.bytes += int64(len(t.queue[t.done+i].Payload))
	}
	if !c.broker.parkBytes(&c.source.space.parked, w.bytes) {
		c.errorf("Transform %s: %v", stage.Name, errParkedBytes)
		c.answered(n)
		return More
	}
	c.source.endBatch()
	t.waiting = w
	p := &parked{over: make(chan struct{})}
	ctx, cancel := context.WithTimeout(c.broker.ctx, stage.Timeout)
	c.broker.time.wheel.Arm(&w.deadline, stage.Timeout, func(time.Time) {
		if w.end(false) {
			p.resume()
		}
	})
	go func() {
		defer cancel()
		_ = stage.Transformer.Transform(ctx, &in.batch, &in.answer) // as above
		if w.end(true) {
			p.resume()
		}
	}()
	c.parkAs(p)
	return Parked
}

// show makes a batch of the first n messages of the queue.
func (c *Client) show(in *inquiry, n int) {
	t := c.transit
	stage, at := t.queue[t.done].stage, c.source.publishing()
	in.answer.Reset()
	stage.Begin(&in.batch, &at)
	in.batch.Messages = append(in.batch.Messages, make([]transform.Message, n)...)
	for i := range n {
		m := &in.batch.Messages[i]
		t.queue[t.done+i].show(stage.Reads, m)
		if stage.Timeout > 0 { // it may read them when nobody waits any more
			t.memory.own(m)
		}
	}
}

// answered has the answers take the place of the first n messages of the queue. Most
// messages become one, which stays where it is.
func (c *Client) answered(n int) {
	t := c.transit
	asked, moved := t.queue[t.done:t.done+n], 0
	var r transform.Result
	for i := range asked {
		t.inquiry.answer.Read(i, 0, &r)
		if r.Messages <= 1 {
			c.become(&asked[i], &r, 0)
			continue
		}
		t.replaced = append(t.replaced, asked[moved:i]...)
		c.replace(&asked[i], &r)
		moved = i + 1
	}
	clear(t.inquiry.batch.Messages)
	if moved > 0 {
		t.replaced = append(t.replaced, asked[moved:]...)
		c.requeue(n)
	}
}

// resumeTransit goes on after a wait, and executes what waited for it.
func (c *Client) resumeTransit() Status {
	t := c.transit
	if t == nil || t.waiting == nil {
		return More
	}
	w := c.stopWaiting()
	if !w.answered {
		c.errorf("Transform %s: no answer in time", t.queue[t.done].stage.Name)
	}
	c.answered(w.messages)
	if status := c.pump(); status != More {
		return status
	}
	op, p := t.deferred, t.deferredPlan
	t.deferred, t.deferredPlan = nil, nil
	switch {
	case op == nil:
		return More
	case p == nil:
		return c.command(op)
	}
	if p != &lostPlan && !p.fresh(&c.source) {
		p.refill(&c.source)
	}
	if status := c.publishThrough(p, op); status != More || !t.busy() {
		return status
	}
	return c.pump()
}

// stopWaiting ends a wait. What a transformer that has not answered may still be
// reading and writing is left to it.
func (c *Client) stopWaiting() *wait {
	t := c.transit
	w := t.waiting
	t.waiting = nil
	c.broker.time.wheel.Stop(&w.deadline)
	c.broker.unparkBytes(&c.source.space.parked, w.bytes)
	if w.end(false); !w.answered {
		t.inquiry, t.memory = new(inquiry), nil
	}
	return w
}

// postpone keeps an operation until the queue is empty, p is its plan when it is a message.
func (t *transit) postpone(op *protocol.Op, p *plan) {
	kept := *op
	t.deferred, t.deferredPlan = &kept, p
}

// parkBytes reserves what messages of an account take while they wait.
func (b *Broker) parkBytes(account *atomic.Int64, n int64) bool {
	if own, all := account.Add(n), b.parked.Add(n); own <= parkedPerAccount && all <= parkedTotal {
		return true
	}
	b.unparkBytes(account, n)
	return false
}

func (b *Broker) unparkBytes(account *atomic.Int64, n int64) {
	account.Add(-n)
	b.parked.Add(-n)
}
