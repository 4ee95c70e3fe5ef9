package outbox

import "time"

// A write batch ends early once it has this much. So none is larger than a write of nats-server, which has up to 1,024
// buffers, each of 512 bytes or more, and with room for a message.
const (
	batchBytes    = 512 << 10
	batchMessages = 1024
)

// advanceBatchLocked begins the next write batch if the current one is done, and then clears written. A batch is what
// was queued when it began, and must be written within Limits.Deadline. So a steady reader can be further behind than
// that. A closing outbox gets no further time.
func (o *Outbox) advanceBatchLocked(written *Traffic) {
	isFull := written.Bytes >= batchBytes && written.Messages >= batchMessages
	isDone := isFull || o.mu.queue[0].queued.After(o.mu.batchBegan)
	if isDone && o.limits.Deadline > 0 && !o.mu.closing {
		o.mu.batchBegan = o.clock.Now()
		*written = Traffic{}
	}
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
	waited := min(now.Sub(b.Since), now.Sub(o.mu.batchBegan))
	o.mu.Unlock()
	remaining := o.limits.Deadline - waited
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
