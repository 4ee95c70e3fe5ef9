package engine

import (
	"cmp"
	"context"
	"fmt"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
)

// Remove deletes a message, and returns when that is durable. With erase, the store overwrites its bytes if it can.
func (s *Stream) Remove(ctx context.Context, seq uint64, erase bool) error {
	var pins index.Pins
	var exists bool
	s.mu.Lock()
	err := s.queryLocked(&pins, func() {
		_, exists = s.index.Get(seq)
		s.index.IsFirst(seq) // needs the page of the subject's previous message, as the removal does
	})
	err = cmp.Or(s.mutableLocked(), err)
	if err == nil && !exists && !s.unindexed.Contains(seq) {
		err = fmt.Errorf("%w: sequence %d", ErrNotFound, seq)
	}
	if err != nil {
		pins.Release()
		s.mu.Unlock()
		return err
	}
	s.writer.submitLocked() // erase applies to all removals of a batch
	wb := s.writer.batchLocked()
	if wb.erase = erase; erase {
		s.reader.dropValuesLocked()
		s.noteErasureLocked()
	}
	if exists {
		s.removeLocked(wb, seq)
	} else {
		s.removeUnindexedLocked(wb, seqset.One(seq))
	}
	pins.Release()
	return s.writer.commitAndUnlock(ctx)
}

// Purge selects the messages that Stream.Purge removes.
type Purge struct {
	Filter string // only subjects that match; empty: all
	Before uint64 // only sequences below this one; 0: all
	Keep   uint64 // spare the newest so many of the selected messages
}

// Purge removes messages, and returns their number when that is durable. If there is no filter and Before lies beyond
// the last sequence, the next message gets the sequence Before.
//
// With a filter, old messages are removed in steps, between which the stream serves. Messages that arrive meanwhile
// stay. After an error, some of the messages may be gone.
func (s *Stream) Purge(ctx context.Context, p Purge) (purged uint64, err error) {
	st := stepper{stream: s, ctx: ctx}
	s.mu.Lock()
	err = s.mutableLocked()
	switch {
	case err != nil:
	case p.Filter == "" || p.Filter == ">":
		purged, err = s.purgeOldestLocked(p)
	default:
		purged, err = s.purgeMatchingLocked(&st, p)
	}
	if err != nil {
		s.mu.Unlock()
		return purged, st.failure(err)
	}
	s.writer.batchLocked()
	return purged, st.failure(s.writer.commitAndUnlock(st.ctx))
}

// end returns the sequence below which the purge selects, given the stream's last one. It ignores Keep.
func (p Purge) end(last uint64) uint64 {
	if p.Before != 0 {
		return min(last+1, p.Before)
	}
	return last + 1
}

// purgeMatchingLocked carries out a purge with a filter. It may unlock the stream meanwhile.
func (s *Stream) purgeMatchingLocked(st *stepper, p Purge) (purged uint64, err error) {
	defer s.index.NewFilter(p.Filter).Release() // the steps share it, so it is resolved once
	end, err := st.nthBeforeLocked(p.end(s.state.Last), p.Keep, p.Filter)
	if err := cmp.Or(err, s.checkRoomForPurge([]byte(p.Filter))); err != nil {
		return 0, err
	}
	remove := func(seq uint64) {
		s.removeLocked(s.writer.batchWithRoomLocked(0), seq)
		purged++
	}
	from, err := st.removeLocked(s.state.First, end, p.Filter, func(seq uint64) bool {
		remove(seq)
		return true
	})
	if err != nil {
		return purged, err
	}
	f := s.index.NewFilter(p.Filter)
	defer f.Release()
	eachInChunks(s.index, from, end, f, nil, remove)
	s.rememberPurge([]byte(p.Filter), end)
	s.consumers.advanceCoveredLocked(p.Filter)
	return purged, nil
}

// purgeOldestLocked carries out a purge without a filter. It may unlock the stream before it changes anything.
func (s *Stream) purgeOldestLocked(p Purge) (purged uint64, err error) {
	if err := checkSequence(p.Before); err != nil {
		return 0, err
	}
	var pins index.Pins
	defer pins.Release()
	var end uint64
	err = s.queryLocked(&pins, func() {
		end = p.end(s.state.Last)
		if p.Keep > 0 {
			end = s.index.NthBefore(end, p.Keep, nil)
		}
		s.index.NeedRemoveBefore(end)
	})
	if err := cmp.Or(s.mutableLocked(), err); err != nil {
		return 0, err
	}
	before := s.state.Messages
	skipsAhead := p.Before > s.state.Last+1
	if skipsAhead {
		s.consumers.advanceAllLocked(p.Before)
	} else {
		s.consumers.advanceAllLocked(end)
	}
	if s.removeBefore(end); skipsAhead {
		s.state.First, s.state.Last = p.Before, p.Before-1
	}
	return before - s.state.Messages, nil
}

// removalChunk is the number of messages that eachInChunks collects at a time.
const removalChunk = 1 << 12

