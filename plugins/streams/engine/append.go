package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/timeline"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
	"github.com/trellismq/trellis/sdk/storage"
)

// Append checks the messages of a batch and stores those that pass. It does not wait: the stream owns the batch until
// it hands it to Frontend.Settled.
func (s *Stream) Append(b *Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turn = b.Turn
	(&appender{stream: s}).appendBatch(b)
	s.turn = nil
}

// Preview reports what Append would do with m now, and changes nothing. err is why it would be rejected; wanted is
// false if an interest stream would drop it. Duplicate IDs, counters and the limits of Frontend.Admit are not checked.
func (s *Stream) Preview(m *Message) (wanted bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := appender{stream: s}
	err = cmp.Or(s.stopped, m.Refusals[OnArrival], a.checkSequences(m), m.Refusals[AfterSequences],
		a.checkLastID(m), m.Refusals[AfterDuplicates])
	if err != nil || a.unwanted(m, s.state.Last+1) {
		return false, err
	}
	r := m.record(0, 0)
	return true, cmp.Or(m.Refusals[AfterInterest], a.checkStreamLimits(m, sizeOf(&r), &reservation{}))
}

// DuplicateOf returns the sequence of the message in the duplicate window that has the ID of m, or 0. Internal use.
func (s *Stream) DuplicateOf(m *Message) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := appender{stream: s}
	if s.stopped != nil || !a.deduplicates(m) {
		return 0
	}
	s.duplicates.Expire(s.windowStart(s.nowLocked()))
	return s.duplicates.Find(s.duplicates.Hash(m.ID))
}

// Skip advances the last sequence to seq without storing messages, and returns when that is durable. It does nothing
// if the stream has already reached seq.
func (s *Stream) Skip(ctx context.Context, seq uint64) error {
	s.mu.Lock()
	if seq <= s.state.Last {
		s.mu.Unlock()
		return nil
	}
	if err := cmp.Or(s.mutableLocked(), checkSequence(seq)); err != nil {
		s.mu.Unlock()
		return err
	}
	s.writer.batchLocked()
	s.skipSequence(seq, s.state.LastTime)
	return s.writer.commitAndUnlock(ctx)
}

// appender checks and stores the messages of one call. It exists only while the stream is locked.
type appender struct {
	stream *Stream
	wb     *writeBatch // receives the current message
	now    timeline.Instant
	noRoom error // if not nil, the store or too many replicas have only their reserve left
}

func (a *appender) appendBatch(b *Batch) {
	s := a.stream
	a.wb = s.writer.batchLocked()
	if s.stopped == nil {
		a.now = s.saveClockLocked()
		a.noRoom = s.lacksRoomLocked()
		if b.Whole {
			a.appendAtomic(b)
		} else {
			a.appendEach(b)
		}
		a.confirmOwnership(b)
	}
	a.wb.appends = append(a.wb.appends, b) // write batches complete in order, so the last one stands for all
	s.writer.submitLocked()
}

// confirmOwnership makes the refusals and duplicates in b wait for a write. A shared store takes that only from its
// owner, and only if it still has all earlier ones: after a failover, it may lack the original of a duplicate.
func (a *appender) confirmOwnership(b *Batch) {
	s := a.stream
	if !s.store.shared.Load() || len(a.wb.records) > 0 {
		return
	}
	hasDuplicate := slices.ContainsFunc(b.Messages, func(m Message) bool { return m.Outcome.Duplicate })
	f, isContested := s.frontend.(contestedFrontend)
	if hasDuplicate || isContested && f.NeedsConfirmation(b) {
		a.wb.addOps(s.noOp())
	}
}

// appendEach appends the messages independently. They may span several write batches.
func (a *appender) appendEach(b *Batch) {
	s := a.stream
	for rest := b.Messages; len(rest) > 0; {
		parts, size := leadingParts(rest)
		rest = rest[len(parts):]
		m := &parts[len(parts)-1]
		if m.Chain != nil && m.Chain.broken {
			setOutcomes(parts, Outcome{Err: ErrChain})
			continue
		}
		a.wb = s.writer.batchWithRoomLocked(size)
		if len(parts) == 1 {
			m.Outcome = a.appendOne(m)
		} else if err := a.appendParts(parts); err != nil {
			setOutcomes(parts, Outcome{Err: err})
		}
		switch err := m.Outcome.Err; {
		case err == nil && m.Bookmark != nil:
			s.sourceOffsets.update(a.wb, *m.Bookmark)
		case errors.Is(err, ErrOmitted):
			a.passOver(m)
		case err != nil && m.Chain != nil:
			m.Chain.broken = !errors.Is(err, ErrSequence)
		}
	}
}

