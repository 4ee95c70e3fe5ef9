package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"sort"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// A sealed segment with many entries does not keep their offsets in memory. Its first use verifies the index blocks and
// divides them into pieces, which are then read one at a time and cached.

// Paging says how the offsets of sealed segments are cached. With the zero value they all stay in memory.
type Paging struct {
	Cache   *pagecache.Cache
	Entries uint32 // per piece
}

// piecesToSeal is the length of an index, in pieces, from which a segment that is restored takes no more records.
// Appending to it would require reading all of that index.
const piecesToSeal = 16

// pagedOffsets replaces Segment.starts. Apart from pinning, it is safe for concurrent use.
type pagedOffsets struct {
	files  *Files
	pieces atomic.Pointer[[]piece] // by entry; nil until the first use
	pinned []*piece                // see Segment.Pin
}

// piece is a part of an index block.
type piece struct {
	entry, count uint32 // the entries that it lists
	start        uint32 // offset of the first
	lengths      Block  // where their lengths are in the file
	cached       pagecache.Slot[[]uint32]
	pinned       *[]uint32 // see Segment.Pin
}

// entries returns a lower bound of the number of entries that the index of a segment has.
func (s *Segment) entries() uint32 {
	if len(s.runs) == 0 {
		return 0
	}
	last := s.runs[len(s.runs)-1]
	return last.entry + last.n
}

// SealIfLarge seals a restored segment whose index is too large to be read when the store is opened.
func (s *Segment) SealIfLarge(files *Files) {
	s.Sealed = s.Sealed || files.Paging.Entries > 0 && s.entries() >= piecesToSeal*files.Paging.Entries
}

// PageOut frees the offsets of a segment, if it is sealed, completely written and large enough for that to pay.
func (s *Segment) PageOut(files *Files) {
	if s.Sealed && !s.Lost && !s.rebuilt && s.paged == nil && s.Tail() == 0 && s.indexed == len(s.starts) &&
		files.Paging.Entries > 0 && s.entries() > files.Paging.Entries/4 {
		s.paged = &pagedOffsets{files: files}
		s.starts, s.indexed = nil, 0
	}
}

// Evict drops the segment's offsets from the cache.
func (s *Segment) Evict() {
	if s.paged == nil {
		return
	}
	pieces := s.paged.list()
	for i := range pieces {
		pieces[i].cached.Drop(s.paged.files.Paging.Cache)
	}
}

func (p *pagedOffsets) list() []piece {
	if pieces := p.pieces.Load(); pieces != nil {
		return *pieces
	}
	return nil
}

// find returns the piece that lists an entry, or nil.
func (p *pagedOffsets) find(entry uint32) *piece {
	pieces := p.list()
	i := int(entry / p.files.Paging.Entries) // right if one block lists all entries
	if i >= len(pieces) || entry-pieces[i].entry >= pieces[i].count {
		i = sort.Search(len(pieces), func(i int) bool { return pieces[i].entry+pieces[i].count > entry })
	}
	if i == len(pieces) || entry < pieces[i].entry {
		return nil
	}
	return &pieces[i]
}

// span returns the byte range of an entry if it is cached, or else zeros.
func (p *pagedOffsets) span(entry uint32) (from, to uint32) {
	piece := p.find(entry)
	if piece == nil {
		return 0, 0
	}
	starts := piece.pinned
	if starts == nil {
		starts = piece.cached.Get()
	}
	if starts == nil {
		return 0, 0
	}
	return (*starts)[entry-piece.entry], (*starts)[entry-piece.entry+1]
}

// Unknown reports whether the record's offsets must be read before the record; see Segment.Offsets.
func (p Place) Unknown() bool { return p.To == 0 && !p.Segment.Lost }

// Offsets is a read of the piece of an index that lists some record.
type Offsets struct {
	segment *Segment
	paged   *pagedOffsets
	entry   uint32   // of the record
	first   uint32   // entry of the piece
	starts  []uint32 // of its entries, and the end of the last
}

// Offsets prepares the read for a record whose place is unknown.
func (s *Segment) Offsets(seq uint64) *Offsets {
	entry, _ := s.find(seq)
	return &Offsets{segment: s, paged: s.paged, entry: entry}
}

// Segment returns the segment whose offsets are read.
func (o *Offsets) Segment() *Segment { return o.segment }

// Resolve fills in an unknown place if the piece that was read lists it.
func (o *Offsets) Resolve(p *Place) bool {
	if p.Segment != o.segment {
		return false
	}
	entry, _ := o.segment.find(p.Seq)
	i := entry - o.first
	if entry < o.first || int(i)+1 >= len(o.starts) {
		return false
	}
	p.From, p.To = o.starts[i], o.starts[i+1]
	return true
}

// Read reads the piece from the segment's file, and with keep also caches it. It may run while the segment changes.
// After an [ErrDamaged], call [Segment.Recover].
func (o *Offsets) Read(file *File, keep bool) error {
	content := o.segment.Content(file)
	if o.paged.pieces.Load() == nil {
		blocks, err := o.segment.chain(file, make(map[uint32]uint32))
		if err != nil {
			return err
		}
		pieces, err := divide(blocks, o.paged.files.Paging.Entries, o.segment.end)
		if err != nil {
			return err
		}
		o.paged.pieces.CompareAndSwap(nil, &pieces)
	}
	piece := o.paged.find(o.entry)
	if piece == nil {
		return fmt.Errorf("%w: its index lacks entry %d", ErrDamaged, o.entry)
	}
	starts, err := piece.read(content)
	if err != nil {
		return err
	}
	if i := o.entry - piece.entry; starts[i+1]-starts[i] < frame.HeaderSize {
		return fmt.Errorf("%w: its index lists a record of %d bytes", ErrDamaged, starts[i+1]-starts[i])
	}
	o.first, o.starts = piece.entry, starts
	if keep {
		piece.cached.Put(o.paged.files.Paging.Cache, &starts, 4*cap(starts)+pieceOverhead)
	}
	return nil
}

