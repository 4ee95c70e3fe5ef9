package engine

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// So that a restart need not read every message, the log of checkpoints has what the index knows of them: pieces, each of them the messages of a range
// of sequences, the names of their subjects, and which messages have gone since. A step that removes messages, or writes pieces, says so there in the same
// batch. When much of the log does not count any more, the oldest of what does is written anew at its end.
//
// Whatever is wrong with that log, the messages themselves are the truth: a checkpoint that does not fit them is dropped, and they are read.

const (
	pieceBytes      = 16 << 20  // of messages, with which a piece is written even if they are few
	mostPieces      = 256 << 10 // bytes for the log in one step, and one more piece
	mostCheckpoints = 3         // bytes of it for each byte that counts, above which it is
	pieceRow        = 6         // bytes that a message takes in a piece, about
)

// pace says how often checkpoints are written.
type pace struct {
	piece  int    // messages in a piece
	log    uint64 // bytes of the log below which nothing is written anew
	always bool   // also if the store does not outlive the process
}

var defaultPace = pace{piece: 1 << 12, log: 1 << 20}

// checkpoints are what the log of checkpoints has. They belong to the lock of the stream.
type checkpoints struct {
	phase  checkpointPhase
	last   uint64 // record of the log
	logged uint64 // bytes that went to it
	upTo   uint64 // the last sequence that it tells of
	behind int    // bytes of messages that came since
	pieces []piece
	names  []mark // for each page of subjects: from which record on their names are in the log
	oldest mark   // nothing before it counts
}

// checkpointPhase says whether there is a log of checkpoints. Small streams have none.
type checkpointPhase uint8

const (
	checkpointsNone   checkpointPhase = iota
	checkpointsPlaced                 // where it will lie is being noted
	checkpointsBegin                  // the next step creates it
	checkpointsKept                   // it is there
	checkpointsUnfit                  // likewise, and the next step drops it
	checkpointsEnd                    // nothing is written there any more
)

// mark is a place in the log: a record, and how many bytes went to the log before it.
type mark struct{ record, position uint64 }

// piece is where the log has the messages from behind the piece before it up to a sequence.
type piece struct {
	mark
	last uint64
}

// The parts of a record. Each is a byte for its kind, and rows of numbers of variable length that end with a zero.
const (
	partPiece   = 1 + iota // first and last sequence of the range; rows, see appendRow
	partNames              // number of a subject, length, name
	partPage               // likewise: all names of one page of subjects
	partRemoved            // how far the first sequence of a range is behind the last of the one before, and how many more there are
)

// appendRow adds a message to a piece: the number of its subject, its size with two bits that say whether it has a header and whether it is not the next
// sequence; if it is not, how many are left out.
func appendRow(b []byte, m message, next uint64) []byte {
	size := uint64(m.size&^headerBit)<<2 | uint64(m.size>>31)<<1
	if m.seq == next {
		return binary.AppendUvarint(binary.AppendUvarint(b, uint64(m.subject)), size)
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(m.subject)), size|1)
	return binary.AppendUvarint(b, m.seq-next)
}

// checkpointLocked has a step tell the log of checkpoints what it removes, and of the messages since the last piece if those are many.
func (s *Stream) checkpointLocked(st *step) {
	k, many := &s.checkpoints, s.manyLocked(st.thorough)
	switch k.phase {
	case checkpointsUnfit:
		k.phase = checkpointsBegin
		st.others = append(st.others, storage.Op{Kind: storage.Drop, Log: s.id.log(checkpointLog)})
		return
	case checkpointsPlaced, checkpointsEnd:
		return
	case checkpointsNone:
		if s.behindLocked(many) && s.lasting {
			k.phase = checkpointsPlaced
			s.engine.tasks.Go(s.placeCheckpoints)
		}
		return
	}
	st.noteRemovals(k.upTo)
	for s.behindLocked(many) && len(st.checkpoint) < mostPieces {
		s.nextPieceLocked(st)
	}
	s.renewLocked(st)
	if len(st.checkpoint) > 0 {
		if k.phase == checkpointsBegin {
			k.phase, st.begins = checkpointsKept, true
		}
		k.last++
		k.logged += uint64(len(st.checkpoint))
	}
}

