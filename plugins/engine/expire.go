package engine

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// expiryPause is the least time between two passes, so that many messages go at once.
	expiryPause = 250 * time.Millisecond
	// expiryStep is how many messages go in one step, and how long others wait for the lock.
	expiryStep = 1 << 12
	// longestLife is as far as times are looked ahead; much more does not fit into their numbers.
	longestLife = 100 * 365 * 24 * time.Hour
)

// endOfLife is when something expires that began at a time.
func endOfLife(at int64, life time.Duration) int64 { return at + int64(min(life, longestLife)) }

// alarmLocked has messages removed when the first of them expires. The time is in nanoseconds since 1970; 0: none does.
func (s *Stream) alarmLocked(at int64) {
	if at == 0 || s.alarm != 0 && s.alarm <= at {
		return
	}
	s.alarm = at
	e := s.engine
	wait := max(time.Duration(at-e.clock.Now().UnixNano()), 0)
	e.wheel.Arm(&s.expiry, wait, func(time.Time) { e.tasks.Go(func() { s.expire(e.running) }) })
}

// expire removes what has expired.
func (s *Stream) expire(ctx context.Context) {
	now := s.engine.clock.Now().UnixNano()
	next, err := s.age(ctx, now)
	if err == nil {
		err = s.expireDue(ctx, now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alarm = 0
	if s.mutableLocked() != nil {
		return
	}
	soonest := now + int64(expiryPause)
	if err != nil {
		s.engine.log.Error("Expired messages stay for now", "account", s.name.Account, "stream", s.name.Stream, "error", err)
		s.alarmLocked(soonest)
	}
	if next == 0 && s.settings.MaxAge > 0 && s.state.Messages > 0 {
		next = endOfLife(now, s.settings.MaxAge) // they came after the pass
	}
	if next != 0 {
		s.alarmLocked(max(next, soonest))
	}
	if next = s.deadlines.next(); next != 0 {
		s.alarmLocked(max(next, soonest))
	}
}

// age removes the messages that are older than the stream keeps them, and returns when the next one will be.
func (s *Stream) age(ctx context.Context, now int64) (next int64, err error) {
	s.mu.Lock()
	most, from := int64(s.settings.MaxAge), max(s.state.First, s.aged)
	s.mu.Unlock()
	if most <= 0 {
		return 0, nil
	}
	// Times rise with the sequences.
	end, err := s.since(ctx, time.Unix(0, now-most+1))
	if err != nil {
		return 0, err
	}
	for from < end {
		s.mu.Lock()
		var seqs []uint64
		for m := range s.index.messages(from, nil) {
			if m.seq >= end || len(seqs) == expiryStep {
				break
			}
			if from = m.seq + 1; !s.deadlines.never.Contains(m.seq) {
				seqs = append(seqs, m.seq)
			}
		}
		if len(seqs) < expiryStep {
			from = end
		}
		s.mu.Unlock()
		if err := s.goExpired(ctx, seqs); err != nil {
			return 0, err
		}
	}
	s.mu.Lock()
	s.aged = end
	s.mu.Unlock()
	var f storage.Frame
	if err := s.store.Read(ctx, &storage.Query{Log: s.id.log(messagesLog), From: end, MaxRecords: 1}, &f); err != nil || len(f.Records) == 0 {
		return 0, err
	}
	return endOfLife(f.Records[0].Time, time.Duration(most)), nil
}

// expireDue removes the messages whose own time has come.
func (s *Stream) expireDue(ctx context.Context, now int64) error {
	var seqs []uint64
	s.mu.Lock()
	if !s.sealedLocked() {
		seqs = s.deadlines.pop(now)
	}
	s.mu.Unlock()
	for len(seqs) > 0 {
		n := min(len(seqs), expiryStep)
		if err := s.goExpired(ctx, seqs[:n]); err != nil {
			return err
		}
		seqs = seqs[n:]
	}
	return nil
}

// goExpired removes messages that have expired. If there are to be markers, one comes for each subject that loses its last message.
func (s *Stream) goExpired(ctx context.Context, seqs []uint64) error {
	s.mu.Lock()
	if err := s.mutableLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	var last []uint64 // of their subjects
	st := s.openLocked()
	for _, seq := range seqs {
		if m, ok := s.index.get(seq); ok && s.settings.Marker > 0 && s.index.subjects.entry(m.subject).count == 1 {
			last = append(last, seq)
		} else if ok {
			s.removeLocked(st, seq)
		}
	}
	s.submitLocked()
	s.mu.Unlock()
	for len(last) > 0 {
		var f storage.Frame
		q := storage.Query{Log: s.id.log(messagesLog), Seqs: last, Fields: storage.Subject | storage.Header}
		if err := s.store.Read(ctx, &q, &f); err != nil {
			return err
		}
		s.mark(f.Records)
		if !f.More {
			return nil
		}
		last = last[f.Next:]
	}
	return nil
}

// mark removes messages and puts markers in their place.
func (s *Stream) mark(records []storage.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mutableLocked() != nil {
		return
	}
	st := s.openLocked()
	now := s.engine.clock.Now().UnixNano()
	for i := range records {
		r := &records[i]
		m, ok := s.index.get(r.Seq)
		if !ok {
			continue
		}
		alone := s.index.subjects.entry(m.subject).count == 1
		s.removeLocked(st, r.Seq)
		if !alone {
			continue
		}
		if header, ok := s.front.Marker(r.Subject, r.Header); ok {
			s.markLocked(st, r, header, s.nextTimeLocked(now))
		}
	}
	s.submitLocked()
}

// markLocked stores the marker for a message that is gone, and has the front told when it is durable.
func (s *Stream) markLocked(st *step, gone *storage.Record, header []byte, at int64) {
	m := &Message{Subject: gone.Subject, Header: header, TTL: s.settings.Marker}
	var err error
	if m.Outcome, err = s.storeLocked(st, m, at); err != nil {
		s.engine.log.Warn("No marker for an expired message", "account", s.name.Account, "stream", s.name.Stream,
			"subject", string(gone.Subject), "error", err)
		return
	}
	m.Outcome.Previous = gone.Seq
	front := s.front
	st.after = append(st.after, func(err error) {
		if err == nil && m.Outcome.Time != 0 {
			front.Happened(Event{Kind: Marked, Marker: m})
		}
	})
}
