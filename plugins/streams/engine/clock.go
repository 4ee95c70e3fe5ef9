package engine

import (
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/timeline"
)

// jumpCheckInterval is how soon idle streams store a jump of the wall time.
const jumpCheckInterval = time.Second

// streamClock tells the stream time; see package timeline. It continues from the stored timeline when it is first read,
// and after each election. Its times are in nanoseconds.
type streamClock struct {
	running    bool
	fromSteady int64 // the stream time less the steady time
	fromWall   int64 // the stream time less the wall time, as of the last jump
}

// instantLocked reads the stream's clock.
func (s *Stream) instantLocked() timeline.Instant {
	steady, wall := s.engine.clock.Read()
	if !s.clock.running {
		resumed := s.timeline.Resume(wall, s.state.LastTime)
		s.clock = streamClock{running: true, fromSteady: resumed - steady, fromWall: resumed - wall}
	}
	now := timeline.Instant{Time: steady + s.clock.fromSteady, Wall: wall}
	if !timeline.Near(now.Time, wall+s.clock.fromWall) {
		s.clock.fromWall = now.Time - wall
	}
	return now
}

// nowLocked returns the stream time.
func (s *Stream) nowLocked() int64 { return s.instantLocked().Time }

// now is nowLocked for a caller without the lock.
func (s *Stream) now() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.nowLocked()
}

// saveClockLocked reads the clock, and adds any jump to the open write batch. The caller must submit that.
func (s *Stream) saveClockLocked() timeline.Instant {
	now := s.instantLocked()
	if !timeline.Near(s.timeline.Offset, s.clock.fromWall) {
		s.timeline.Offset = s.clock.fromWall
		s.documentDue = true
		s.writer.batchLocked()
	}
	return now
}

// stampBefore returns the timestamp up to which messages have reached an age at a stream time.
func (s *Stream) stampBefore(now int64, age time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Unix(0, s.timeline.StampAt(now-int64(age)))
}

// watchClock stores each jump of the wall time, so that a restart or the next leader does not take it for elapsed time.
// It has a real timer, because a virtual clock would have to stop at each tick.
func (e *Engine) watchClock(saved time.Duration) {
	ticker := time.NewTicker(jumpCheckInterval)
	defer ticker.Stop()
	var handledSuspend time.Duration
	for {
		select {
		case <-ticker.C:
		case <-e.ctx.Done():
			return
		}
		jumped, suspended := e.clock.Jumped(), e.clock.Suspended()
		if jumped == saved && suspended == handledSuspend {
			continue
		}
		saved = jumped
		handledSuspend = suspended
		for _, s := range e.allStreams() {
			s.handleJump()
		}
	}
}

func (s *Stream) handleJump() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped != nil || !s.clock.running {
		return
	}
	s.saveClockLocked()
	s.writer.submitLocked()
	s.expirer.rearmLocked()
	for _, c := range s.consumers.byName {
		if !c.settings.Paused.IsZero() && s.frontend != nil { // a pause ends at a wall time
			s.engine.tasks.Go(c.wake)
		}
	}
}

// nowLocked returns the time for the acknowledgement state. That is the stream time, unless the state was written with
// a later one: its clock cannot be set back, so it then runs ahead.
func (c *Consumer) nowLocked() int64 {
	now := c.stream.nowLocked()
	c.ahead = max(c.ahead, c.acks.Clock()-now)
	return now + c.ahead
}

// wallTimeLocked converts a time of the acknowledgement state.
func (c *Consumer) wallTimeLocked(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(-time.Duration(c.ahead + c.stream.clock.fromWall))
}