// checkpoint writes pieces, some in each step, until the log tells of nearly all messages.
func (s *Stream) checkpoint(ctx context.Context) {
	for s.checkpointSome(ctx) {
	}
}

// checkpointSome returns false when nothing is left to write, or nothing can be written.
func (s *Stream) checkpointSome(ctx context.Context) bool {
	s.mu.Lock()
	k := &s.checkpoints
	if s.stopped != nil || !s.lasting || k.phase == checkpointsPlaced || k.phase == checkpointsEnd || !s.behindLocked(s.manyLocked(true)) {
		s.mu.Unlock()
		return false
	}
	if k.phase == checkpointsNone {
		k.phase = checkpointsPlaced
		s.mu.Unlock()
		s.placeCheckpoints()
		return true
	}
	s.openLocked().thorough = true
	s.submitLocked()
	w := s.awaitLocked(s.position)
	s.mu.Unlock()
	return s.await(ctx, w) == nil
}

// manyLocked is how many messages make a piece, or are worth one when nothing else is to be done.
func (s *Stream) manyLocked(thorough bool) uint64 {
	if thorough {
		return uint64(max(s.engine.pace.piece/4, 1))
	}
	return uint64(s.engine.pace.piece)
}

// behindLocked tells whether many messages, or large ones, came since the last piece.
func (s *Stream) behindLocked(many uint64) bool {
	k := &s.checkpoints
	return s.state.Last-k.upTo >= many || k.behind >= pieceBytes
}

// placeCheckpoints notes where the log will lie.
func (s *Stream) placeCheckpoints() {
	log := s.id.log(checkpointLog)
	s.mu.Lock()
	place := s.place
	s.mu.Unlock()
	err := s.engine.stores.Place(log, place, s.name.label(checkpointLog))
	s.mu.Lock()
	defer s.mu.Unlock()
	k := &s.checkpoints
	switch {
	case err != nil:
		s.engine.log.Warn("No checkpoints of a stream: the next start reads all its messages", "account", s.name.Account, "stream", s.name.Stream, "error", err)
		k.phase = checkpointsEnd
	case k.phase == checkpointsPlaced:
		k.phase = checkpointsBegin
	case k.phase == checkpointsEnd: // the stream was deleted meanwhile
		_ = s.engine.stores.Forget(log) // it need not be durable
	}
}

// noteRemovals says which of the messages that the log tells of are removed by the step.
func (st *step) noteRemovals(upTo uint64) {
	if len(st.removed) == 0 || st.removed[0].First > upTo {
		return
	}
	st.checkpoint = append(st.checkpoint, partRemoved)
	before := uint64(0)
	for _, r := range st.removed {
		if r.First > upTo {
			break
		}
		st.checkpoint = binary.AppendUvarint(st.checkpoint, r.First-before)
		st.checkpoint = binary.AppendUvarint(st.checkpoint, r.Last-r.First)
		before = r.Last
	}
	st.checkpoint = append(st.checkpoint, 0)
}

// here is the mark of what a step writes.
func (k *checkpoints) here() mark { return mark{k.last + 1, k.logged} }

// nextPieceLocked writes a piece with the messages behind the last one.
func (s *Stream) nextPieceLocked(st *step) {
	k := &s.checkpoints
	last, rows := s.state.Last, 0
	for m := range s.index.messages(k.upTo+1, nil) {
		if rows++; rows == s.engine.pace.piece {
			last = m.seq
			break
		}
	}
	s.writePieceLocked(st, k.upTo+1, last)
	k.pieces = append(k.pieces, piece{k.here(), last})
	k.upTo = last
	if last == s.state.Last {
		k.behind = 0
	}
}

