package outbox

import "time"

// maxInlineWrites is how many chunks of other senders a sender writes before it starts the writer goroutine.
const maxInlineWrites = 16

// drainInlineLocked writes queued chunks while the transport takes them whole. The caller owns the transport.
func (o *Outbox) drainInlineLocked() {
	for range maxInlineWrites {
		if len(o.mu.queue) == 0 || o.mu.discard {
			break
		}
		complete, err := o.writeHeadLocked(o.transport.TryWrite)
		if err != nil {
			o.failAndUnlock(err)
			o.mu.Lock()
			return
		}
		if !complete {
			break
		}
	}
	o.handOffLocked()
}

// handOffLocked ends the caller's ownership of the transport, and starts the writer goroutine if bytes remain.
func (o *Outbox) handOffLocked() {
	if len(o.mu.queue) == 0 || o.mu.discard {
		o.endWritingLocked()
		return
	}
	if o.limits.Deadline > 0 {
		o.clock.Arm(&o.deadline, o.limits.Deadline, o.checkDeadline)
	}
	go o.writeLoop()
}

// writeLoop is the writer goroutine. It ends when the queue is empty.
func (o *Outbox) writeLoop() {
	o.mu.Lock()
	for len(o.mu.queue) > 0 && !o.mu.discard {
		if _, err := o.writeHeadLocked(o.transport.Write); err != nil {
			o.failAndUnlock(err)
			return
		}
	}
	late, caughtUp := o.mu.late, !o.mu.discard
	o.mu.late = nil
	o.endWritingLocked()
	o.mu.Unlock()
	if late != nil && caughtUp {
		o.owner.Recovered(*late, o.clock.Now().Sub(late.Since))
	}
}

func (o *Outbox) endWritingLocked() {
	o.mu.writing = false
	o.releaseProducersLocked()
	if o.limits.Deadline > 0 && o.deadline.Armed() {
		o.clock.Stop(&o.deadline)
	}
	if o.mu.discard {
		o.dropQueueLocked()
	}
	if o.mu.idle != nil {
		close(o.mu.idle)
		o.mu.idle = nil
	}
	if o.mu.closing {
		o.transport.Interrupt()
	}
}

// failAndUnlock closes the outbox after a write error. The caller owned the transport.
func (o *Outbox) failAndUnlock(err error) {
	o.mu.closing, o.mu.discard = true, true
	o.endWritingLocked()
	o.mu.Unlock()
	o.owner.WriteFailed(err)
}

// checkDeadline runs on the timer wheel while the writer goroutine exists.
func (o *Outbox) checkDeadline(now time.Time) {
	o.mu.Lock()
	if len(o.mu.queue) == 0 || o.mu.discard {
		o.mu.Unlock()
		return
	}
	b := QueueStats{Since: o.mu.queue[0].queued, Chunks: len(o.mu.queue), Bytes: o.mu.pending}
	reported := o.mu.late != nil
	o.mu.Unlock()
	remaining := o.limits.Deadline - now.Sub(b.Since)
	if remaining <= 0 {
		remaining = o.limits.Deadline
		if !reported && !o.reportOverdue(b) {
			return
		}
	}
	o.clock.Arm(&o.deadline, remaining, o.checkDeadline)
}

func (o *Outbox) reportOverdue(b QueueStats) (keep bool) {
	if !o.owner.Overdue(b) {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.mu.queue) > 0 {
		o.mu.late = &b
	}
	return true
}
