package outbox

import (
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
)

const (
	// pauseMark is the queue size in bytes above which producers pause for a receiver that is still reading. Direct
	// writes are cheaper than queued ones, which cost a copy and a second goroutine.
	pauseMark = 256 << 10
	// maxPauses is how often producers pause for a receiver that does not catch up. After that its queue grows.
	maxPauses = 8
)

// The levels of Limits.SlowPool, in percent, at which a queue above an equal share stalls producers briefly, holds them
// while its receiver reads, and overflows.
const (
	stallLevel    = 50
	holdLevel     = 75
	overflowLevel = 100
)

// A receiver holds producers only if it has read within maxSilence, and is less than maxLag behind. The kernel reports
// room in a socket in steps of up to a megabyte.
const (
	maxSilence = time.Second
	maxLag     = 10 * time.Second
)

// minReadLag is how long output must have waited for its write to show that the receiver reads. Until then the kernel
// may only be growing the socket's buffer.
const minReadLag = 200 * time.Millisecond

var producerPause = fastpath.Enabled("producer-pause")

// Congestion describes a write to a queue above its high-water mark.
type Congestion struct {
	Write Traffic
	Full  bool // the queue has reached MaxPending

	inbox        bool
	size         int64         // of the write, with its framing
	laggardRate  float64       // see laggardRateLocked
	lag, silence time.Duration // since the oldest queued byte, and since the receiver last read
}

// Reading reports whether the receiver is a connection that is not known to have stopped reading. A burst can fill the
// queue before the kernel reports the first room, so the receiver gets some time for that.
func (c Congestion) Reading(firstReadWithin time.Duration) bool {
	return !c.inbox && (c.silence < maxSilence || c.lag < firstReadWithin)
}

// Producer is a sender that can be slowed down. The methods must return after a bounded time.
type Producer interface {
	// Stall waits for gate to close while the queue is above its high-water mark, or full.
	Stall(gate <-chan struct{}, c Congestion)
	// Pause waits for drained to close while the queue is short and the receiver may only lack a processor.
	Pause(drained <-chan struct{})
	// Hold waits a moment, or until gate closes, however long the producer has waited already.
	Hold(gate <-chan struct{})
}

// highWater is the queue size in bytes above which producers are stalled.
func (l *Limits) highWater() int64 { return l.MaxPending / 4 * 3 }

func (o *Outbox) aboveHighWaterLocked() bool {
	return o.mu.pending > o.limits.highWater() || o.exceedsShareLocked(stallLevel)
}

// exceedsShareLocked reports whether SlowPool is above a level, and the queue above an equal share of that. Whatever
// the pool's size, the queues together may reach MaxPending.
func (o *Outbox) exceedsShareLocked(level int64) bool {
	if o.mu.pending <= chunkSize || !o.excess.Overflows(level) {
		return false
	}
	used, allowed := o.excess.Pool.Used(), o.limits.MaxPending
	if used > o.mu.pending { // a queue alone is bounded by MaxPending and its high-water mark
		allowed = allowed / 100 * level
	}
	return used > allowed
}

// OverBudget reports whether the queue exceeds its share of Limits.SlowPool.
func (o *Outbox) OverBudget() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.exceedsShareLocked(overflowLevel)
}

// updateShareLocked records the queue's size in its pool. SlowPool omits the first chunk, so that receivers which keep
// up do not touch the shared counter.
func (o *Outbox) updateShareLocked() {
	switch {
	case o.inbox != nil:
		o.inbox.share.Set(o.mu.pending + o.inbox.slack)
	case o.mu.pending > chunkSize || o.excess.Bytes() > 0:
		o.excess.Set(max(o.mu.pending-chunkSize, 0))
	}
}

// Congested reports whether the queue is above its high-water mark. It takes no lock.
func (o *Outbox) Congested() bool { return o.gated.Load() }

// Behind reports whether a backlog has begun to build up. That is well before the queue is congested.
func (o *Outbox) Behind() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.pending > min(pauseMark, o.limits.MaxPending/4)
}

// throttleLocked stalls or pauses the producer of bufs, with the lock released.
func (o *Outbox) throttleLocked(p Producer, bufs [][]byte, n Traffic) {
	for o.mustHoldLocked() {
		gate := o.mu.gate
		o.mu.Unlock()
		p.Hold(gate)
		o.mu.Lock()
	}
	if gate := o.mu.gate; gate != nil {
		c := o.congestionLocked(n)
		c.size = int64(Size(bufs))
		if c.laggardRate > 0 && o.limits.Laggard == LaggardNeverStalls {
			return
		}
		o.mu.Unlock()
		p.Stall(gate, c)
		o.mu.Lock()
		return
	}
	if !o.mu.writing || o.mu.pauses >= maxPauses || !producerPause {
		return
	}
	if o.mu.drained == nil {
		o.mu.drained = make(chan struct{})
	}
	drained := o.mu.drained
	o.mu.Unlock()
	p.Pause(drained)
	o.mu.Lock()
	if o.mu.drained == drained {
		o.mu.pauses++
	}
}

func (o *Outbox) congestionLocked(n Traffic) Congestion {
	now := o.clock.Now()
	c := Congestion{
		Write: n, Full: o.mu.pending >= o.limits.MaxPending, inbox: o.limits.Refuse, silence: now.Sub(o.mu.lastWrite),
	}
	if len(o.mu.queue) > 0 {
		c.lag = now.Sub(o.mu.queue[0].queued)
		c.laggardRate = o.laggardRateLocked(now, c.lag)
	}
	return c
}

// mustHoldLocked reports whether a receiver that is reading would soon be closed for the sake of SlowPool.
func (o *Outbox) mustHoldLocked() bool {
	if o.mu.gate == nil || len(o.mu.queue) == 0 || !o.exceedsShareLocked(holdLevel) {
		return false
	}
	now := o.clock.Now()
	lag := now.Sub(o.mu.queue[0].queued)
	return lag < maxLag && min(lag, now.Sub(o.mu.lastWrite)) < maxSilence
}

func (o *Outbox) updateGateLocked() {
	if o.mu.gate == nil && o.aboveHighWaterLocked() {
		o.mu.gate = make(chan struct{})
		o.gated.Store(true)
	}
}

func (o *Outbox) openGateLocked() {
	close(o.mu.gate)
	o.mu.gate = nil
	o.gated.Store(false)
}

// releaseProducersLocked wakes every stalled or paused producer.
func (o *Outbox) releaseProducersLocked() {
	if o.mu.gate != nil {
		o.openGateLocked()
	}
	o.mu.pauses = 0
	if o.mu.drained != nil {
		close(o.mu.drained)
		o.mu.drained = nil
	}
}
