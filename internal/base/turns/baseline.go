package turns

import "time"

// drainInterval is the usual number of windows of writes between two drains.
const drainInterval = 16

// baseline tracks the present latency of the resource without the scheduler's own queue. To see that latency, it drains
// the queue: large writes are held until most bytes in flight have completed.
type baseline struct {
	latency time.Duration // 0 until it is measured

	draining     int           // bytes that must complete before the drain ends
	untilDrain   float64       // windows of writes until the next drain is due
	drainLatency time.Duration // of the write that began the last drain

	measuring int           // bytes until the measurement ends; 0 if there is none
	minimum   time.Duration // of that measurement
}

// tolerated returns the latency up to which the window may grow.
func (b *baseline) tolerated() time.Duration { return b.latency + b.latency/2 }

// observe records the latency of a write. Any write can lower the baseline, but only a measurement raises it.
func (b *baseline) observe(size, window int, took time.Duration) {
	b.untilDrain -= float64(size) / float64(window)
	b.latency = min(b.latency, took)
	if b.measuring == 0 {
		return
	}
	b.minimum = min(b.minimum, took)
	b.measuring = max(b.measuring-size, 0)
	if b.measuring == 0 {
		b.latency = b.minimum
	}
}

// due reports whether a drain may begin. A jump of the latency does not wait for the interval.
func (b *baseline) due(took time.Duration) bool {
	return b.untilDrain <= 0 || took > delayFactor*b.drainLatency
}

// measure begins a drain and a measurement. active is the number of bytes in flight. The measurement outlasts those,
// so that a single pause does not raise the baseline.
func (b *baseline) measure(active int, took time.Duration) {
	b.draining = active - active/4
	b.untilDrain = drainInterval
	b.drainLatency = took
	b.measuring = active + minWindow
	b.minimum = took
}

// complete counts a completed write towards the drain.
func (b *baseline) complete(size int) { b.draining = max(b.draining-size, 0) }
