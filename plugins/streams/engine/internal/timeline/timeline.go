package timeline

import (
	"math"
	"slices"

	"github.com/trellismq/trellis/core/clock/timebase"
)

const (
	tolerance = int64(timebase.MinJump)
	// slowdown is the elapsed time per unit of timestamp in a slow segment. It is part of the stored format.
	slowdown = 64
	// maxSegments bounds the stored size. Beyond it, the oldest messages count as younger than they are.
	maxSegments = 32
)

// Timeline is stored as JSON. All its times are in Unix nanoseconds. It is not safe for concurrent use.
type Timeline struct {
	// Offset is the stream time less the wall time.
	Offset int64 `json:",omitempty"`
	// Reached says that the stream time has reached that of the last message. A timestamp from another stream or an
	// earlier release may lie in the future instead.
	Reached  bool      `json:",omitempty"`
	Segments []Segment `json:",omitempty"` // both of their times ascend
}

// Segment covers the timestamps from Stamp up to the next segment.
type Segment struct {
	Stamp int64
	Time  int64 // the stream time at Stamp
	Slow  bool  `json:",omitempty"`
}

// Instant is one moment in stream time and in wall time.
type Instant struct{ Time, Wall int64 }

// Near reports whether two times differ by less than a jump.
func Near(a, b int64) bool { return max(a-b, b-a) <= tolerance }

func (s Segment) rate() int64 {
	if s.Slow {
		return slowdown
	}
	return 1
}

// TimeOf returns the stream time of a timestamp.
func (t *Timeline) TimeOf(stamp int64) int64 {
	end := int64(math.MaxInt64)
	for _, s := range slices.Backward(t.Segments) {
		if stamp < s.Stamp {
			end = s.Time
			continue
		}
		if stamp-s.Stamp > (end-s.Time)/s.rate() {
			return end
		}
		return s.Time + (stamp-s.Stamp)*s.rate()
	}
	return min(stamp, end)
}

// StampAt returns the highest timestamp whose stream time is at most the given one.
func (t *Timeline) StampAt(time int64) int64 {
	last := int64(math.MaxInt64)
	for _, s := range slices.Backward(t.Segments) {
		if time >= s.Time {
			return min(s.Stamp+(time-s.Time)/s.rate(), last)
		}
		last = s.Stamp - 1
	}
	return min(time, last)
}

// Resume returns the stream time after a start or an election. last is the last timestamp.
func (t *Timeline) Resume(wall, last int64) int64 {
	time := wall + t.Offset
	// A clock that was set back may have been corrected unseen. Taking that for elapsed time would expire messages.
	if t.Offset > 0 && time-t.TimeOf(last) > t.Offset/2 {
		time = wall
	}
	if t.Reached && t.isAhead(last, time) {
		return t.TimeOf(last)
	}
	return time
}

func (t *Timeline) isAhead(stamp, time int64) bool { return t.TimeOf(stamp) > time+tolerance }

// Next returns the timestamp that follows last, and reports whether the timeline has changed.
func (t *Timeline) Next(now Instant, last int64) (stamp int64, changed bool) {
	stamp = max(now.Wall, last+1)
	if t.isAhead(last, now.Time) {
		return stamp, false
	}
	changed = !t.Reached
	t.Reached = true
	if t.endsSlowly() {
		if slow := max(t.StampAt(now.Time), last+1); slow > now.Wall {
			return slow, changed
		}
	} else if Near(t.TimeOf(stamp), now.Time) {
		return stamp, changed
	}
	t.add(Segment{Stamp: stamp, Time: max(now.Time, t.TimeOf(last)), Slow: stamp > now.Wall}, last)
	return stamp, true
}

func (t *Timeline) endsSlowly() bool {
	return len(t.Segments) > 0 && t.Segments[len(t.Segments)-1].Slow
}

// Adopt is Next for a message that brings its timestamp. The wall time tells its age.
func (t *Timeline) Adopt(now Instant, last, stamp int64) (changed bool) {
	time := stamp + now.Time - now.Wall
	inOrder := stamp > last && time >= t.TimeOf(last)
	if inOrder && stamp <= now.Wall+int64(timebase.MaxSkew) && !Near(t.TimeOf(stamp), time) {
		t.add(Segment{Stamp: stamp, Time: time}, last)
		changed = true
	}
	if t.Reached && t.isAhead(stamp, now.Time) {
		t.Reached = false
		changed = true
	}
	return changed
}

// add appends a segment, in place of those that no message up to the timestamp last has used.
func (t *Timeline) add(next Segment, last int64) {
	t.Segments = slices.DeleteFunc(t.Segments, func(s Segment) bool { return s.Stamp > last })
	t.Segments = append(t.Segments, next)
	if len(t.Segments) > maxSegments {
		t.Segments[1] = Segment{Stamp: t.Segments[0].Stamp, Time: t.Segments[2].Time}
		t.Segments = t.Segments[1:]
	}
}
