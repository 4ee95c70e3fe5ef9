package outbox

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/budget"
)

// Outbox is the output queue of one transport. Call Init before use. All methods are safe for concurrent use.
type Outbox struct {
	transport Transport
	limits    *Limits
	owner     Owner
	clock     *timing.Clock
	deadline  clock.Timer  // armed while the writer goroutine runs
	gated     atomic.Bool  // mirrors mu.gate != nil
	inbox     *inboxState  // nil without Limits.Refuse and Limits.Pool
	excess    budget.Share // of Limits.SlowPool
	total     *Counter     // see AlsoCountIn; may be nil

	mu struct {
		sync.Mutex
		writing      bool        // a sender or the writer goroutine owns the transport
		busy         bool        // the first chunk is being written, so nothing may be appended to it
		closing      bool        // new output is dropped
		discard      bool        // queued output is dropped
		keepsReading bool        // see KeepReading
		late         *QueueStats // the missed deadline of a receiver that the owner kept
		queue        []chunk
		first        [1]chunk // backs queue while it is short
		pending      int64    // bytes in queue
		written      int64    // bytes ever written from queue
		sent         Traffic
		lost         int64 // messages that were dropped from queue
		// lastWrite is when a write last took bytes from a congested or lagging queue, or left some in an inbox.
		lastWrite    time.Time
		batchBegan   time.Time // see advanceBatchLocked
		backlogBegan time.Time // when the writer goroutine started; only with Limits.Deadline

		gate    chan struct{} // non-nil above the high-water mark; closed when the queue falls below it
		drained chan struct{} // non-nil while producers pause; closed when the queue is empty
		pauses  int           // producer pauses since the queue was last empty
		idle    chan struct{} // made by Wait; closed when writing ends

		skipDefers   int // calls of Defer still to be declined
		deferBackoff int // the last value given to skipDefers
	}
	head [1][]byte // scratch of the goroutine that writes
}

// Owner receives an outbox's events. It is called from any goroutine, with no lock held.
type Owner interface {
	// Overflow reports that the queue would exceed MaxPending or its share of SlowPool. The outbox accepts
	// nothing more.
	Overflow()
	// Overdue reports that a write batch missed the write deadline, and returns whether to keep writing.
	Overdue(b QueueStats) (keep bool)
	// Recovered reports that a receiver which was kept has caught up, took after its oldest byte was queued.
	Recovered(b QueueStats, took time.Duration)
	// WriteFailed reports that the transport is broken.
	WriteFailed(err error)
}

// QueueStats describes the queue of a slow receiver.
type QueueStats struct {
	Since  time.Time // when the oldest byte was queued
	Chunks int
	Bytes  int64
}

// Limits bound an outbox. They never change.
type Limits struct {
	MaxPending int64         // bytes
	Deadline   time.Duration // for each write batch; 0 for none
	Laggard    LaggardRule
	Refuse     bool         // a full queue refuses new output instead of overflowing
	Pool       *budget.Pool // that the queue also counts in; may be nil
	// SlowPool, if set, bounds the queues of many receivers together. When it is used up, a queue above an equal share
	// overflows. It excludes Pool and Refuse.
	SlowPool *budget.Pool
}

// Result is the outcome of Send.
type Result uint8

// The outcomes.
const (
	Sent    Result = iota // written or queued
	Dropped               // the outbox is closed
	Refused               // the queue is full and Limits.Refuse is set
)

// Init prepares the outbox.
func (o *Outbox) Init(t Transport, owner Owner, limits *Limits, c *timing.Clock) {
	o.transport, o.owner, o.limits, o.clock = t, owner, limits, c
	o.excess.Pool = limits.SlowPool
	if limits.Refuse || limits.Pool != nil {
		o.inbox = &inboxState{share: budget.Share{Pool: limits.Pool}, turn: make(chan struct{}, 1)}
	}
}

// Transport returns the transport that the outbox writes to.
func (o *Outbox) Transport() Transport { return o.transport }

// Limits returns the outbox's limits.
func (o *Outbox) Limits() Limits { return *o.limits }

// Send writes or queues bufs, which hold the messages counted in n. The caller may reuse bufs afterwards. Send blocks
// only in the methods of producer, which is nil for a sender that must not be slowed down.
func (o *Outbox) Send(bufs [][]byte, n Traffic, producer Producer) Result {
	o.mu.Lock()
	if producer != nil && o.mu.pending > pauseMark && !o.mu.closing {
		o.throttleLocked(producer, bufs, n)
	}
	return o.sendAndUnlock(bufs, n, nil, 0)
}