// writePieceLocked writes the messages of a range, after those names of their subjects that the log does not have.
func (s *Stream) writePieceLocked(st *step, first, last uint64) {
	k, all := &s.checkpoints, s.index.subjects
	named := false
	for m := range s.index.messages(first, nil) {
		if m.seq > last {
			break
		}
		if all.named.has(m.subject) {
			continue
		}
		if !named {
			named = true
			st.checkpoint = append(st.checkpoint, partNames)
		}
		st.checkpoint = all.appendName(st.checkpoint, m.subject)
		page := int(m.subject-1) / entriesPage
		for page >= len(k.names) {
			k.names = append(k.names, mark{})
		}
		if k.names[page].record == 0 {
			k.names[page] = k.here()
		}
	}
	if named {
		st.checkpoint = append(st.checkpoint, 0)
	}
	st.checkpoint = append(st.checkpoint, partPiece)
	st.checkpoint = binary.AppendUvarint(st.checkpoint, first)
	st.checkpoint = binary.AppendUvarint(st.checkpoint, last)
	next := first
	for m := range s.index.messages(first, nil) {
		if m.seq > last {
			break
		}
		st.checkpoint = appendRow(st.checkpoint, m, next)
		next = m.seq + 1
	}
	st.checkpoint = append(st.checkpoint, 0)
}

// appendName notes the name of a number, and that it is noted.
func (s *subjects) appendName(b []byte, number uint32) []byte {
	s.named.add(number)
	name := s.name(number)
	b = binary.AppendUvarint(b, uint64(number))
	b = binary.AppendUvarint(b, uint64(len(name)))
	return append(b, name...)
}

// renewLocked writes the oldest of what counts in the log anew, and gives up what is before the rest, if the log has become long.
func (s *Stream) renewLocked(st *step) {
	k := &s.checkpoints
	most := max(s.engine.pace.log, mostCheckpoints*(pieceRow*s.index.rows.count+uint64(s.index.subjects.names.bytes)))
	before := k.oldest
	for k.logged-k.oldest.position > most && len(st.checkpoint) < mostPieces {
		gone := 0
		for gone < len(k.pieces)-1 && k.pieces[gone].last < s.state.First {
			gone++
		}
		k.pieces = slices.Delete(k.pieces, 0, gone)
		if oldest := k.first(); oldest != k.oldest {
			k.oldest = oldest
			continue
		}
		s.rewriteLocked(st, k.oldest)
	}
	if k.oldest != before {
		st.others = append(st.others, storage.Op{Kind: storage.TruncateBefore, Log: s.id.log(checkpointLog), Seq: k.oldest.record})
	}
}

// first is the oldest mark of what counts.
func (k *checkpoints) first() mark {
	first := mark{record: math.MaxUint64}
	for i := range k.pieces {
		if k.pieces[i].record < first.record {
			first = k.pieces[i].mark
		}
	}
	for _, m := range k.names {
		if m.record != 0 && m.record < first.record {
			first = m
		}
	}
	if first.record == math.MaxUint64 {
		return k.here()
	}
	return first
}

// rewriteLocked writes anew what is in one record.
func (s *Stream) rewriteLocked(st *step, old mark) {
	k, all := &s.checkpoints, s.index.subjects
	for i := range k.names {
		if k.names[i] != old {
			continue
		}
		k.names[i] = mark{}
		st.checkpoint = append(st.checkpoint, partPage)
		for number := uint32(i*entriesPage + 1); number <= min(all.made, uint32((i+1)*entriesPage)); number++ {
			if all.named.has(number) {
				st.checkpoint = all.appendName(st.checkpoint, number)
				k.names[i] = k.here()
			}
		}
		st.checkpoint = append(st.checkpoint, 0)
	}
	first := uint64(1)
	for i := range k.pieces {
		if p := &k.pieces[i]; p.mark == old {
			s.writePieceLocked(st, first, p.last)
			p.mark = k.here()
		}
		first = k.pieces[i].last + 1
	}
}
