package schedule

import (
	"context"
	"errors"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Recovery reads messages in pages of this size.
const (
	recoverPage      = 256
	recoverPageBytes = 1 << 20
)

// Recover activates, in the background, the schedules of a stream that comes from a store or a snapshot, or that an
// update has allowed schedules. lastWrite is the time of the stream's last message. A schedule that missed repetitions
// after that time fires once. Earlier repetitions were not missed, even if their messages are gone.
func (s *Scheduler) Recover(lastWrite time.Time) {
	if !s.stream.Config().AllowSchedules {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The caller may hold a lock that Go needs, so a timer makes the call.
	s.startLocked(&s.recoverTimer, 0, func(ctx context.Context) { s.recover(ctx, lastWrite) })
}

func (s *Scheduler) recover(ctx context.Context, lastWrite time.Time) {
	checked, err := s.stream.Engine().SourceOffset(ctx, wire.SchedulesCheckedOffset)
	mayHaveCopies := err != nil || checked.Seq == 0
	schedules := s.scan(ctx)
	var ended map[string]uint64
	if mayHaveCopies {
		ended = s.takeEnded(ctx, schedules)
	}
	if s.isInterrupted(ctx) {
		return
	}
	for name, r := range schedules {
		s.add(&Entry{subject: name, seq: r.seq, due: r.pattern.skipUntil(r.due, lastWrite)})
	}
	if mayHaveCopies && !s.stream.Config().Sealed {
		s.removeEnded(ctx, ended)
	}
}

func (s *Scheduler) isInterrupted(ctx context.Context) bool {
	return ctx.Err() != nil || s.closed.Load()
}

// recovered is a schedule found in the stream.
type recovered struct {
	seq     uint64
	due     time.Time
	pattern *pattern
}

// findings is what a scan has learnt, by the subjects of the schedules.
type findings struct {
	schedules map[string]*recovered
	announced map[string]announcement
}

// announcement is the next due time that a produced message states.
type announcement struct {
	seq uint64
	due time.Time
}

// scan reads the last message of every subject, in stream order, and returns the schedules by subject. It waits for
// messages that are unavailable: any of them may be a schedule, or say that one has fired.
func (s *Scheduler) scan(ctx context.Context) map[string]*recovered {
	found := findings{make(map[string]*recovered), make(map[string]announcement)}
	var page storage.Frame
	q := engine.Lookup{Select: engine.LatestOfEach, Seq: 1, Messages: recoverPage}
	for warned := false; !s.isInterrupted(ctx); {
		_, err := s.stream.Engine().Get(ctx, &q, &page)
		var firsts *engine.GetGroup
		if err == nil {
			firsts = s.findFirsts(page.Records)
		}
		for i := 0; err == nil && i < len(page.Records); i++ {
			err = s.scanSubject(ctx, &page.Records[i], found, firsts, i)
			if err == nil {
				q.Seq = page.Records[i].Seq + 1
			}
		}
		lost, isLost := engine.LostRange(err)
		switch {
		case err == nil:
		case errors.Is(err, engine.ErrNotFound):
			return found.withAnnouncedTimes()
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

// findFirsts looks up the first message of each subject for which scanSubject may need it.
func (s *Scheduler) findFirsts(lasts []storage.Record) *engine.GetGroup {
	lookups := make([]*engine.Lookup, len(lasts))
	for i := range lasts {
		if !endsSchedule(lasts[i].Header) || header.Has(lasts[i].Header, wire.HeaderTTL) {
			lookups[i] = &engine.Lookup{Select: engine.From, Seq: 1, Filters: []string{string(lasts[i].Subject)}}
		}
	}
	return engine.NewGetGroup(s.stream.Engine(), lookups)
}

// scanSubject examines the last message of a subject, and also the first if that may be an active schedule. Whether a
// message in between has ended it shows when it is due. A schedule whose cancellation is going to expire is removed:
// an earlier release or a crash can leave one behind.
func (s *Scheduler) scanSubject(
	ctx context.Context, last *storage.Record, found findings, firsts *engine.GetGroup, i int,
) error {
	ends := endsSchedule(last.Header)
	switch {
	case !ends:
		found.addAnnouncement(last)
	case header.Has(last.Header, wire.HeaderSchedule), !header.Has(last.Header, wire.HeaderTTL):
		found.addSchedule(last)
		return nil
	}
	var page storage.Frame
	_, err := firsts.Get(ctx, i, &page)
	_, isLost := engine.LostRange(err)
	switch {
	case err == nil && !ends:
		found.addSchedule(&page.Records[0])
	case err == nil:
		if m := &page.Records[0]; m.Seq < last.Seq && header.Has(m.Header, wire.HeaderSchedule) {
			s.removeSoon(string(m.Subject), m.Seq)
		}
	case isLost, errors.Is(err, engine.ErrNotFound):
		return nil
	}
	return err
}

// addSchedule records a message if it is a schedule.
func (f findings) addSchedule(m *storage.Record) {
	if !header.Has(m.Header, wire.HeaderSchedule) {
		return
	}
	if d, err := parseDefinition(m.Header); err == nil {
		f.schedules[string(m.Subject)] = &recovered{m.Seq, d.pattern.after(time.Unix(0, m.Time)), d.pattern}
	}
}

// addAnnouncement records the next due time that a produced message states, if it does.
func (f findings) addAnnouncement(m *storage.Record) {
	if due, err := time.Parse(time.RFC3339Nano, string(header.Get(m.Header, wire.HeaderScheduleNext))); err == nil {
		f.announced[string(header.Get(m.Header, wire.HeaderScheduler))] = announcement{m.Seq, due}
	}
}

// withAnnouncedTimes returns the schedules. Messages produced by a replaced schedule precede its successor in the
// stream, and so are ignored.
func (f findings) withAnnouncedTimes() map[string]*recovered {
	for name, a := range f.announced {
		if r := f.schedules[name]; r != nil && a.seq > r.seq {
			r.due = a.due
		}
	}
	return f.schedules
}
