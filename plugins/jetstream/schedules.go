package jetstream

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidwall/btree"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// schedules are the messages of a stream that are to be published later. Each subject has one at most.
type schedules struct {
	stream *stream

	mu    sync.Mutex // guards what follows
	all   map[string]*scheduled
	due   *btree.BTreeG[*scheduled] // those that wait, by time
	timer clock.Timer

	begin clock.Timer // calls restore
}

// scheduled is when a schedule publishes next. It is the tag of what it publishes.
type scheduled struct {
	subject string
	seq     uint64 // of its message
	at      time.Time
	next    time.Time // when it publishes again, while what it published now is on its way; zero: never
}

// scheduleRetry is how long a schedule waits whose message could not be stored.
const scheduleRetry = time.Second

// set notes when a schedule is due, unless a later one has its subject.
func (s *schedules) set(name string, seq uint64, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = make(map[string]*scheduled)
		s.due = btree.NewBTreeGOptions(func(a, b *scheduled) bool {
			return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.subject, b.subject)) < 0
		}, btree.Options{NoLocks: true})
	}
	if old := s.all[name]; old != nil {
		if old.seq > seq {
			return
		}
		s.due.Delete(old)
	}
	one := &scheduled{subject: name, seq: seq, at: at}
	s.all[name] = one
	s.due.Set(one)
	s.wakeLocked()
}

// forget notes that a subject has no schedule any more.
func (s *schedules) forget(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.all[name]; old != nil {
		s.due.Delete(old)
		delete(s.all, name)
	}
}

// wakeLocked has the first schedule publish when it is due.
func (s *schedules) wakeLocked() {
	if first, ok := s.due.Min(); ok {
		js := s.stream.js
		s.stream.wheel.Arm(&s.timer, first.at.Sub(js.Clock.Now()), func(time.Time) { js.aside(s.publish) })
	}
}

func (s *schedules) close() {
	s.stream.wheel.Stop(&s.begin)
	s.stream.wheel.Stop(&s.timer)
}

// mayEnd reports whether a message may end the schedule of a subject: the last message there is one, or there is none.
func (s *schedules) mayEnd(name []byte) bool {
	var page storage.Frame
	_, err := s.stream.engine.Get(s.stream.js.running, &engine.Lookup{Select: engine.Latest, Filters: []string{string(name)}}, &page)
	if err != nil {
		return errors.Is(err, engine.ErrNotFound)
	}
	_, found := headerValue(page.Records[0].Header, headerSchedule)
	return found
}

// publish publishes what is due.
func (s *schedules) publish(ctx context.Context) {
	now := s.stream.js.Clock.Now()
	var due []*scheduled
	s.mu.Lock()
	for first, ok := s.due.Min(); ok && !first.at.After(now); first, ok = s.due.Min() {
		s.due.Delete(first)
		due = append(due, first)
	}
	s.wakeLocked()
	s.mu.Unlock()
	if len(due) == 0 || s.stream.configuration().Sealed {
		return
	}
	batch := batches.Get().(*engine.Batch)
	for _, one := range due {
		if err := s.produce(ctx, one, now, batch); errors.Is(err, engine.ErrNotFound) {
			s.lapse(one)
		} else if err != nil {
			s.stream.log.Warn("A scheduled message cannot be published", "subject", one.subject, "error", err)
			s.again(one, now.Add(scheduleRetry))
		}
	}
	s.stream.admitAll(batch, routeSchedule, func(*engine.Message) bool { return true })
}

// produce puts what a schedule publishes into a batch.
func (s *schedules) produce(ctx context.Context, one *scheduled, now time.Time, batch *engine.Batch) error {
	var page, source storage.Frame
	if _, err := s.stream.engine.Get(ctx, &engine.Lookup{Select: engine.Exactly, Seq: one.seq}, &page); err != nil {
		return err
	}
	content := &page.Records[0]
	pattern, _ := headerValue(content.Header, headerSchedule)
	asked, err := readSchedule(content.Header, string(pattern))
	if err != nil {
		return err
	}
	if asked.source != "" {
		_, err := s.stream.engine.Get(ctx, &engine.Lookup{Select: engine.Latest, Filters: []string{asked.source}}, &source)
		if err == nil {
			content = &source.Records[0]
		} else if !errors.Is(err, engine.ErrNotFound) {
			return err
		}
	}
	if one.next = (time.Time{}); asked.plan.repeats() {
		one.next = asked.plan.next(one.at, now)
	}
	m := batch.Add([]byte(asked.target), asked.produce(one.subject, content, one.next), content.Payload, nil)
	m.Tag = one
	m.Expect = engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: one.seq, Filter: batch.Keep([]byte(one.subject))}
	if one.next.IsZero() {
		m.Replaces = m.Expect.Filter
	}
	return nil
}

