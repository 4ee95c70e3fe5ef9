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

// pieceSize is how many bytes are compressed together at most. So much is unpacked to read one record, and lost with one wrong bit.
const pieceSize = 32 << 10

// packing is how the entries of a segment lie in its file. Behind the header come pieces, each a block of S2, and then a table
// of their lengths, twice. Offsets in a segment are those that it would have without compression. Nothing changes once others see it.
type packing struct {
	bounds []bound // where each piece begins, and the last one ends
	table  Block   // the first copy
}

// bound is an offset in the segment and in the file.
type bound struct{ plain, packed uint32 }

// add notes a piece by its lengths.
func (p *packing) add(plain, packed uint32) {
	p.bounds = append(p.bounds, bound{p.end().plain + plain, p.end().packed + packed})
}

func (p *packing) end() bound { return p.bounds[len(p.bounds)-1] }

func newPacking() *packing { return &packing{bounds: []bound{{Page, Page}}} }

// NewPacked makes an empty segment that is compressed. It is written by Pack alone, and must be sealed and written before it is read.
func NewPacked(head Head, capacity uint32) *Segment {
	s := New(head, capacity)
	s.packing = newPacking()
	return s
}

// Packed tells whether the segment is compressed.
func (s *Segment) Packed() bool { return s.packing != nil }

// Pieces is where the entries of a compressed segment lie in its file.
func (s *Segment) Pieces() (from, to uint32) {
	if !s.Packed() {
		return Page, s.end
	}
	return Page, s.packing.table.Offset
}

// Pack compresses and writes what waits. If the segment is sealed, the file is complete then.
func (s *Segment) Pack(files *Files) error {
	w, p := s.Begin(), s.packing
	out, offset := w.head, int64(p.end().packed)-int64(len(w.head))
	room := make([]byte, s2.MaxEncodedLen(pieceSize))
	for _, c := range w.chunks {
		for piece := range slices.Chunk(c.bytes, pieceSize) {
			packed := s2.Encode(room, piece)
			out = append(out, packed...)
			p.add(uint32(len(piece)), uint32(len(packed)))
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
		err = file.Truncate(offset + int64(len(out))) // it may have been another segment's
	}
	files.Wrote(file, len(out))
	if err = errors.Join(err, files.Done(file)); err != nil {
		return fmt.Errorf("writing %s: %w", files.Place(s.File), err)
	}
	return nil
}

func (p *packing) appendTables(b []byte, salt uint32) []byte {
	var table []byte
	for i, end := range p.bounds[1:] {
		table = binary.AppendUvarint(table, uint64(end.plain-p.bounds[i].plain))
		table = binary.AppendUvarint(table, uint64(end.packed-p.bounds[i].packed))
	}
	p.table = Block{Offset: p.end().packed, Length: uint32(len(table)), Sum: crc32.Checksum(table, castagnoli) ^ salt}
	return append(append(b, table...), table...)
}

// loadPacking reads the table of a compressed segment. With an [ErrDamaged] one copy is wrong, or both: then the segment is lost.
func (s *Segment) loadPacking(file *File) error {
	at := s.packing.table
	both := make([]byte, 2*int(at.Length))
	if _, err := readAt(file, both, int64(at.Offset)); err != nil {
		return err
	}
	var wrong error
	s.Lost = true
	for _, table := range [...][]byte{both[:at.Length], both[at.Length:]} {
		if crc32.Checksum(table, castagnoli)^s.Salt() != at.Sum {
			wrong = fmt.Errorf("%w: checksum of its compression table", ErrDamaged)
		} else if s.Lost {
			s.Lost = !s.packing.parse(table) || s.packing.end() != bound{s.end, at.Offset}
		}
	}
	if s.Lost {
		return fmt.Errorf("%w: its compression table is lost", ErrDamaged)
	}
	return wrong
}

func (p *packing) parse(table []byte) bool {
	for len(table) > 0 {
		var lengths [2]uint64
		var ok bool
		table, ok = uvarints(table, lengths[:])
		if !ok || lengths[0] > pieceSize || lengths[1] > 2*pieceSize {
			return false
		}
		p.add(uint32(lengths[0]), uint32(lengths[1]))
	}
	return true
}

// Content reads the entries of the segment from its file. It may be used while the segment changes.
func (s *Segment) Content(file *File) io.ReaderAt {
	if s.packing == nil {
		return file
	}
	return unpacker{s.packing, file}
}

// unpacker reads a compressed segment. The header and pieces that are damaged are zeros, so that the checksums of entries tell.
type unpacker struct {
	*packing
	file *File
}

// unpacking is memory for one piece.
type unpacking struct {
	packed [2 * pieceSize]byte
	plain  [pieceSize]byte
}

var unpackings = sync.Pool{New: func() any { return new(unpacking) }}

// ReadAt implements io.ReaderAt.
func (u unpacker) ReadAt(b []byte, off int64) (int, error) {
	memory := unpackings.Get().(*unpacking)
	defer unpackings.Put(memory)
	n := int(min(max(Page-off, 0), int64(len(b))))
	clear(b[:n])
	for n < len(b) {
		at := off + int64(n)
		next := sort.Search(len(u.bounds), func(i int) bool { return int64(u.bounds[i].plain) > at })
		if next == len(u.bounds) {
			return n, io.EOF
		}
		plain, err := u.piece(u.bounds[next-1], u.bounds[next], memory)
		if err != nil {
			return n, err
		}
		n += copy(b[n:], plain[at-int64(u.bounds[next-1].plain):])
	}
	return n, nil
}

func (u unpacker) piece(from, to bound, memory *unpacking) ([]byte, error) {
	packed, plain := memory.packed[:to.packed-from.packed], memory.plain[:to.plain-from.plain]
	n, err := readAt(u.file, packed, int64(from.packed))
	if err != nil {
		return nil, err
	}
	if size, err := s2.DecodedLen(packed[:n]); err != nil || size != len(plain) {
		clear(plain)
	} else if _, err := s2.Decode(plain, packed[:n]); err != nil {
		clear(plain)
	}
	return plain, nil
}
