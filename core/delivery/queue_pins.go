package delivery

import (
	"sync"
	"time"
)

// A worker drains by sending UNSUB and PING, and stops reading the subscription at the PONG. Another source may have
// chosen it just before, and writes that message only at the end of its batch. So a source pins each queue member for
// which it stages messages, and the worker's connection waits for the pins before it goes on.

// maxUnpinWait bounds that wait, because a batch can stall for a slow receiver.
const maxUnpinWait = time.Second

// unpinWaiters holds a channel for each removed subscription whose connection waits.
type unpinWaiters struct{ channels sync.Map }

// pin reports false if the queue member has been removed. Otherwise the pin lasts until the output is written.
func (o *output) pin(sub *Subscription) bool {
	if sub.target.subscriber == nil || sub.target == o.from.own { // no PONG can overtake those messages
		return true
	}
	sub.pins.Add(1)
	if sub.closed.Load() {
		o.unpin(sub)
		return false
	}
	o.pinned = append(o.pinned, sub)
	return true
}

// writeAndUnpin ends the pins in the middle of a batch.
func (o *output) writeAndUnpin() {
	o.flushCounts() // so that the next message pins its member again
	o.writeStaged()
	o.unpinAll()
}

func (o *output) unpinAll() {
	for _, sub := range o.pinned {
		o.unpin(sub)
	}
	o.pinned = emptied(o.pinned)
}

func (o *output) unpin(sub *Subscription) {
	left := sub.pins.Add(-1)
	if left > 0 || !sub.closed.Load() {
		return
	}
	waiter, found := o.from.dispatcher.unpinned.channels.LoadAndDelete(sub)
	if found {
		close(waiter.(chan struct{}))
	}
}

// HasUnwritten reports whether other connections may hold messages for a removed queue subscription.
func (s *Subscription) HasUnwritten() bool { return s.pins.Load() > 0 }

// AwaitWritten waits until those messages are in the subscriber's output queue.
func (d *Dispatcher) AwaitWritten(sub *Subscription) {
	written := make(chan struct{})
	d.unpinned.channels.Store(sub, written)
	defer d.unpinned.channels.Delete(sub)
	if sub.HasUnwritten() {
		d.config.Clock.Await(maxUnpinWait, written, d.ctx.Done())
	}
}