// passOver advances the stream's position in its upstream past a message that is left out.
func (a *appender) passOver(m *Message) {
	s := a.stream
	if s.sealedLocked() {
		return
	}
	if m.Bookmark != nil && !s.sourceOffsets.covers(m.Bookmark) {
		s.sourceOffsets.update(a.wb, *m.Bookmark)
	}
	if m.Seq > s.state.Last && checkSequence(m.Seq) == nil {
		s.adoptTime(a.now, m.Time)
		s.skipSequence(m.Seq, m.Time)
	}
}

// appendOne checks and stores one message. Clients rely on the order of the checks.
func (a *appender) appendOne(m *Message) Outcome {
	s := a.stream
	if err := m.Refusals[OnArrival]; err != nil {
		return Outcome{Err: err}
	}
	if s.sealedLocked() {
		return Outcome{Err: ErrSealed}
	}
	if m.Bookmark != nil && s.sourceOffsets.covers(m.Bookmark) {
		return Outcome{Err: ErrSequence}
	}
	if err := a.checkSequences(m); err != nil {
		return Outcome{Err: err}
	}
	if err := m.Refusals[AfterSequences]; err != nil {
		return Outcome{Err: err}
	}
	if outcome, found := a.receiptOutcome(m); found {
		return outcome
	}
	at := m.Time
	if at == 0 {
		at = s.nextTime(a.now)
	} else {
		s.adoptTime(a.now, at)
	}
	if a.deduplicates(m) {
		s.duplicates.Expire(s.windowStart(at))
		if seq := s.duplicates.Find(s.duplicates.Hash(m.ID)); seq != 0 {
			if m.Seq == 0 {
				return Outcome{Seq: seq, Duplicate: true}
			}
			m.ID = nil // the upstream stream has both messages, and the window has the ID already
		}
	}
	if err := a.checkLastID(m); err != nil {
		return Outcome{Err: err}
	}
	if err := m.Refusals[AfterDuplicates]; err != nil {
		return Outcome{Err: err}
	}
	if a.needsReceipt(m) {
		return a.appendWithReceipt(m)
	}
	outcome := a.admitAndStore(m, at)
	if outcome.Err == nil {
		a.rememberID(m, outcome.Seq, at)
	}
	return outcome
}

func (a *appender) deduplicates(m *Message) bool {
	return len(m.ID) > 0 && a.stream.settings.Duplicates > 0
}

// rememberID records the ID of an accepted message as the last ID, and in the duplicate window.
func (a *appender) rememberID(m *Message, seq uint64, at int64) {
	s := a.stream
	s.lastID = append(s.lastID[:0], m.ID...)
	if a.deduplicates(m) {
		entry := dedup.Entry{Hash: s.duplicates.Hash(m.ID), Seq: seq, Time: s.timeline.TimeOf(at)}
		s.duplicates.Add(entry)
		a.wb.metadata.MessageID(entry)
	}
}

// checkSequences checks the sequences that a message expects.
func (a *appender) checkSequences(m *Message) error {
	s, e := a.stream, &m.Expect
	if s.hasUnknownSubjects() {
		if err := a.checkUnindexed(m); err != nil {
			return err
		}
	}
	if e.Which&ExpectLastOfSubject != 0 {
		var last uint64
		if len(e.Filter) > 0 {
			last = s.lastMatching(e.Filter)
		} else {
			last = s.index.LastOf(m.Subject)
		}
		if last != e.LastOfSubject {
			return &LastSequenceError{last}
		}
	}
	if e.Which&ExpectLast != 0 && s.state.Last != e.Last {
		return &LastSequenceError{s.state.Last}
	}
	return nil
}

func (a *appender) checkLastID(m *Message) error {
	if lastID := a.stream.lastID; m.Expect.Which&ExpectLastID != 0 && string(m.Expect.LastID) != string(lastID) {
		return &LastIDError{string(lastID)}
	}
	return nil
}

