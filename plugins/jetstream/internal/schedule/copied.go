package schedule

import (
	"context"
	"errors"
	"math"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// A stream removes a schedule when it stores the schedule's last message or its cancellation. A mirror or source copies
// no removals, so it keeps the schedule. If it is then promoted, only that later message shows that the schedule has
// ended, and it may be on any subject.
//
// So the first recovery of a stream reads all messages from its oldest schedule on, and removes the schedules that have
// ended. It then stores [wire.SchedulesCheckedOffset]. That holds for good, because a stream with schedules can have no
// mirror or source. After a crash, the next recovery starts over.

// takeEnded deletes the schedules that a later message has ended from the map, and returns their sequences by subject.
// Like scan, it waits for messages that are unavailable.
func (s *Scheduler) takeEnded(ctx context.Context, schedules map[string]*recovered) map[string]uint64 {
	ended := make(map[string]uint64)
	q := engine.Lookup{Select: engine.From, Seq: math.MaxUint64, Messages: recoverPage, Bytes: recoverPageBytes}
	for _, r := range schedules {
		q.Seq = min(q.Seq, r.seq)
	}
	last := s.stream.Engine().State().Last
	var page storage.Frame
	for len(schedules) > 0 && q.Seq <= last && !s.isInterrupted(ctx) {
		_, err := s.stream.Engine().Get(ctx, &q, &page)
		lost, isLost := engine.LostRange(err)
		switch {
		case errors.Is(err, engine.ErrNotFound):
			return ended
		case isLost:
			q.Seq = lost.Last + 1
		case err != nil:
			wait.SleepOn(ctx, s.env.Clock, retryDelay)
		default:
			for i := range page.Records {
				m := &page.Records[i]
				name := scheduleEndedBy(m)
				if r := schedules[name]; r != nil && r.seq < m.Seq {
					ended[name] = r.seq
					delete(schedules, name)
				}
				q.Seq = m.Seq + 1
			}
		}
	}
	return ended
}

// scheduleEndedBy returns the subject of the schedule that a message has fired for the last time or cancelled, or "".
func scheduleEndedBy(m *storage.Record) string {
	if string(header.Get(m.Header, wire.HeaderScheduleNext)) != nextPurge {
		return ""
	}
	return string(header.Get(m.Header, wire.HeaderScheduler))
}

// removeEnded removes the result of takeEnded from the stream, and records that the stream is checked. Like the
// upstream, it also removes the earlier messages on each subject: one of them may be a schedule that was replaced.
func (s *Scheduler) removeEnded(ctx context.Context, ended map[string]uint64) {
	stream := s.stream.Engine()
	for name, seq := range ended {
		var err error
		if subject.HasWildcard(name) { // as a filter, it would select other subjects too
			err = stream.Remove(ctx, seq, false)
		} else {
			_, err = stream.Purge(ctx, engine.Purge{Filter: name, Before: seq + 1})
		}
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			s.env.Log.Debug("A copied schedule that has ended stays until the next recovery", "error", err)
			return
		}
	}
	// After a failure, the next recovery repeats the check.
	_ = stream.SetSourceOffsets(ctx, []engine.SourceOffset{{Name: wire.SchedulesCheckedOffset, Seq: 1}})
}
