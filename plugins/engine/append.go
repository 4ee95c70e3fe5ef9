package engine

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/storage"
)

// Append decides about the messages of a batch, and has those that nothing speaks against stored. It takes the batch over, and does
// not wait; Front.Settled gives it back.
func (s *Stream) Append(b *Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appendBatchLocked(b)
}

func (s *Stream) appendBatchLocked(b *Batch) {
	st := s.openLocked()
	if s.stopped == nil {
		s.crowded = s.gauge.Crowded()
		now := s.engine.clock.Now().UnixNano()
		if b.Whole {
			s.appendWholeLocked(st, b, now)
		} else {
			st = s.appendEachLocked(b, now)
		}
		s.crowded = false // markers take the place of what is removed
	}
	st.batches = append(st.batches, b) // steps are settled in order: with the last one, all of it is
	s.submitLocked()
}

// appendEachLocked decides about the messages one by one, and returns the step that the last one belongs to.
func (s *Stream) appendEachLocked(b *Batch, now int64) *step {
	st := s.openLocked()
	for i := range b.Messages {
		m := &b.Messages[i]
		if c := m.Chain; c != nil && c.broken {
			m.Outcome = Outcome{Err: ErrChain}
			continue
		}
		st = s.roomLocked(m.size())
		m.Outcome = s.appendLocked(st, m, now)
		switch err := m.Outcome.Err; {
		case err == nil && m.Bookmark != nil:
			s.bookmarkLocked(st, *m.Bookmark)
		case err != nil && m.Chain != nil:
			m.Chain.broken = !errors.Is(err, ErrSequence)
		}
	}
	return st
}

// appendLocked decides about one message. The order of the checks is one that clients rely on.
func (s *Stream) appendLocked(st *step, m *Message, now int64) Outcome {
	if err := m.Refusals[OnArrival]; err != nil {
		return Outcome{Err: err}
	}
	if s.sealedLocked() {
		return Outcome{Err: ErrSealed}
	}
	if m.Bookmark != nil && s.bookmarks.passed(m.Bookmark) {
		return Outcome{Err: ErrSequence}
	}
	if err := s.expectedLocked(m); err != nil {
		return Outcome{Err: err}
	}
	if err := m.Refusals[AfterSequences]; err != nil {
		return Outcome{Err: err}
	}
	at := s.nextTimeLocked(now)
	if m.Time != 0 {
		at = m.Time
	}
	if len(m.ID) > 0 && s.settings.Duplicates > 0 {
		s.ids.forget(at - int64(s.settings.Duplicates))
		if seq := s.ids.find(s.ids.hash(m.ID)); seq != 0 {
			if m.Seq == 0 {
				return Outcome{Seq: seq, Duplicate: true}
			}
			m.ID = nil // the stream that is copied has both, and the id is known already
		}
	}
	if m.Expect.Which&ExpectLastID != 0 && string(m.Expect.LastID) != string(s.lastID) {
		return Outcome{Err: &LastIDError{string(s.lastID)}}
	}
	if err := m.Refusals[AfterDuplicates]; err != nil {
		return Outcome{Err: err}
	}
	stored, err := s.storeLocked(st, m, at)
	if err != nil {
		return Outcome{Err: err}
	}
	s.rememberLocked(st, m, stored.Seq, at)
	return stored
}

// nextTimeLocked returns the time of a new message. Times increase strictly, also within a burst and after the clock
// was set back, so that a time identifies one message.
func (s *Stream) nextTimeLocked(now int64) int64 { return max(now, s.state.LastTime+1) }

// rememberLocked notes the id of a message that was stored.
func (s *Stream) rememberLocked(st *step, m *Message, seq uint64, at int64) {
	s.lastID = append(s.lastID[:0], m.ID...)
	if len(m.ID) > 0 && s.settings.Duplicates > 0 {
		id := s.ids.hash(m.ID)
		s.ids.add(id, seq, at)
		st.noteID(id, seq, at)
	}
}

// storeLocked gives a message its sequence and stores it, unless no consumer of a stream of interest wants it.
func (s *Stream) storeLocked(st *step, m *Message, at int64) (Outcome, error) {
	seq := s.state.Last + 1
	if m.Seq != 0 {
		if m.Seq < seq {
			return Outcome{}, ErrSequence
		}
		seq = m.Seq
	}
	if seq > maxSequence {
		return Outcome{}, checkSequence(seq)
	}
	if s.settings.Retention == Interest && !s.wantedLocked(m.Subject, seq) {
		s.skipUnwantedLocked(st, m, seq, at)
		return Outcome{Seq: seq}, nil
	}
	if m.Deriver != nil {
		if err := m.Deriver.Derive(m, s.lastOfLocked(m.Subject, nil), seq); err != nil {
			return Outcome{}, err
		}
	}
	r := storage.Record{Seq: seq, Time: at, Subject: m.Subject, Header: m.Header, Payload: m.Body}
	size := sizeOf(&r)
	if err := s.admitLocked(m, &r, size); err != nil {
		if m.Deriver != nil {
			m.Deriver.Forget(m.Subject)
		}
		return Outcome{}, err
	}
	return s.writeLocked(st, m, &r, size), nil
}

