package trend

import (
	"slices"
	"time"
)

const (
	// MaxWindow is the longest time that a question may cover.
	MaxWindow = 15 * time.Minute
	// resolution is the least time between two samples. It bounds their number, however often a value is observed.
	resolution = 10 * time.Second
)

type sample struct {
	at    time.Time
	value uint64
}

// series has the changes of a value, oldest first. It is never empty.
type series []sample

func (s series) latest() uint64 { return s[len(s)-1].value }

// with returns the series with another observation.
func (s series) with(now time.Time, value uint64) series {
	switch last := &s[len(s)-1]; {
	case value == last.value:
	case len(s) > 1 && now.Sub(last.at) < resolution:
		last.value = value
	default:
		s = append(s, sample{now, value})
	}
	for len(s) > 1 && now.Sub(s[1].at) >= MaxWindow {
		s = s[1:]
	}
	return s
}

// valueAt returns the value at a time. Before the first sample, that is the value of this sample.
func (s series) valueAt(t time.Time) uint64 { return s.from(t)[0].value }

// from returns the sample that has the value at a time, and the later ones.
func (s series) from(t time.Time) series {
	i := len(s) - 1
	for i > 0 && s[i].at.After(t) {
		i--
	}
	return s[i:]
}

// Counters tracks values that only rise, or start again from 0. The zero value is ready.
type Counters[K comparable] struct {
	byKey map[K]*counter
	now   time.Time // of the last observation
}

type counter struct {
	reading uint64 // the last one
	total   series // goes on where a reading starts again
}

// Observe records the readings of all counters. A new one has risen from 0, and a missing one is forgotten.
func (c *Counters[K]) Observe(now time.Time, readings map[K]uint64) {
	next := make(map[K]*counter)
	for key, reading := range readings {
		known := c.byKey[key]
		if known == nil && reading == 0 {
			continue
		}
		if known == nil {
			known = &counter{total: series{{}}}
		}
		added := reading
		if reading >= known.reading {
			added -= known.reading
		}
		known.reading = reading
		known.total = known.total.with(now, known.total.latest()+added)
		next[key] = known
	}
	c.byKey = next
	c.now = now
}

// Increase returns by how much a counter has risen in the window before the last observation.
func (c *Counters[K]) Increase(key K, window time.Duration) uint64 {
	return c.increaseUntil(key, window, c.now)
}

func (c *Counters[K]) increaseUntil(key K, window time.Duration, end time.Time) uint64 {
	known := c.byKey[key]
	if known == nil {
		return 0
	}
	return known.total.valueAt(end) - known.total.valueAt(end.Add(-window))
}

// KeepsRising reports whether a counter has risen in each of the last n windows.
func (c *Counters[K]) KeepsRising(key K, window time.Duration, n int) bool {
	for i := range n {
		if c.increaseUntil(key, window, c.now.Add(-time.Duration(i)*window)) == 0 {
			return false
		}
	}
	return true
}

// Levels tracks values for as long as they are too high. The zero value is ready.
type Levels[K comparable] struct {
	byKey map[K]level
	now   time.Time // of the last observation
}

type level struct {
	since  time.Time
	values series
}

// Observe records the values that are too high now, and forgets all others.
func (l *Levels[K]) Observe(now time.Time, values map[K]uint64) {
	next := make(map[K]level, len(values))
	for key, value := range values {
		known, found := l.byKey[key]
		if !found {
			known = level{now, series{{now, value}}}
		}
		known.values = known.values.with(now, value)
		next[key] = known
	}
	l.byKey = next
	l.now = now
}

// Lasted returns for how long a value has been in every observation.
func (l *Levels[K]) Lasted(key K) time.Duration {
	known, found := l.byKey[key]
	if !found {
		return 0
	}
	return l.now.Sub(known.since)
}

// Growth returns by how much a value is higher than at the start of a window, or than at its first observation if that
// was later. It returns 0 for a value that has fallen from its peak in the window.
func (l *Levels[K]) Growth(key K, window time.Duration) uint64 {
	known, found := l.byKey[key]
	if !found {
		return 0
	}
	values := known.values.from(l.now.Add(-window))
	latest := values.latest()
	if slices.ContainsFunc(values, func(s sample) bool { return s.value > latest }) {
		return 0
	}
	return latest - values[0].value
}