// admitAndStore assigns a sequence, checks that there is room, and stores the message with the time at.
func (a *appender) admitAndStore(m *Message, at int64) Outcome {
	s := a.stream
	seq := s.state.Last + 1
	if m.Seq != 0 {
		if m.Seq < seq {
			return Outcome{Err: ErrSequence}
		}
		seq = m.Seq
	}
	if err := checkSequence(seq); err != nil {
		return Outcome{Err: err}
	}
	if a.unwanted(m, seq) {
		return a.skip(m, seq, at)
	}
	if m.Deriver != nil {
		if err := m.Deriver.Derive(m, s.index.LastOf(m.Subject), seq); err != nil {
			return Outcome{Err: err}
		}
	}
	r := m.record(seq, at)
	if err := a.admit(m, &r); err != nil {
		if m.Deriver != nil {
			m.Deriver.Forget(m.Subject)
		}
		return Outcome{Err: err}
	}
	return a.store(m, &r)
}

// unwanted reports whether an interest stream has no consumer for a message.
func (a *appender) unwanted(m *Message, seq uint64) bool {
	set := &a.stream.settings
	return set.Retention == Interest && !set.Importing && !a.stream.consumers.interestedLocked(m.Subject, seq)
}

// skip consumes the sequence of an unwanted message. The message is not stored, but still removes those that it
// replaces or rolls up.
func (a *appender) skip(m *Message, seq uint64, at int64) Outcome {
	s := a.stream
	s.skipSequence(seq, at)
	switch m.Rollup {
	case RollupOfSubject:
		s.rememberPurge(m.Subject, seq)
		s.trimSubjectLocked(a.wb, s.index.Lookup(m.Subject), 0)
	case RollupOfAll:
		s.rollUpLocked(a.wb, RollupOfAll, seq, index.NoSubject)
	}
	if len(m.Replaces) > 0 {
		s.trimSubjectLocked(a.wb, s.index.Lookup(m.Replaces), 0)
	}
	return Outcome{Seq: seq}
}

// admit returns an error if the store, the account or the stream has no room for a message.
func (a *appender) admit(m *Message, r *storage.Record) error {
	s, size := a.stream, sizeOf(r)
	if err := a.checkStoreLimits(m, r); err != nil {
		return err
	}
	if err := s.frontend.Admit(s.settings.charge(size), int64(s.state.Bytes)); err != nil {
		return err
	}
	if err := m.Refusals[AfterInterest]; err != nil {
		return err
	}
	if s.settings.DiscardNew || s.settings.DiscardNewPerSubject {
		return a.checkStreamLimits(m, size, &reservation{})
	}
	return nil
}

// lacksRoomLocked returns an error if the space that is left for the stream is reserved for deletions.
func (s *Stream) lacksRoomLocked() error {
	if s.store.gauge.Crowded() {
		return errLowOnSpace
	}
	if f, ok := s.frontend.(replicatedFrontend); ok {
		return f.LacksRoom()
	}
	return nil
}

func (a *appender) isDeletion(m *Message) bool {
	f, ok := a.stream.frontend.(reserveFrontend)
	return ok && f.IsDeletion(m)
}

// replacesEarlier reports whether a message takes the place of one of its subject.
func (a *appender) replacesEarlier(m *Message) bool {
	id := a.stream.index.Lookup(m.Subject)
	return a.countOf(id) > 0 && (m.Rollup != RollupNone || a.replaces(id, subjectReservation{}))
}

// checkStoreLimits returns an error if the store is low on space or would refuse the record.
func (a *appender) checkStoreLimits(m *Message, r *storage.Record) error {
	exceeds := func(size, limit int) bool { return limit > 0 && size > limit }
	switch limits := &a.stream.store.limits; {
	case a.noRoom != nil && !a.isDeletion(m):
		return a.noRoom
	case a.noRoom != nil && !a.replacesEarlier(m):
		return errMarkerFreesNothing
	case exceeds(r.Size(), limits.Record), exceeds(r.Size(), limits.Batch/2):
		return fmt.Errorf("%w: message of %d bytes", storage.ErrTooLarge, r.Size())
	case exceeds(len(r.Subject), limits.Subject):
		return fmt.Errorf("%w: subject of %d bytes", storage.ErrTooLarge, len(r.Subject))
	case exceeds(len(r.Header), limits.Header):
		return fmt.Errorf("%w: header of %d bytes", storage.ErrTooLarge, len(r.Header))
	}
	return nil
}

