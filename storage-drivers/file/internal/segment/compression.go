package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// blockSize is the most bytes that are compressed together. Reading one record decompresses a whole block, and one
// wrong bit loses it.
const blockSize = 32 << 10

// compression is the layout of a compressed segment's file: the header, S2 blocks, and two copies of a table of their
// lengths. Offsets in a segment are those before compression. The layout is immutable once readers can see it.
type compression struct {
	bounds []bound // where each block begins, and where the last one ends
	table  Block   // the first copy of the table
}

// bound is an offset before and after compression.
type bound struct{ plain, compressed uint32 }

// add appends a block, given its lengths.
func (p *compression) add(plain, compressed uint32) {
	p.bounds = append(p.bounds, bound{p.end().plain + plain, p.end().compressed + compressed})
}

func (p *compression) end() bound { return p.bounds[len(p.bounds)-1] }

func newCompression() *compression { return &compression{bounds: []bound{{Page, Page}}} }

// NewPacked returns an empty compressed segment. Only Pack writes it, and it must be sealed and written before it is
// read.
func NewPacked(head Head, capacity uint32) *Segment {
	s := New(head, capacity)
	s.compression = newCompression()
	return s
}

// Packed reports whether the segment is compressed.
func (s *Segment) Packed() bool { return s.compression != nil }

// Pieces returns the byte range of the file that holds the entries, compressed or not.
func (s *Segment) Pieces() (from, to uint32) {
	if !s.Packed() {
		return Page, s.end
	}
	return Page, s.compression.table.Offset
}

// Pack compresses and writes the buffer. If the segment is sealed, that completes the file.
func (s *Segment) Pack(files *Files) error {
	w, p := s.Begin(), s.compression
	out, offset := w.head, int64(p.end().compressed)-int64(len(w.head))
	room := make([]byte, s2.MaxEncodedLen(blockSize))
	for _, c := range w.chunks {
		for block := range slices.Chunk(c.bytes, blockSize) {
			//lint:ignore SA1019 the stored format requires S2
			compressed := s2.Encode(room, block)
			out = append(out, compressed...)
			p.add(uint32(len(block)), uint32(len(compressed)))
		}
	}
	if s.Sealed {
		out = p.appendTables(out, s.Salt())
	}
	w.End()
	file, err := files.Use(s.File, disk.Create)
	if err != nil {
		return fmt.Errorf("segment: %w", err)
	}
	if _, err = file.WriteAt(out, offset); err == nil && s.Sealed {
		err = file.Truncate(offset + int64(len(out))) // a reused file may be longer
	}
	files.Wrote(file, len(out))
	if err = errors.Join(err, files.Done(file)); err != nil {
		return fmt.Errorf("writing %s: %w", files.Place(s.File), err)
	}
	return nil
}

func (p *compression) appendTables(b []byte, salt uint32) []byte {
	var table []byte
	for i, end := range p.bounds[1:] {
		table = binary.AppendUvarint(table, uint64(end.plain-p.bounds[i].plain))
		table = binary.AppendUvarint(table, uint64(end.compressed-p.bounds[i].compressed))
	}
	sum := crc32.Checksum(table, castagnoli) ^ salt
	p.table = Block{Offset: p.end().compressed, Length: uint32(len(table)), Sum: sum}
	return append(append(b, table...), table...)
}

// loadCompression reads the block table. An [ErrDamaged] means that one copy is invalid, or both; in that case the
// segment is lost.
func (s *Segment) loadCompression(file *File) error {
	at := s.compression.table
	both := make([]byte, 2*int(at.Length))
	n, err := readAt(file, both, int64(at.Offset))
	if err != nil {
		return err
	}
	if n < int(at.Length) {
		return s.markMissing(errCutOff)
	}
	var wrong error
	s.Lost = true
	for _, table := range [...][]byte{both[:at.Length], both[at.Length:]} {
		if crc32.Checksum(table, castagnoli)^s.Salt() != at.Sum {
			wrong = fmt.Errorf("%w: checksum of its compression table", ErrDamaged)
		} else if s.Lost {
			s.Lost = !s.compression.parse(table) || s.compression.end() != bound{s.end, at.Offset}
		}
	}
	if s.Lost {
		return fmt.Errorf("%w: its compression table is lost", ErrDamaged)
	}
	return wrong
}

func (p *compression) parse(table []byte) bool {
	for len(table) > 0 {
		var lengths [2]uint64
		var ok bool
		table, ok = uvarints(table, lengths[:])
		if !ok || lengths[0] > blockSize || lengths[1] > 2*blockSize {
			return false
		}
		p.add(uint32(lengths[0]), uint32(lengths[1]))
	}
	return true
}

// Content returns a reader for the segment's entries in its file. It may be used while the segment changes.
func (s *Segment) Content(file *File) io.ReaderAt {
	if s.compression == nil {
		return file
	}
	return decompressor{s.compression, file}
}

// decompressor reads a compressed segment. It returns zeros for the header and for damaged blocks, so the checksums of
// the entries detect the damage.
type decompressor struct {
	*compression
	file *File
}

// blockBuffers is the memory for decompressing one block.
type blockBuffers struct {
	compressed [2 * blockSize]byte
	plain      [blockSize]byte
}

var blockBufferPool = sync.Pool{New: func() any { return new(blockBuffers) }}

// ReadAt implements io.ReaderAt.
func (u decompressor) ReadAt(b []byte, off int64) (int, error) {
	memory := blockBufferPool.Get().(*blockBuffers)
	defer blockBufferPool.Put(memory)
	n := int(min(max(Page-off, 0), int64(len(b))))
	clear(b[:n])
	for n < len(b) {
		at := off + int64(n)
		next := sort.Search(len(u.bounds), func(i int) bool { return int64(u.bounds[i].plain) > at })
		if next == len(u.bounds) {
			return n, io.EOF
		}
		plain, err := u.block(u.bounds[next-1], u.bounds[next], memory)
		if err != nil {
			return n, err
		}
		n += copy(b[n:], plain[at-int64(u.bounds[next-1].plain):])
	}
	return n, nil
}

func (u decompressor) block(from, to bound, memory *blockBuffers) ([]byte, error) {
	compressed, plain := memory.compressed[:to.compressed-from.compressed], memory.plain[:to.plain-from.plain]
	n, err := readAt(u.file, compressed, int64(from.compressed))
	if err != nil {
		return nil, err
	}
	if n < len(compressed) {
		return nil, io.EOF
	}
	if size, err := s2.DecodedLen(compressed[:n]); err != nil || size != len(plain) {
		clear(plain)
	} else if _, err := s2.Decode(plain, compressed[:n]); err != nil {
		clear(plain)
	}
	return plain, nil
}
