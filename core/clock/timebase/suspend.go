package timebase

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// suspendable is a clock of a test whose machine can be suspended.
type suspendable interface {
	// Suspended returns the elapsed time that the monotonic clock has not counted.
	Suspended() time.Duration
}

// suspendMeter measures the time in suspend. It asks the system only after the machine's time has jumped, as it does on
// a resume.
type suspendMeter struct {
	read    func() time.Duration // the total since some fixed moment
	initial time.Duration

	mu    sync.Mutex   // held while the fields below are written
	drift atomic.Int64 // the machine's time less the monotonic time, at the last read
	total atomic.Int64
}

func newSuspendMeter(c clock.Clock) *suspendMeter {
	read := func() time.Duration { return 0 }
	if s, ok := c.(suspendable); ok {
		read = s.Suspended
	} else if c == clock.System() {
		read = systemSuspended
	}
	return &suspendMeter{read: read, initial: read()}
}

// at returns the time in suspend, given the present drift.
func (m *suspendMeter) at(drift time.Duration) time.Duration {
	if (drift - time.Duration(m.drift.Load())).Abs() >= MinJump {
		m.update(drift)
	}
	return time.Duration(m.total.Load())
}

func (m *suspendMeter) update(drift time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if total := m.read() - m.initial; total-time.Duration(m.total.Load()) >= MinJump {
		m.total.Store(int64(total))
	}
	m.drift.Store(int64(drift))
}
