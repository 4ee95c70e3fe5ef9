package segment

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// The layout of an index block. The lengths of the entries follow, as varints.
const (
	blockMagic   = 0x58444954 // "TIDX"
	atMagic      = 0          // u32
	atSum        = 4          // u32, CRC-32C of the rest, mixed with the salt
	atLength     = 8          // u32, of the block
	atPrevOffset = 12         // u32, of the previous block
	atPrevLength = 16         // u32
	atPrevSum    = 20         // u32
	atEntry      = 24         // u32, the first entry that the block lists
	atStart      = 28         // u32, offset of that entry
	atCount      = 32         // u32
	blockHead    = 36
)

// Mark appends an index block for the entries that have none yet, and padding, so that later entries share no page with
// them. It does nothing if all entries are indexed.
func (s *Segment) Mark() {
	if s.indexed == len(s.starts) {
		return
	}
	s.appendBlock(s.indexed, s.block)
	if pad := -s.end % Page; pad > 0 {
		clear(s.tail.extend(s.end, int(pad), s.growsFast))
		s.push(int(pad))
	}
	s.indexed = len(s.starts)
}

// Seal ends the segment with an index block that lists all entries.
func (s *Segment) Seal() {
	s.appendBlock(0, Block{})
	s.indexed = len(s.starts)
	s.Sealed = true
}

func (s *Segment) appendBlock(first int, previous Block) {
	room := s.tail.extend(s.end, blockHead+(len(s.starts)-first)*binary.MaxVarintLen32, s.growsFast)
	block := room[:blockHead]
	binary.LittleEndian.PutUint32(block[atMagic:], blockMagic)
	binary.LittleEndian.PutUint32(block[atPrevOffset:], previous.Offset)
	binary.LittleEndian.PutUint32(block[atPrevLength:], previous.Length)
	binary.LittleEndian.PutUint32(block[atPrevSum:], previous.Sum)
	binary.LittleEndian.PutUint32(block[atEntry:], uint32(first))
	start := s.end
	if first < len(s.starts) {
		start = s.starts[first]
	}
	binary.LittleEndian.PutUint32(block[atStart:], start)
	binary.LittleEndian.PutUint32(block[atCount:], uint32(len(s.starts)-first))
	for entry := first; entry < len(s.starts); entry++ {
		from, to := s.span(uint32(entry))
		block = binary.AppendUvarint(block, uint64(to-from))
	}
	s.tail.shorten(len(room) - len(block))
	binary.LittleEndian.PutUint32(block[atLength:], uint32(len(block)))
	sum := crc32.Checksum(block[atLength:], castagnoli) ^ s.Salt()
	binary.LittleEndian.PutUint32(block[atSum:], sum)
	s.block = Block{Offset: s.end, Length: uint32(len(block)), Sum: sum}
	s.push(len(block))
}

// Tail returns how many bytes are buffered or being written.
func (s *Segment) Tail() int { return s.writing.size() + s.tail.size() }

// Discard drops the buffer of a segment that has no readers left, and returns its size.
func (s *Segment) Discard() int {
	n := s.tail.size()
	s.tail.free()
	s.tail = nil
	return n
}

// Erase zeroes a buffered record. It reports false if the record is being written or is in the file.
func (s *Segment) Erase(p Place) bool {
	if !s.tail.has(p) {
		return false
	}
	frame.Erase(s.tail.at(p))
	return true
}

// Writing reports whether a write is in progress or has failed.
func (s *Segment) Writing() bool { return s.writing != nil }

// Memory returns the bytes of a record if they are in memory. They are valid until the segment is changed.
func (s *Segment) Memory(p Place) ([]byte, bool) {
	switch {
	case s.tail.has(p):
		return s.tail.at(p), true
	case s.writing.has(p):
		return s.writing.at(p), true
	}
	return nil, false
}

// Write is a write of buffered entries to a segment's file.
type Write struct {
	segment *Segment
	head    []byte
	chunks  chunks
	file    uint64
}

// Begin moves the buffer into a write. The file must be assigned. Only one write may be in progress.
func (s *Segment) Begin() Write {
	w := Write{segment: s, chunks: s.tail, file: s.File}
	if !s.hasHeader {
		w.head = s.page()
	}
	s.growsFast = s.tail.size() >= chunkSize/2
	s.writing = s.tail
	s.tail = nil
	return w
}

// Run performs the write. It does not access the segment.
func (w *Write) Run(files *Files) error {
	mode := disk.Existing
	if w.head != nil {
		mode = disk.Create
	}
	file, err := files.Use(w.file, mode)
	if err != nil {
		return fmt.Errorf("segment: %w", err)
	}
	if w.head != nil {
		_, err = file.WriteAt(w.head, 0)
	}
	for i := 0; i < len(w.chunks) && err == nil; i++ {
		err = w.chunks[i].write(file)
	}
	files.Wrote(file, w.chunks.size())
	if done := files.Done(file); err == nil {
		err = done
	}
	if err == nil && files.evictionWouldSync() {
		err = files.Sync()
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", files.Place(w.file), err)
	}
	return nil
}

// write writes whole pages, so that a page that is not cached need not be read first. The next write overwrites the
// padding.
func (c *chunk) write(file *File) error {
	pad := -(c.from + uint32(len(c.bytes))) % Page
	_, err := file.WriteAt(append(c.bytes, zeros[:pad]...), int64(c.from))
	return err
}

// End completes a write.
func (w *Write) End() {
	s := w.segment
	s.written += uint32(s.writing.size())
	s.hasHeader = true
	s.writing.free()
	s.writing = nil
}

// Body returns the byte range of a record without its header.
func Body(p Place) (from, to uint32) { return p.From + frame.HeaderSize, p.To }
