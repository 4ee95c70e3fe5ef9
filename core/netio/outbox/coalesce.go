package outbox

// maxDeferBackoff is the largest number of consecutive Defer calls that an outbox declines.
const maxDeferBackoff = 1023

// Deferred lists output that waits in outboxes so that other senders can add to the same writes.
type Deferred []deferredWrite

// deferredWrite is one sender's output in an outbox.
type deferredWrite struct {
	outbox *Outbox
	end    int64 // offset of its end among all bytes ever queued there
}

// Defer queues small output without writing it, and adds it to list, which the caller must flush soon. It reports
// false, and takes nothing, when the outbox is busy or, unless force is set, when recent deferrals merged nothing.
func (o *Outbox) Defer(bufs [][]byte, n Traffic, list *Deferred, force bool) bool {
	o.mu.Lock()
	if o.mu.closing || o.mu.writing || o.mu.pending > pauseMark {
		o.mu.Unlock()
		return false
	}
	if o.mu.skipDefers > 0 && !force {
		o.mu.skipDefers--
		o.mu.Unlock()
		return false
	}
	end := o.mu.written + o.mu.pending + int64(Size(bufs))
	if o.enqueueAndUnlock(bufs, n, nil, 0) == Sent {
		*list = append(*list, deferredWrite{outbox: o, end: end})
	}
	return true
}

// Flush writes all deferred output that no other sender has written, and empties the list.
func (d *Deferred) Flush() {
	for _, w := range *d {
		w.flush()
	}
	clear(*d)
	*d = (*d)[:0]
}

// flush writes the output, and backs off exponentially if no other sender added to it.
func (w deferredWrite) flush() {
	o := w.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	if merged := o.mu.writing || o.mu.written >= w.end || o.mu.written+o.mu.pending > w.end; merged {
		o.mu.deferBackoff = 0
	} else {
		o.mu.deferBackoff = min(2*o.mu.deferBackoff+1, maxDeferBackoff)
		o.mu.skipDefers = o.mu.deferBackoff
	}
	o.flushDeferredLocked()
}

// flushDeferredLocked writes deferred output. Afterwards the queue is empty or has a writer.
func (o *Outbox) flushDeferredLocked() {
	if !o.mu.writing && len(o.mu.queue) > 0 && !o.mu.discard {
		o.mu.writing = true
		o.drainInlineLocked()
	}
}
