package outbox

import (
	"time"

	"github.com/trellismq/trellis/core/netio/buffer"
)

// chunkSize is the maximum size in bytes of a newly allocated chunk.
const chunkSize = 64 << 10

// chunk is a piece of queued output.
type chunk struct {
	buf      *buffer.Buffer
	off      int       // bytes already written
	queued   time.Time // when its first byte was queued
	messages int64     // of the writes that end in it
	slack    int64     // unused bytes of a buffer that was taken from its sender
	// writtenBefore is how many bytes had been written from the queue when it was queued.
	writtenBefore int64
}

// enqueueAndUnlock copies bufs to the end of the queue, if the limit allows.
func (o *Outbox) enqueueAndUnlock(bufs [][]byte, n Traffic, offer *Offer, allowance int64) Result {
	if o.mu.pending+int64(Size(bufs)) > o.limits.MaxPending+allowance || o.exceedsShareLocked(overflowLevel) {
		if o.limits.Refuse {
			o.mu.Unlock()
			return Refused
		}
		o.mu.closing = true
		o.mu.Unlock()
		o.owner.Overflow()
		return Dropped
	}
	o.countLocked(n)
	o.appendLocked(bufs, n.Messages, offer)
	o.mu.Unlock()
	return Sent
}

// prependLocked queues the rest of a short write ahead of what other senders queued during that write.
func (o *Outbox) prependLocked(bufs [][]byte, messages int64, offer *Offer) {
	later := o.mu.queue
	o.mu.queue = nil
	o.appendLocked(bufs, messages, offer)
	o.mu.queue = append(o.mu.queue, later...)
}

func (o *Outbox) appendLocked(bufs [][]byte, messages int64, offer *Offer) {
	now := o.clock.Now()
	for _, b := range bufs {
		o.mu.pending += int64(len(b))
		if o.takeLocked(offer, b, now) {
			continue
		}
		for len(b) > 0 {
			last := len(o.mu.queue) - 1
			if last < 0 || last == 0 && o.mu.busy || o.mu.queue[last].buf.Available() == 0 {
				buf := buffer.New(min(len(b), chunkSize))
				o.mu.queue = append(o.mu.queue, chunk{buf: buf, queued: now, writtenBefore: o.mu.written})
				last++
			}
			dst := o.mu.queue[last].buf
			n := min(len(b), dst.Available())
			dst.B = append(dst.B, b[:n]...)
			b = b[n:]
		}
	}
	if last := len(o.mu.queue) - 1; last >= 0 {
		o.mu.queue[last].messages += messages
	}
	o.updateShareLocked()
	o.updateGateLocked()
}

// writeHeadLocked passes the first chunk to write, with the lock released, and removes the bytes written.
func (o *Outbox) writeHeadLocked(write func([][]byte) (int, error)) (complete bool, err error) {
	head := &o.mu.queue[0]
	o.head[0] = head.buf.B[head.off:]
	o.mu.busy = true
	o.mu.Unlock()
	n, err := write(o.head[:])
	o.mu.Lock()
	o.mu.busy = false
	o.head[0] = nil
	head = &o.mu.queue[0] // the queue may have been reallocated
	head.off += n
	o.mu.pending -= int64(n)
	o.mu.written += int64(n)
	inboxBehind := o.limits.Refuse && o.mu.pending > 0
	hasWaited := o.mu.pending > pauseMark && o.clock.Now().Sub(head.queued) > minReadLag
	if n > 0 && (o.mu.gate != nil || inboxBehind || hasWaited) {
		o.mu.lastWrite = o.clock.Now()
	}
	complete = head.off == len(head.buf.B)
	if complete {
		o.freeLocked(head)
	}
	o.shrunkLocked()
	if o.mu.gate != nil && !o.aboveHighWaterLocked() {
		o.openGateLocked()
	}
	if !complete {
		return false, err
	}
	o.mu.queue[0] = chunk{}
	if o.mu.queue = o.mu.queue[1:]; len(o.mu.queue) == 0 {
		o.mu.first[0] = chunk{} // may hold a stale copy if the queue outgrew it
		o.mu.queue = o.mu.first[:0]
	}
	return true, err
}

func (o *Outbox) dropQueueLocked() {
	for i := range o.mu.queue {
		o.freeLocked(&o.mu.queue[i])
		o.mu.lost += o.mu.queue[i].messages
	}
	o.mu.queue, o.mu.pending = nil, 0
	o.shrunkLocked()
}