// checkStreamLimits returns an error if a discard-new policy rejects a message. DiscardNew does not let MaxMessages or
// MaxBytes remove old messages. MaxPerSubject still does, unless DiscardNewPerSubject is set.
func (a *appender) checkStreamLimits(m *Message, size index.Size, reserved *reservation) error {
	s, set := a.stream, &a.stream.settings
	id, ofSubject := s.index.Lookup(m.Subject), reserved.perSubject[string(m.Subject)]
	replaces := a.replaces(id, ofSubject)
	used := int64(s.state.Bytes) + reserved.bytes - reserved.freed
	atMaxMessages := set.MaxMessages > 0 && int64(s.state.Messages)+reserved.messages >= set.MaxMessages
	// As in nats-server, a message that would fill the stream exactly does not fit.
	reachesMaxBytes := set.MaxBytes > 0 && used+set.charge(size) >= set.MaxBytes
	switch {
	case replaces && set.DiscardNewPerSubject && m.Rollup == RollupNone:
		// The subject is full. Only a rollup goes on to the other limits, because it asks for the removal of the
		// subject's messages.
		return ErrMaxPerSubject
	case !set.DiscardNew:
		// The stream makes room by removing its oldest messages.
		return nil
	case !replaces && atMaxMessages:
		// The message would be one too many. One that replaces another leaves their number as it is.
		return ErrMaxMessages
	case !reachesMaxBytes:
		// There is room.
		return nil
	case !replaces:
		// The stream has too few bytes left. What a rollup would free does not count.
		return ErrMaxBytes
	case id == index.NoSubject:
		// It replaces an earlier message of its own atomic batch. Only a subject that the stream has is exempt.
		return ErrMaxBytes
	case a.oldest(id, ofSubject).charge < set.charge(size):
		// It replaces a smaller message, so the stream would grow.
		return ErrMaxBytes
	default:
		// It is no larger than the message that it replaces. So the keys of a full bucket can still be updated.
		return nil
	}
}

// store adds an accepted message, and removes those that it replaces or pushes over a limit.
func (a *appender) store(m *Message, r *storage.Record) Outcome {
	s, wb := a.stream, a.wb
	wb.appendMessage(*r)
	id, previous := s.addMessage(r, sizeOf(r))
	if m.TTL != 0 {
		deadline := ttl.NewDeadline(r.Seq, a.lifetimeStart(r), m.TTL)
		s.deadlines.Compact(s.index)
		s.deadlines.Add(deadline)
		wb.metadata.Deadline(deadline)
		s.expirer.scheduleLocked(deadline.At)
	}
	if s.settings.MaxAge > 0 {
		s.expirer.scheduleLocked(ttl.ExpiresAt(s.timeline.TimeOf(r.Time), s.settings.MaxAge))
	}
	if m.Rollup != RollupNone {
		s.rollUpLocked(wb, m.Rollup, r.Seq, id)
	}
	if len(m.Replaces) > 0 {
		s.trimSubjectLocked(wb, s.index.Lookup(m.Replaces), 0)
	}
	if m.Supersedes != 0 && m.Supersedes < r.Seq {
		if _, exists := s.index.Get(m.Supersedes); exists {
			s.removeLocked(wb, m.Supersedes)
		}
	}
	if s.settings.MaxPerSubject > 0 {
		s.evictor.trimSubjectLocked(wb, id, s.settings.MaxPerSubject)
	}
	s.enforceLimitsLocked(wb)
	return Outcome{Seq: r.Seq, Time: r.Time, Previous: previous}
}

// lifetimeStart returns the stream time from which a new message's TTL counts, even if its timestamp is in the future.
func (a *appender) lifetimeStart(r *storage.Record) int64 {
	stored := a.stream.timeline.TimeOf(r.Time)
	if timeline.Near(stored, a.now.Time) {
		return stored
	}
	return min(stored, a.now.Time)
}
