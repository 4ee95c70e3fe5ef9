package engine

import (
	"cmp"
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// appendAtomic stores all messages of a batch in one write batch, or none of them. See Batch.Whole.
func (a *appender) appendAtomic(b *Batch) {
	s := a.stream
	if err := a.checkAtomic(b); err != nil {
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
		seq, at := s.state.Last+1, s.nextTime(a.now)
		if a.unwanted(m, seq) {
			m.Outcome = a.skip(m, seq, at)
		} else {
			r := m.record(seq, at)
			m.Outcome = a.store(m, &r)
		}
		if i == 0 || !b.Messages[i-1].Continued || a.hasNewID(m) { // a further part keeps its message's ID as the last
			a.rememberID(m, seq, at)
		}
	}
}

func (a *appender) hasNewID(m *Message) bool {
	return len(m.ID) > 0 && a.stream.duplicates.Find(a.stream.duplicates.Hash(m.ID)) == 0
}

// atomicCheck is the state that the earlier messages of an atomic batch would leave behind.
type atomicCheck struct {
	reservation
	recordBytes int
	complete    int               // messages so far, with the parts of a split message counted as one
	ids         map[string]int    // the value of complete at each
	derived     map[string]uint64 // by subject, the sequence of the last derived message
}

// checkAtomic returns the error of the first message that could not be stored after those before it.
func (a *appender) checkAtomic(b *Batch) error {
	s := a.stream
	if s.sealedLocked() {
		return ErrSealed
	}
	if err := checkSequence(s.state.Last + uint64(len(b.Messages))); err != nil {
		return err
	}
	s.duplicates.Expire(s.windowStart(s.nextTime(a.now)))
	check := atomicCheck{
		perSubject: make(map[string]subjectReservation),
		ids:        make(map[string]int), derived: make(map[string]uint64),
	}
	for i := range b.Messages {
		m := &b.Messages[i]
		if err := a.checkAtomicConditions(m, &check); err != nil {
			return err
		}
		if err := a.reserve(m, &check); err != nil {
			return err
		}
	}
	return nil
}

// checkAtomicConditions checks the expectations, the ID and the refusals of the next message, and derives its body.
func (a *appender) checkAtomicConditions(m *Message, check *atomicCheck) error {
	s := a.stream
	last := s.state.Last + uint64(check.messages)
	if check.complete > 0 && m.Expect.Which&ExpectLast != 0 && m.Expect.Last != last {
		return &LastSequenceError{last}
	}
	if err := m.Refusals[OnArrival]; err != nil {
		return err
	}
	if a.deduplicates(m) {
		owner, seen := check.ids[string(m.ID)]
		if seen && owner != check.complete || s.duplicates.Find(s.duplicates.Hash(m.ID)) != 0 {
			return ErrDuplicate
		}
		check.ids[string(m.ID)] = check.complete
	}
	if err := cmp.Or(a.checkSequences(m), cmp.Or(m.Refusals[:]...)); err != nil || m.Deriver == nil {
		return err
	}
	previous, inBatch := check.derived[string(m.Subject)]
	if !inBatch {
		previous = s.index.LastOf(m.Subject)
	}
	check.derived[string(m.Subject)] = last + 1
	return m.Deriver.Derive(m, previous, last+1)
}

// reserve checks that there is room for the next message, and adds it to the reservation.
func (a *appender) reserve(m *Message, check *atomicCheck) error {
	s, r := a.stream, m.record(0, 0)
	if err := a.checkStoreLimits(m, &r); err != nil {
		return err
	}
	if check.recordBytes += r.Size(); s.store.limits.Batch > 0 && check.recordBytes > s.store.limits.Batch/2 {
		return fmt.Errorf("%w: atomic batch of %d bytes", storage.ErrTooLarge, check.recordBytes)
	}
	charge := s.settings.charge(sizeOf(&r))
	if err := s.frontend.Admit(check.bytes+charge, int64(s.state.Bytes)); err != nil {
		return err
	}
	if err := a.checkStreamLimits(m, sizeOf(&r), &check.reservation); err != nil {
		return err
	}
	if !m.Continued {
		check.complete++
	}
	a.addToReservation(&check.reservation, m.Subject, charge)
	return nil
}
