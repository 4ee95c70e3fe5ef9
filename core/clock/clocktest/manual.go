package clocktest

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// Manual is a clock.Clock whose time only Step, Advance and Elapse move.
type Manual struct {
	mu       sync.Mutex
	changed  *sync.Cond // sleepers came or went
	now      time.Time
	sleepers map[chan time.Time]time.Time
	wheels   []*clock.Wheel
}

var _ clock.Virtual = (*Manual)(nil)

// New returns a clock at a fixed time.
func New() *Manual { return NewAt(time.Unix(1_700_000_000, 0)) }

// NewAt returns a clock at the given time.
func NewAt(now time.Time) *Manual {
	m := &Manual{now: now, sleepers: make(map[chan time.Time]time.Time)}
	m.changed = sync.NewCond(&m.mu)
	return m
}

// Now is the time that it was last moved to.
func (m *Manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

// After implements clock.Clock.
func (m *Manual) After(d time.Duration) (<-chan time.Time, func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	ch := make(chan time.Time, 1)
	m.sleepers[ch] = m.now.Add(d)
	m.changed.Broadcast()
	return ch, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.sleepers, ch)
		m.changed.Broadcast()
	}
}

// Step waits until somebody sleeps, moves the clock to the earliest wake-up time
// and wakes its sleepers.
func (m *Manual) Step() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.sleepers) == 0 {
		m.changed.Wait()
	}
	var next time.Time
	for _, at := range m.sleepers {
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	m.moveLocked(next)
}

// Advance moves the clock by d and wakes those whose time has come.
func (m *Manual) Advance(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moveLocked(m.now.Add(d))
}

// Track implements clock.Virtual.
func (m *Manual) Track(w *clock.Wheel) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wheels = append(m.wheels, w)
}

// Elapse moves the clock by d like Advance, but stops at every timer of every clock.Wheel on the way and waits for it.
// When it returns, the timers that were due have run, each at its own time. It does not wait for work that a timer
// hands to another goroutine.
func (m *Manual) Elapse(d time.Duration) {
	end := m.Now().Add(d)
	for {
		// The second pass sees the timers that one wheel armed on another.
		m.settle(end)
		next := m.settle(end)
		if !m.Now().Before(end) {
			return
		}
		m.mu.Lock()
		m.moveLocked(next)
		m.mu.Unlock()
	}
}

// settle waits for the due timers of all wheels, and returns when the next one may be due, or limit if that is earlier.
func (m *Manual) settle(limit time.Time) time.Time {
	m.mu.Lock()
	wheels := m.wheels
	m.mu.Unlock()
	for _, w := range wheels {
		if next, open := w.Settle(); open && next.Before(limit) {
			limit = next
		}
	}
	return limit
}

func (m *Manual) moveLocked(to time.Time) {
	if to.After(m.now) {
		m.now = to
	}
	for ch, at := range m.sleepers {
		if !at.After(m.now) {
			ch <- m.now
			delete(m.sleepers, ch)
		}
	}
}
