package natsstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
)

// scan checks all blocks and sets the stream's state. It follows nats-server's recovery: a current index says which
// messages are deleted, and otherwise the tombstones do.
func (s *Stream) scan(ctx context.Context, progress func(int64)) error {
	dir, err := s.findBlocks()
	if err != nil {
		return err
	}
	sc := scanner{Stream: s, dir: dir, reader: blockReader{stream: s}}
	if err := sc.loadIndex(); err != nil {
		return err
	}
	if s.Indexed {
		s.deleted = s.index.deleted
	} else if err := sc.collectTombstones(ctx); err != nil {
		return err
	}
	for _, b := range s.blocks {
		if err := errors.Join(ctx.Err(), sc.checkBlock(b)); err != nil {
			return err
		}
		s.StoredBytes += b.size
		progress(b.size)
	}
	sc.compareWithIndex()
	s.State.Last = max(s.State.Last, max(s.settings.FirstSeq, 1)-1)
	if s.State.Messages == 0 {
		s.State.First = s.State.Last + 1
	}
	return sc.checkBatch()
}

// scanner holds what is needed only while a stream is checked.
type scanner struct {
	*Stream
	dir    string // of the blocks
	reader blockReader
	live   liveFilter

	tailMatches bool   // nothing was written after the index, although blocks may have been removed
	openBatch   string // the ID of the atomic batch that the last message belongs to without committing it
}

// loadIndex reads index.db and finds out whether it is current.
func (s *scanner) loadIndex() error {
	path := filepath.Join(s.dir, indexFile)
	file, found, err := readIndex(path, s.Name)
	if err != nil && !errors.Is(err, errIndexChecksum) {
		return err
	}
	if !found {
		return s.refuseOldFormat()
	}
	if err == nil {
		s.index, err = decodeIndexFile(file, s.key)
	}
	if errors.Is(err, errIndexVersion) {
		return fmt.Errorf("%s: %w", path, err)
	} else if err != nil {
		s.warn("%s is ignored, as nats-server would ignore it: %v", path, err)
		return nil
	}
	if len(s.blocks) == 0 || s.blocks[len(s.blocks)-1].number != s.index.tailBlock {
		return nil
	}
	tail, err := s.reader.read(s.blocks[len(s.blocks)-1])
	if err != nil && !errors.As(err, new(*Damage)) {
		return err
	}
	var checksum uint64
	if len(tail) >= checksumSize {
		checksum = binary.LittleEndian.Uint64(tail[len(tail)-checksumSize:])
	}
	s.tailMatches = err == nil && checksum == s.index.tailChecksum
	s.Indexed = s.tailMatches && len(s.missingBlocks()) == 0
	return nil
}

// refuseOldFormat looks for the N.idx files in which versions before 2.10 keep their deletions.
func (s *scanner) refuseOldFormat() error {
	for _, b := range s.blocks {
		path := filepath.Join(s.dir, fmt.Sprintf("%d.idx", b.number))
		if _, err := os.Stat(path); err == nil {
			return fmt.Errorf("%s was written by a nats-server before 2.10: start and stop a later one first", path)
		}
	}
	return nil
}

// missingBlocks returns the numbers of the blocks that the index lists with messages, and that do not exist.
func (s *scanner) missingBlocks() []uint64 {
	listed := maps.Clone(s.index.blocks)
	for _, b := range s.blocks {
		delete(listed, b.number)
	}
	maps.DeleteFunc(listed, func(_ uint64, b indexedBlock) bool { return b.messages == 0 })
	return slices.Sorted(maps.Keys(listed))
}

