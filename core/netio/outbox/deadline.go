package outbox

import "time"

// nats-server applies its deadline to each write of 1,024 buffers. It takes a small buffer for a piece of a message
// that fits into one, and a larger one for any other.
const (
	batchBuffers = 1024
	smallBuffer  = 512
	largerBuffer = 4096
	usualFraming = 64 // bytes that precede a payload, and are a piece of their own
)

// fillsBatch reports whether nats-server would have begun another write after this much output.
//
// A buffer ends at any place of a payload, so the share of small ones is the share of those places that leave at most
// smallBuffer bytes. A payload over largerBuffer counts as one buffer. nats-server packs those more tightly, except for
// a browser, so a reader of large messages may stay here that is closed there.
func fillsBatch(written Traffic) bool {
	if written.Messages < batchBuffers {
		return false
	}
	payload := max(written.Bytes/written.Messages-usualFraming, smallBuffer)
	averageBuffer := (smallBuffer*smallBuffer + largerBuffer*(payload-smallBuffer)) / payload
	return written.Bytes >= batchBuffers*averageBuffer
}

// advanceBatchLocked begins the next write batch if the current one is done, and then clears written. A batch is what
// was queued when it began, up to the size of fillsBatch, and must be written within Limits.Deadline. So a steady
// reader can be further behind than that. A closing outbox gets no further time.
func (o *Outbox) advanceBatchLocked(written *Traffic) {
	isDone := fillsBatch(*written) || o.mu.queue[0].queued.After(o.mu.batchBegan)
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
