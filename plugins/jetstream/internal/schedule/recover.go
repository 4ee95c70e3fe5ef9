package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/storage"
)

// recoverPage is how many messages recovery reads at a time.
const recoverPage = 256

// Recover activates, in the background, the schedules of a stream that comes from a store or a snapshot. lastWrite is
// the time of the stream's last message. A schedule that missed repetitions since then fires once. Earlier repetitions
// were not missed, even if their messages are gone.
func (s *Scheduler) Recover(lastWrite time.Time) {
	if !s.stream.Config().AllowSchedules {
		return
	}
	// The caller may hold a lock that Go needs, so a timer makes the call.
	s.env.Wheel.Arm(&s.recoverTimer, 0, func(time.Time) {
		s.stream.Go(func(ctx context.Context) {
			for name, r := range s.scan(ctx) {
				s.add(name, r.seq, r.pattern.skipUntil(r.due, lastWrite))
			}
		})
	})
}

// recovered is a schedule found in the stream.
type recovered struct {
	seq     uint64
	due     time.Time
	pattern *pattern
}

// scan reads the last message of every subject, in stream order, and returns the schedules by subject. It waits for
// messages that are unavailable: any of them may be a schedule, or say that one has fired.
func (s *Scheduler) scan(ctx context.Context) map[string]*recovered {
	found := make(map[string]*recovered)
	var page storage.Frame
	q := engine.Lookup{Select: engine.LatestOfEach, Seq: 1, Messages: recoverPage}
	for warned := false; ctx.Err() == nil && !s.closed.Load(); {
		_, err := s.stream.Engine().Get(ctx, &q, &page)
		lost, isLost := engine.LostRange(err)
		switch {
		case err == nil:
			for i := range page.Records {
				recoverFrom(&page.Records[i], found)
				q.Seq = page.Records[i].Seq + 1
			}
		case errors.Is(err, engine.ErrNotFound):
			return found
		case isLost:
			s.env.Log.Warn("Schedules in lost messages do not fire", "first", lost.First, "last", lost.Last)
			q.Seq = lost.Last + 1
		default:
			if !warned && ctx.Err() == nil {
				s.env.Log.Warn("Schedules wait until the stream can be read", "error", err)
			}
			warned = true
			wait.SleepOn(ctx, s.env.Clock, retryDelay)
		}
	}
	return nil
}

// recoverFrom records a schedule, or the next due time that a produced message states. Messages produced by a replaced
// schedule precede its successor in the stream, and so are ignored.
func recoverFrom(m *storage.Record, found map[string]*recovered) {
	if header.Has(m.Header, wire.HeaderSchedule) {
		if d, err := parseDefinition(m.Header); err == nil {
			found[string(m.Subject)] = &recovered{m.Seq, d.pattern.after(time.Unix(0, m.Time)), d.pattern}
		}
	}
	if r := found[string(header.Get(m.Header, wire.HeaderScheduler))]; r != nil {
		if due, err := time.Parse(time.RFC3339Nano, string(header.Get(m.Header, wire.HeaderScheduleNext))); err == nil {
			r.due = due
		}
	}
}
