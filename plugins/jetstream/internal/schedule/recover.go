package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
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

// scan reads the last message of every subject, in stream order, and returns the schedules by subject.
func (s *Scheduler) scan(ctx context.Context) map[string]*recovered {
	found := make(map[string]*recovered)
	var page storage.Frame
	for next := uint64(1); ; next = page.Records[len(page.Records)-1].Seq + 1 {
		q := engine.Lookup{Select: engine.LatestOfEach, Seq: next, Messages: recoverPage}
		_, err := s.stream.Engine().Get(ctx, &q, &page)
		if err != nil && !errors.Is(err, engine.ErrNotFound) && ctx.Err() == nil {
			s.env.Log.Error("Failed to recover schedules", "error", err)
		}
		if err != nil || len(page.Records) == 0 {
			return found
		}
		for i := range page.Records {
			recoverFrom(&page.Records[i], found)
		}
	}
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
