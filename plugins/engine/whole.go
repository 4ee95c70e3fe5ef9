package engine

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrDuplicate: the id of a message that is to be stored together with others is known, or another one of them has it.
var ErrDuplicate = errors.New("message id is known")

// appendWholeLocked stores all messages of a batch or none of them. In the latter case the last message has the reason as its outcome
// and the others ErrChain.
func (s *Stream) appendWholeLocked(st *step, b *Batch, now int64) {
	if err := s.refusedLocked(b, s.nextTimeLocked(now)); err != nil {
		for i := range b.Messages {
			m := &b.Messages[i]
			if m.Outcome = (Outcome{Err: ErrChain}); m.Deriver != nil {
				m.Deriver.Forget(m.Subject)
			}
		}
		b.Messages[len(b.Messages)-1].Outcome.Err = err
		return
	}
	for i := range b.Messages {
		m := &b.Messages[i]
		seq, at := s.state.Last+1, s.nextTimeLocked(now)
		if s.settings.Retention == Interest && !s.wantedLocked(m.Subject, seq) {
			s.skipUnwantedLocked(st, m, seq, at)
			m.Outcome = Outcome{Seq: seq}
		} else {
			r := storage.Record{Seq: seq, Time: at, Subject: m.Subject, Header: m.Header, Payload: m.Body}
			m.Outcome = s.writeLocked(st, m, &r, sizeOf(&r))
		}
		s.rememberLocked(st, m, seq, at)
	}
}

// refusedLocked tells what speaks against the first message of a batch that cannot be stored as those before it were.
func (s *Stream) refusedLocked(b *Batch, at int64) error {
	if s.sealedLocked() {
		return ErrSealed
	}
	if err := checkSequence(s.state.Last + uint64(len(b.Messages))); err != nil {
		return err
	}
	bytes := 0
	known := make(map[string]bool) // ids in the batch
	before := room{subjects: make(map[string]int64)}
	last := make(map[string]uint64) // sequences that messages of the batch will have, by subject
	s.ids.forget(at - int64(s.settings.Duplicates))
	for i := range b.Messages {
		m := &b.Messages[i]
		if last := s.state.Last + uint64(i); m.Expect.Which&ExpectLast != 0 && m.Expect.Last != last && i > 0 {
			return &LastSequenceError{last}
		}
		if err := m.Refusals[OnArrival]; err != nil {
			return err
		}
		if len(m.ID) > 0 && s.settings.Duplicates > 0 {
			if known[string(m.ID)] || s.ids.find(s.ids.hash(m.ID)) != 0 {
				return ErrDuplicate
			}
			known[string(m.ID)] = true
		}
		if err := s.expectedLocked(m); err != nil {
			return err
		}
		for _, err := range m.Refusals {
			if err != nil {
				return err
			}
		}
		if seq := s.state.Last + uint64(i) + 1; m.Deriver != nil {
			previous, known := last[string(m.Subject)]
			if !known {
				previous = s.lastOfLocked(m.Subject, nil)
			}
			if err := m.Deriver.Derive(m, previous, seq); err != nil {
				return err
			}
			last[string(m.Subject)] = seq
		}
		r := storage.Record{Subject: m.Subject, Header: m.Header, Payload: m.Body}
		if err := s.takes(&r); err != nil {
			return err
		}
		if bytes += r.Size(); s.limits.Batch > 0 && bytes > s.limits.Batch/2 {
			return fmt.Errorf("%w: messages of %d bytes at once", storage.ErrTooLarge, bytes)
		}
		size := sizeOf(&r)
		before.bytes += s.settings.accounted(size)
		if err := s.front.Admit(before.bytes, int64(s.state.Bytes)); err != nil {
			return err
		}
		before.bytes -= s.settings.accounted(size)
		if err := s.fullLocked(m, size, &before); err != nil {
			return err
		}
		before.messages++
		before.bytes += s.settings.accounted(size)
		before.subjects[string(m.Subject)]++
	}
	return nil
}

// room is what messages take that are to be stored before another one.
type room struct {
	messages, bytes int64
	subjects        map[string]int64 // messages
}