// skipUnwantedLocked consumes the sequence of a message that no consumer has interest in. The message is not stored,
// but still removes those that it replaces or rolls up.
func (s *Stream) skipUnwantedLocked(st *step, m *Message, seq uint64, at int64) {
	s.skipLocked(seq, at)
	switch m.Rollup {
	case RollupOfSubject:
		s.clearLocked(st, m.Subject)
	case RollupOfAll:
		s.rollUpLocked(st, RollupOfAll, seq, none)
	}
	if len(m.Replaces) > 0 {
		s.clearLocked(st, m.Replaces)
	}
}

// admitLocked tells why there is no room for a message.
func (s *Stream) admitLocked(m *Message, r *storage.Record, size uint32) error {
	if err := s.takes(r); err != nil {
		return err
	}
	if err := s.front.Admit(s.settings.accounted(size), int64(s.state.Bytes)); err != nil {
		return err
	}
	if err := m.Refusals[AfterInterest]; err != nil {
		return err
	}
	if s.settings.DiscardNew || s.settings.DiscardNewPerSubject {
		return s.fullLocked(m, size, &room{})
	}
	return nil
}

// writeLocked stores a message that nothing speaks against, and removes what has to go for it.
func (s *Stream) writeLocked(st *step, m *Message, r *storage.Record, size uint32) Outcome {
	seq, at := r.Seq, r.Time
	st.append(*r)
	number, previous := s.add(r, size)
	if m.TTL != 0 {
		s.deadlines.tidy(s.index)
		due := s.deadlines.add(seq, at, m.TTL)
		st.noteDeadline(due)
		s.alarmLocked(due.at)
	}
	if s.settings.MaxAge > 0 {
		s.alarmLocked(endOfLife(at, s.settings.MaxAge))
	}
	s.rollUpLocked(st, m.Rollup, seq, number)
	if len(m.Replaces) > 0 {
		s.clearLocked(st, m.Replaces)
	}
	s.limitLocked(st, number)
	return Outcome{Seq: seq, Time: at, Previous: previous}
}

// expectedLocked compares the sequences that a message expects.
func (s *Stream) expectedLocked(m *Message) error {
	e := &m.Expect
	if e.Which&ExpectLastOfSubject != 0 {
		if last := s.lastOfLocked(m.Subject, e.Filter); last != e.LastOfSubject {
			return &LastSequenceError{last}
		}
	}
	if e.Which&ExpectLast != 0 && s.state.Last != e.Last {
		return &LastSequenceError{s.state.Last}
	}
	return nil
}

// lastOfLocked is the sequence of the last message of a subject, or of all that match a filter if there is one; 0 if there is none.
func (s *Stream) lastOfLocked(name, pattern []byte) uint64 {
	if subject.HasWildcard(pattern) {
		f := s.index.filter([]string{string(pattern)})
		defer f.drop()
		return s.index.previous(s.state.Last, f)
	}
	if len(pattern) > 0 {
		name = pattern
	}
	return s.index.lastOf(name)
}

// fullLocked tells whether the stream has no room for a message behind others, and does not make any.
func (s *Stream) fullLocked(m *Message, size uint32, before *room) error {
	set := &s.settings
	number, count := s.index.subjects.find(m.Subject), before.subjects[string(m.Subject)]
	if number != none {
		count += int64(s.index.subjects.entry(number).count)
	}
	replaces := set.MaxPerSubject > 0 && count >= set.MaxPerSubject
	if replaces && set.DiscardNewPerSubject && m.Rollup == RollupNone {
		return ErrMaxPerSubject
	}
	if !set.DiscardNew {
		return nil
	}
	if set.MaxMessages > 0 && int64(s.state.Messages)+before.messages >= set.MaxMessages && !replaces {
		return ErrMaxMessages
	}
	if set.MaxBytes > 0 && int64(s.state.Bytes)+before.bytes+set.accounted(size) >= set.MaxBytes {
		if !replaces || number == none {
			return ErrMaxBytes
		}
		if oldest, _ := s.index.get(s.index.first(number)); set.accounted(oldest.size) < set.accounted(size) {
			return ErrMaxBytes
		}
	}
	return nil
}

// takes tells why the store cannot have a record, whatever else there is.
func (s *Stream) takes(r *storage.Record) error {
	beyond := func(size, limit int) bool { return limit > 0 && size > limit }
	switch l := &s.limits; {
	case s.crowded:
		return errCrowded
	case beyond(r.Size(), l.Record), beyond(r.Size(), l.Batch/2):
		return fmt.Errorf("%w: message of %d bytes", storage.ErrTooLarge, r.Size())
	case beyond(len(r.Subject), l.Subject):
		return fmt.Errorf("%w: subject of %d bytes", storage.ErrTooLarge, len(r.Subject))
	case beyond(len(r.Header), l.Header):
		return fmt.Errorf("%w: header of %d bytes", storage.ErrTooLarge, len(r.Header))
	}
	return nil
}

// skipLocked uses up a sequence for a message that is not stored.
func (s *Stream) skipLocked(seq uint64, at int64) {
	s.state.Last, s.state.LastTime = seq, at
	if s.state.Messages == 0 {
		s.state.First = seq + 1
	}
}

// sizeOf is the size of a record as the index keeps it.
func sizeOf(r *storage.Record) uint32 {
	size := uint32(r.Size())
	if len(r.Header) > 0 {
		size |= headerBit
	}
	return size
}

// accounted is what a record counts for.
func (s *Settings) accounted(size uint32) int64 {
	bytes := int64(size&^headerBit) + int64(s.Overhead)
	if size&headerBit != 0 {
		bytes += int64(s.HeaderOverhead)
	}
	return bytes
}