// sendAndUnlock is the part of Send that never blocks. The queue may exceed MaxPending by allowance bytes.
func (o *Outbox) sendAndUnlock(bufs [][]byte, n Traffic, offer *Offer, allowance int64) Result {
	o.flushDeferredLocked() // deferred output of the same sender must come first
	if o.mu.closing {
		o.mu.Unlock()
		return Dropped
	}
	if o.mu.writing {
		return o.enqueueAndUnlock(bufs, n, offer, allowance)
	}
	o.mu.writing = true
	o.countLocked(n)
	o.mu.Unlock()

	taken, err := o.transport.TryWrite(bufs)

	o.mu.Lock()
	if err != nil {
		o.mu.lost += n.Messages
		o.failAndUnlock(err)
		return Sent
	}
	if rest := Skip(bufs, taken); len(rest) > 0 {
		written := n.Messages * int64(taken) / int64(taken+Size(rest)) // assumes equal sizes
		o.prependLocked(rest, n.Messages-written, offer)
		o.handOffLocked(offer.lender())
	} else {
		o.drainInlineLocked()
	}
	o.mu.Unlock()
	return Sent
}

// Post queues b and leaves the write to the writer goroutine, so that the caller may hold locks and many small posts
// share one write. Later output follows b.
func (o *Outbox) Post(b []byte) {
	o.mu.Lock()
	if o.mu.closing {
		o.mu.Unlock()
		return
	}
	if o.mu.writing {
		o.enqueueAndUnlock([][]byte{b}, Traffic{}, nil, 0)
		return
	}
	o.mu.writing = true
	o.appendLocked([][]byte{b}, 0, nil)
	o.handOffLocked(nil)
	o.mu.Unlock()
}

// FlushTransport has the transport write the output that it produces itself, such as a WebSocket pong. It does not
// block.
func (o *Outbox) FlushTransport() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.closing {
		return
	}
	if n := len(o.mu.queue); n == 0 || n == 1 && o.mu.busy { // otherwise another write is sure to follow
		o.mu.queue = append(o.mu.queue, chunk{buf: buffer.New(0), queued: o.clock.Now(), writtenBefore: o.mu.written})
	}
	o.flushDeferredLocked()
}

// Close stops accepting output. With flush, queued bytes are still written and the transport is interrupted
// afterwards; otherwise it is interrupted at once.
func (o *Outbox) Close(flush bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.closing = true
	if !flush {
		o.mu.discard = true
	}
	o.releaseProducersLocked()
	o.shrunkLocked()
	o.flushDeferredLocked()
	if !o.mu.writing {
		o.dropQueueLocked()
	}
	if !o.mu.writing || o.mu.discard {
		o.transport.Interrupt()
	}
}

// Wait blocks until a closed outbox has stopped writing, so that the transport can be released.
func (o *Outbox) Wait() {
	o.mu.Lock()
	if !o.mu.writing {
		o.mu.Unlock()
		return
	}
	if o.mu.idle == nil {
		o.mu.idle = make(chan struct{})
	}
	idle := o.mu.idle
	o.mu.Unlock()
	<-idle
}

// Idle reports whether the outbox is open, empty and not being written.
func (o *Outbox) Idle() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.idleLocked()
}

func (o *Outbox) idleLocked() bool { return !o.mu.writing && !o.mu.closing && len(o.mu.queue) == 0 }

// TryAcquire gives the caller exclusive use of the transport if the outbox is idle. Output is queued until Release.
func (o *Outbox) TryAcquire() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.idleLocked() {
		return false
	}
	o.mu.writing = true
	return true
}

// Release ends the exclusive use that TryAcquire granted.
func (o *Outbox) Release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.handOffLocked(nil)
}

// Count adds messages that reached the receiver without passing the outbox.
func (o *Outbox) Count(n Traffic) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.countLocked(n)
}

// AlsoCountIn adds all traffic to a total that other outboxes may share. It must precede the first output.
func (o *Outbox) AlsoCountIn(total *Counter) { o.total = total }

func (o *Outbox) countLocked(n Traffic) {
	o.mu.sent.Add(n)
	if o.total != nil && n.Messages > 0 {
		o.total.Add(n)
	}
}

// Unwritten returns the number of messages that are queued, or were dropped from the queue. It may include up to one
// chunk of messages that have been written.
func (o *Outbox) Unwritten() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	messages := o.mu.lost
	for i := range o.mu.queue {
		messages += o.mu.queue[i].messages
	}
	return messages
}

// Stats returns the traffic accepted so far and the number of queued bytes.
func (o *Outbox) Stats() (sent Traffic, pending int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.sent, o.mu.pending
}