// collectTombstones needs a pass of its own, because a tombstone may be in any block after its message.
func (s *scanner) collectTombstones(ctx context.Context) error {
	for _, b := range s.blocks {
		block, err := s.reader.read(b)
		if err != nil && !errors.As(err, new(*Damage)) {
			return err
		}
		walkBlock(block, s.blockChecksum(b), func(r *Record, _ int) bool {
			if r.Kind == Tombstone {
				s.deleted.add(r.Seq)
			}
			return true
		})
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// checkBlock adds a block's records to the state, and reports its damage.
func (s *scanner) checkBlock(b blockFile) error {
	var found []*Damage
	block, err := s.reader.read(b)
	if d := (*Damage)(nil); errors.As(err, &d) {
		found = append(found, d)
	} else if err != nil {
		return err
	}
	before, overlaps := s.State, s.live.overlaps
	s.live.begin(s.Stream, b)
	bad := walkBlock(block, s.blockChecksum(b), func(r *Record, offset int) bool {
		s.add(r)
		if s.live.overlaps == overlaps+1 && r.Seq == s.live.seen && len(found) == 0 {
			found = append(found, damaged(b.path, offset, "message %d is out of order", r.Seq))
		}
		return true
	})
	for _, part := range bad {
		switch {
		case err != nil && part.to == len(block): // reported above
		case s.torn(b, part, len(block)):
			s.warn("%s, offset %d: ignoring %d bytes of a write that nats-server did not finish",
				b.path, part.from, part.to-part.from)
		default:
			size := part.to - part.from
			found = append(found, damaged(b.path, part.from, "%v; %d bytes are unreadable", part.cause, size))
		}
	}
	if s.Indexed {
		found = s.checkCount(b, len(block), s.State.Messages-before.Messages, s.State.Bytes-before.Bytes, found)
	}
	s.Damage = append(s.Damage, found...)
	return nil
}

func (s *scanner) add(r *Record) {
	if r.Seq > s.State.Last || r.Seq == s.State.Last && r.Time != 0 {
		s.State.Last, s.State.LastTime = r.Seq, r.Time
	}
	if r.Kind == Message && len(s.settings.Sources) > 0 {
		s.noteSource(r)
	}
	if !s.live.accepts(r) {
		return
	}
	if s.State.Messages++; s.State.Messages == 1 {
		s.State.First = r.Seq
	}
	s.State.Bytes += uint64(r.Size)
	if s.openBatch = ""; s.settings.AllowAtomic && !header.Has(r.Header, "Nats-Batch-Commit") {
		s.openBatch = string(header.Get(r.Header, "Nats-Batch-Id"))
	}
}

// torn reports whether a bad part is an incomplete record at the very end of the stream.
func (s *scanner) torn(b blockFile, part badRange, blockSize int) bool {
	if part.to != blockSize || errors.Is(part.cause, errChecksum) || s.tailMatches {
		return false
	}
	follows := func(other blockFile) bool { return other.number > b.number && other.size > 0 }
	return !slices.ContainsFunc(s.blocks, follows)
}

// checkCount compares a block's live messages with a current index, and returns the damage that loses some of them.
func (s *scanner) checkCount(b blockFile, size int, messages, bytes uint64, found []*Damage) []*Damage {
	listed := s.index.blocks[b.number]
	if messages >= listed.messages || bytes == listed.bytes {
		for _, d := range found {
			s.warn("%v; only deleted messages are affected", d)
		}
		return nil
	}
	if len(found) == 0 {
		return []*Damage{damaged(b.path, size, "the block has %d of the %d messages that %s lists",
			messages, listed.messages, indexFile)}
	}
	return found
}

// compareWithIndex takes the last sequence from the index, which remembers it even if it is stale, and reports the
// messages that the index lists and that cannot have been removed since.
func (s *scanner) compareWithIndex() {
	x := s.index
	if x == nil {
		return
	}
	if tail := x.blocks[x.tailBlock]; !s.Indexed && tail.messages > 0 && tail.last > s.State.Last {
		var size int64
		if i := slices.IndexFunc(s.blocks, func(b blockFile) bool { return b.number == x.tailBlock }); i >= 0 {
			size = s.blocks[i].size
		}
		s.Damage = append(s.Damage, &Damage{File: s.blockPath(x.tailBlock), Offset: size, Reason: fmt.Sprintf(
			"the messages end with sequence %d, but %s lists them up to %d", s.State.Last, indexFile, tail.last)})
	}
	if s.tailMatches && !s.settings.hasLimits() {
		for _, number := range s.missingBlocks() {
			if b := x.blocks[number]; b.messages > 1 { // deleting a block's last message leaves no tombstone
				s.Damage = append(s.Damage, damaged(s.blockPath(number), 0,
					"the file is missing; it held sequences %d to %d", b.first, b.last))
			}
		}
	}
	if s.Indexed { // a replica that was truncated may have tombstones beyond its end
		s.State.Last = s.live.accepted
	}
	if x.lastSeq > s.State.Last || x.lastSeq == s.State.Last && x.lastTime != 0 {
		s.State.Last, s.State.LastTime = x.lastSeq, x.lastTime
	}
}

func (s *scanner) blockPath(number uint64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%d.blk", number))
}

// checkBatch reports an atomic batch that nats-server was copying from its staging folder into the stream.
func (s *scanner) checkBatch() error {
	if s.openBatch == "" {
		return nil
	}
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	name := sha256.Sum256([]byte(s.openBatch))
	for i, b := range name {
		name[i] = digits[int(b)%len(digits)]
	}
	staged := filepath.Join(s.Dir, batchesDir, string(name[:8]))
	entries, err := readDir(staged)
	if len(entries) > 0 {
		s.Damage = append(s.Damage, damaged(staged, 0,
			"the atomic batch %q is only partly in the stream; nats-server completes it when it starts", s.openBatch))
	}
	return err
}