// published notes what became of a message that a schedule has published.
func (s *schedules) published(one *scheduled, err error) {
	var other *engine.LastSequenceError
	if errors.Is(err, errDropped) {
		err = nil
	}
	switch {
	case errors.As(err, &other), err == nil && one.next.IsZero():
		s.lapse(one)
	case err != nil:
		s.stream.log.Warn("A scheduled message was not stored", "subject", one.subject, "error", err)
		s.again(one, s.stream.js.Clock.Now().Add(scheduleRetry))
	default:
		s.again(one, one.next)
	}
}

// again has a schedule publish at a time, if it still is the one of its subject.
func (s *schedules) again(one *scheduled, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all[one.subject] == one {
		one.at = at
		s.due.Set(one)
		s.wakeLocked()
	}
}

// lapse notes that a schedule is over.
func (s *schedules) lapse(one *scheduled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all[one.subject] == one {
		delete(s.all, one.subject)
	}
}

// settled notes a message that was stored: it may be a schedule, end one, or stand where one was.
func (s *schedules) settled(m *engine.Message) {
	name := string(m.Subject)
	if len(m.Replaces) > 0 {
		s.forget(string(m.Replaces))
	}
	pattern, found := headerValue(m.Header, headerSchedule)
	if !found {
		s.forget(name)
		return
	}
	if asked, err := readSchedule(m.Header, string(pattern)); err == nil {
		s.set(name, m.Outcome.Seq, asked.plan.after(time.Unix(0, m.Outcome.Time)))
	}
}

// reschedule takes up the schedules that a stream was found with, in some state.
func (s *stream) reschedule(found engine.State) {
	if s.configuration().AllowSchedules {
		restore := func(ctx context.Context) { s.schedules.restore(ctx, time.Unix(0, found.LastTime)) }
		s.wheel.Arm(&s.schedules.begin, 0, func(time.Time) { s.js.aside(restore) })
	}
}

// restore finds the schedules that the stream had when it was served last. What was missed is published once. Repetitions up to
// the time at which the stream was last written were not missed, though their messages may be gone.
func (s *schedules) restore(ctx context.Context, written time.Time) {
	type found struct {
		seq  uint64
		at   time.Time
		plan *plan
	}
	schedules := make(map[string]*found)
	for next := uint64(1); ; {
		var page storage.Frame
		_, err := s.stream.engine.Get(ctx, &engine.Lookup{Select: engine.LatestOfEach, Seq: next, Messages: seriesMessages}, &page)
		if err != nil && !errors.Is(err, engine.ErrNotFound) && ctx.Err() == nil {
			s.stream.log.Error("Schedules cannot be read", "error", err)
		}
		if err != nil || len(page.Records) == 0 {
			break
		}
		for i := range page.Records {
			r := &page.Records[i]
			next = r.Seq + 1
			if pattern, ok := headerValue(r.Header, headerSchedule); ok {
				if asked, err := readSchedule(r.Header, string(pattern)); err == nil {
					schedules[string(r.Subject)] = &found{r.Seq, asked.plan.after(time.Unix(0, r.Time)), asked.plan}
				}
			}
			if by, ok := headerValue(r.Header, headerScheduler); ok && schedules[string(by)] != nil { // not by one that it has replaced
				text, _ := headerValue(r.Header, headerScheduleNext)
				if at, err := time.Parse(time.RFC3339Nano, string(text)); err == nil {
					schedules[string(by)].at = at
				}
			}
		}
	}
	for name, one := range schedules {
		s.set(name, one.seq, one.plan.beyond(one.at, written))
	}
}