// pieceOverhead is the memory that a cached piece takes besides its offsets, in bytes.
const pieceOverhead = 150

// divide splits the index blocks of a segment that ends at end into pieces of up to size entries.
func divide(blocks [][]byte, size, end uint32) ([]piece, error) {
	var pieces []piece
	wrong := fmt.Errorf("%w: its index blocks contradict each other", ErrDamaged)
	next := uint64(0) // entry
	for _, block := range blocks {
		entry := uint64(binary.LittleEndian.Uint32(block[atEntry:]))
		start := uint64(binary.LittleEndian.Uint32(block[atStart:]))
		left := binary.LittleEndian.Uint32(block[atCount:])
		if entry < next || start < Page || uint64(left) > uint64(len(block)) {
			return nil, wrong
		}
		first, at := len(pieces), blockHead
		for left > 0 {
			count := min(left, size)
			bytes, total := sumLengths(block[at:], count)
			if bytes == 0 {
				return nil, wrong
			}
			lengths := Block{uint32(at), uint32(bytes), crc32.Checksum(block[at:at+bytes], castagnoli)}
			pieces = append(pieces, piece{entry: uint32(entry), count: count, start: uint32(start), lengths: lengths})
			entry += uint64(count)
			start += total
			at += bytes
			left -= count
		}
		if start+uint64(len(block)) > uint64(end) {
			return nil, wrong
		}
		for i := first; i < len(pieces); i++ {
			pieces[i].lengths.Offset += uint32(start) // a block follows the entries that it lists
		}
		next = entry
	}
	return pieces, nil
}

// sumLengths adds up the first count varints of b. It returns their size in b, or 0 if they are malformed.
func sumLengths(b []byte, count uint32) (bytes int, total uint64) {
	for range count {
		length, n := binary.Uvarint(b[bytes:])
		if n <= 0 || length > 1<<32-1 {
			return 0, 0
		}
		bytes += n
		total += length
	}
	return bytes, total
}

// read returns the offsets of the piece's entries, and the end of the last.
func (p *piece) read(content io.ReaderAt) ([]uint32, error) {
	b := make([]byte, p.lengths.Length)
	if _, err := readAt(content, b, int64(p.lengths.Offset)); err != nil {
		return nil, err
	}
	if crc32.Checksum(b, castagnoli) != p.lengths.Sum {
		return nil, fmt.Errorf("%w: checksum of its index at %d", ErrDamaged, p.lengths.Offset)
	}
	starts := make([]uint32, 1, p.count+1)
	starts[0] = p.start
	for i := range p.count {
		length, n := binary.Uvarint(b)
		starts = append(starts, starts[i]+uint32(length))
		b = b[max(n, 0):]
	}
	return starts, nil
}

// Recover handles an [ErrDamaged] of Offsets.Read like Load: it rebuilds the index from the records and keeps it in
// memory, or sets Lost. Fault reports the outcome.
func (s *Segment) Recover(cause error) {
	if s.paged == nil {
		return
	}
	s.fault = s.recoverIndex(s.paged.files, cause)
	if errors.Is(s.fault, ErrDamaged) {
		s.Evict()
		s.paged = nil
		s.rebuilt = true
	}
}

func (s *Segment) recoverIndex(files *Files, cause error) error {
	file, err := files.Use(s.File, disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return s.markMissing(errGone)
	}
	if err != nil {
		return err
	}
	defer files.Done(file)
	known := make(map[uint32]uint32)
	_, err = s.chain(file, known) // for the blocks that it gets to
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	return s.rebuild(file, known, cause)
}

// Fault returns, once, why the offsets could not be read during a change. After an [ErrDamaged], the index was rebuilt
// or Lost is set. After any other error, Bytes is inexact and records may not have been passed to be erased.
func (s *Segment) Fault() error {
	fault := s.fault
	s.fault = nil
	return fault
}

// Locate is Find, but reads the offsets if they are unknown. It counts as a change; see Fault.
func (s *Segment) Locate(seq uint64) (Place, bool) {
	entry, ok := s.find(seq)
	if !ok {
		return Place{}, false
	}
	return s.locate(seq, entry), true
}

// locate is place, but reads the offsets if they are unknown. If that fails, they stay so.
func (s *Segment) locate(seq uint64, entry uint32) Place {
	p := s.place(seq, entry)
	if !p.Unknown() || s.fault != nil {
		return p
	}
	o := s.readOffsets(entry)
	if o == nil {
		return s.place(seq, entry)
	}
	p.From = o.starts[entry-o.first]
	p.To = o.starts[entry-o.first+1]
	return p
}

// readOffsets reads the piece that lists an entry. It returns nil if that fails; see Fault.
func (s *Segment) readOffsets(entry uint32) *Offsets {
	o := &Offsets{segment: s, paged: s.paged, entry: entry}
	file, err := o.paged.files.Use(s.File, disk.ReadOnly)
	if err == nil {
		err = o.Read(file, true)
		_ = o.paged.files.Done(file) // the next Sync of all files repeats a sync error
	}
	switch {
	case err == nil:
		return o
	case errors.Is(err, ErrDamaged), errors.Is(err, fs.ErrNotExist):
		s.Recover(err)
	default:
		s.fault = err
	}
	return nil
}
