package outbox

import "github.com/trellismq/trellis/internal/base/fastpath"

const (
	// pauseMark is the queue size in bytes above which producers pause for a receiver that is still reading. Direct
	// writes are cheaper than queued ones, which cost a copy and a second goroutine.
	pauseMark = 256 << 10
	// maxPauses is how often producers pause for a receiver that does not catch up. After that its queue grows.
	maxPauses = 8
)

var producerPause = fastpath.Enabled("producer-pause")

// Producer is a sender that can be slowed down. Both methods must return after a bounded time.
type Producer interface {
	// Stall waits for gate to close while the queue is above its high-water mark, or full.
	Stall(gate <-chan struct{}, full bool)
	// Pause waits for drained to close while the queue is short and the receiver may only lack a processor.
	Pause(drained <-chan struct{})
}

// highWater is the queue size in bytes above which producers are stalled.
func (l *Limits) highWater() int64 { return l.MaxPending / 4 * 3 }

// Congested reports whether the queue is above three quarters of its limit. It takes no lock.
func (o *Outbox) Congested() bool { return o.gated.Load() }

// throttleLocked stalls or pauses the producer, with the lock released.
func (o *Outbox) throttleLocked(p Producer) {
	if gate := o.mu.gate; gate != nil {
		full := o.mu.pending >= o.limits.MaxPending
		o.mu.Unlock()
		p.Stall(gate, full)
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

func (o *Outbox) updateGateLocked() {
	if o.mu.gate == nil && o.mu.pending > o.limits.highWater() {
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