// eachInChunks calls remove for each sequence in [from, end) that matches a filter and, unless it is nil, choose. It
// collects them a chunk at a time, because the index must not change during a query.
func eachInChunks(
	x *index.Index, from, end uint64, f *index.Filter, choose func(index.Message) bool, remove func(seq uint64),
) {
	var seqs []uint64
	for more := from < end; more; {
		seqs, more = seqs[:0], false
		for m := range x.Messages(from, f) {
			if m.Seq >= end {
				break
			}
			if from, more = m.Seq, len(seqs) == removalChunk; more {
				break
			}
			if choose == nil || choose(m) {
				seqs = append(seqs, m.Seq)
			}
		}
		for _, seq := range seqs {
			remove(seq)
		}
	}
}

// removeLocked removes a message, if it exists, and updates the consumers that still needed it.
func (s *Stream) removeLocked(wb *writeBatch, seq uint64) {
	s.consumers.beforeRemovalLocked(seq, wb.erase)
	if s.removeMessage(seq) {
		wb.removeMessage(seq)
	}
}

// rollUpLocked removes the messages that the message seq, on the subject id, replaces. A published subject with
// wildcards stands for all subjects that match it; that is how clients purge many keys of a bucket at once.
func (s *Stream) rollUpLocked(wb *writeBatch, r Rollup, seq uint64, id index.SubjectID) {
	if r == RollupOfAll {
		s.truncateLocked(wb, seq)
		return
	}
	name := s.index.Name(id)
	s.rememberPurge(name, seq)
	if !subject.HasWildcard(name) {
		s.trimSubjectLocked(wb, id, 1)
		return
	}
	f := s.index.NewFilter(string(name))
	defer f.Release()
	eachInChunks(s.index, s.state.First, seq, f, nil, func(old uint64) { s.removeLocked(wb, old) })
}

// minBulkRemoval is the number of messages, beyond the number of consumers, from which truncateLocked works in bulk.
const minBulkRemoval = 16

// truncateLocked has the effect of removeLocked for each message below end. If they are many, it visits each consumer
// once and removes them in bulk, except for those that live consumers may have to retain.
func (s *Stream) truncateLocked(wb *writeBatch, end uint64) {
	cs := &s.consumers
	bulkEnd := min(end, cs.retainFromLocked())
	if s.index.Len()-s.index.Count(bulkEnd, nil) >= uint64(minBulkRemoval+len(cs.byName)) {
		cs.beforeBulkRemovalLocked(bulkEnd)
		s.removeBefore(bulkEnd)
	}
	for s.state.Messages > 0 && s.state.First < end && s.index.Err() == nil {
		s.removeLocked(wb, s.state.First)
	}
	s.removeUnindexedBefore(end)
}

// trimSubjectLocked removes the oldest messages of a subject until at most keep remain.
func (s *Stream) trimSubjectLocked(wb *writeBatch, id index.SubjectID, keep int64) {
	for id != index.NoSubject && s.index.CountOf(id) > keep && s.index.Err() == nil {
		s.removeLocked(wb, s.index.FirstOf(id))
	}
}

// rowsPerTrim is how many rows in pages can be scanned in the time that finding a subject's oldest message takes.
const rowsPerTrim = 1 << 12

// trimAllSubjectsLocked is trimSubjectLocked for every subject. If many messages must go, it visits the pages of the
// index in order, since one subject at a time would load them all for each.
func (s *Stream) trimAllSubjectsLocked(keep int64) {
	x := s.index
	excess, from := x.Excess(keep)
	if excess == 0 {
		return
	}
	if excess > x.Paged()/rowsPerTrim {
		tooMany := func(m index.Message) bool { return x.CountOf(m.Subject) > keep }
		eachInChunks(x, from, x.PagedTo()+1, nil, tooMany, func(seq uint64) { s.removeExcessLocked(seq, keep) })
	}
	for id := range x.Subjects(index.NoSubject, nil) {
		s.evictor.trimSubjectLocked(s.writer.batchWithRoomLocked(0), id, keep)
	}
}

// removeExcessLocked removes a message, and returns true, if it is the oldest of more than keep on its subject.
func (s *Stream) removeExcessLocked(seq uint64, keep int64) bool {
	m, ok := s.index.Get(seq)
	if !ok || s.index.CountOf(m.Subject) <= keep || !s.index.IsFirst(seq) {
		return false
	}
	s.evictor.evictLocked(s.writer.batchWithRoomLocked(0), seq)
	return true
}

// enforceLimitsLocked removes the oldest messages until MaxMessages and MaxBytes hold. A stream with DiscardNew, such
// as a key-value or object bucket, loses no messages to these limits, even when they are lowered below its size.
func (s *Stream) enforceLimitsLocked(wb *writeBatch) {
	set, state := &s.settings, &s.state
	if set.DiscardNew || s.sealedLocked() {
		return
	}
	if limit := uint64(set.MaxMessages); set.MaxMessages > 0 && state.Messages > limit+minBulkRemoval {
		s.evictor.evictBeforeLocked(wb, s.index.NthBefore(state.Last+1, limit, nil)) // the limit was lowered
	}
	for state.Messages > 0 && (set.MaxMessages > 0 && state.Messages > uint64(set.MaxMessages) ||
		set.MaxBytes > 0 && state.Bytes > uint64(set.MaxBytes) && (state.Messages > 1 || !set.KeepNewest)) &&
		s.index.Err() == nil {
		s.removeUnindexedBefore(state.First)
		s.evictor.evictLocked(wb, state.First)
	}
}
