package outbox

import "github.com/trellismq/trellis/internal/base/stack"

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
	o.handOffLocked(nil)
}

// handOffLocked ends the caller's ownership of the transport, and starts the writer goroutine if bytes remain. lender
// may be nil.
func (o *Outbox) handOffLocked(lender Lender) {
	if len(o.mu.queue) == 0 || o.mu.discard {
		o.endWritingLocked()
		return
	}
	if lender != nil && o.takesTurnLocked() {
		o.startInTurnLocked(lender)
		return
	}
	if o.limits.Deadline > 0 {
		o.mu.backlogBegan = o.clock.Now()
		o.mu.batchBegan = o.mu.backlogBegan
		o.clock.Arm(&o.deadline, o.limits.Deadline, o.checkDeadline)
	}
	go o.writeLoop()
}

// writeLoop is the writer goroutine. It ends when the queue is empty.
func (o *Outbox) writeLoop() {
	if o.limits.Refuse { // a service's code runs here
		stack.Reserve()
	}
	var batch Traffic
	o.mu.Lock()
	for len(o.mu.queue) > 0 && !o.mu.discard {
		o.advanceBatchLocked(&batch)
		head := Traffic{Messages: o.mu.queue[0].messages, Bytes: int64(len(o.mu.queue[0].buf.B))}
		complete, err := o.writeHeadLocked(o.transport.Write)
		if err != nil {
			o.failAndUnlock(err)
			return
		}
		if complete {
			batch.Add(head)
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
	o.mu.discard = true
	o.mu.closing = o.mu.closing || !o.mu.keepsReading // which makes endWritingLocked interrupt the reads
	o.endWritingLocked()
	o.mu.closing = true
	o.mu.Unlock()
	o.owner.WriteFailed(err)
}

// KeepReading leaves the transport's reads alone after a failed write, so that the owner gets the rest of its input.
func (o *Outbox) KeepReading() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.keepsReading = true
}
