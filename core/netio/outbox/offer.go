package outbox

import (
	"time"

	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/fastpath"
)

// maxSlack is the unused capacity, in bytes, of the buffers that one inbox has taken from their senders. An inbox that
// is further behind copies its input, which then fills its chunks.
const maxSlack = 2 << 20

var takesBuffers = fastpath.Enabled("buffer-handover")

// Offer is what a sender can give an inbox besides its output.
type Offer struct {
	// Buffer may be queued as it is. That saves two copies of a large message: one into the chunks, and one that joins
	// its pieces for the receiver. It may be nil.
	Buffer *buffer.Buffer
	Taken  bool   // the sender must not use the buffer or its bytes again
	Lender Lender // may be nil
}

func (offer *Offer) lender() Lender {
	if offer == nil {
		return nil
	}
	return offer.Lender
}

// takeLocked queues the offered buffer if b is its content, and reports whether it did. The offer may be nil.
func (o *Outbox) takeLocked(offer *Offer, b []byte, now time.Time) bool {
	if offer == nil || offer.Buffer == nil || len(b) <= chunkSize || !takesBuffers {
		return false
	}
	buf := offer.Buffer
	isContent := len(b) == len(buf.B) && &b[0] == &buf.B[0]
	slack := int64(buf.Available())
	if !isContent || o.inbox.slack+slack > maxSlack {
		return false
	}
	offer.Taken = true
	o.inbox.slack += slack
	o.mu.queue = append(o.mu.queue, chunk{buf: buf, slack: slack, queued: now, writtenBefore: o.mu.written})
	return true
}

// freeLocked frees a chunk that leaves the queue.
func (o *Outbox) freeLocked(c *chunk) {
	c.buf.Free()
	if c.slack > 0 {
		o.inbox.slack -= c.slack
	}
}
