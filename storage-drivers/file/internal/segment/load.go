package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// AppendState appends the segment's entry in a checkpoint, which [Restore] reads. The index blocks in the file hold the
// rest; entries that no index block covers yet are not included.
func (s *Segment) AppendState(b []byte) []byte {
	flags := byte(0)
	if s.Sealed {
		flags |= stateSealed
	}
	if s.Lost {
		flags |= stateLost
	}
	if s.Packed() {
		flags |= stateCompressed
	}
	if s.Tainted {
		flags |= stateTainted
	}
	b = append(b, flags)
	b = binary.LittleEndian.AppendUint64(b, s.Life)
	for _, n := range []uint64{
		s.File, uint64(s.end), uint64(s.block.Offset), uint64(s.block.Length), uint64(s.block.Sum),
		s.bytes, uint64(s.count), uint64(len(s.runs)),
	} {
		b = binary.AppendUvarint(b, n)
	}
	entry, seq := uint32(0), uint64(0)
	for _, r := range s.runs {
		b = binary.AppendUvarint(b, uint64(r.entry-entry))
		b = binary.AppendUvarint(b, r.seq-seq)
		b = binary.AppendUvarint(b, uint64(r.n))
		entry = r.entry + r.n
		seq = r.seq + uint64(r.n)
	}
	b = binary.AppendUvarint(b, uint64(len(s.dead)))
	for _, word := range s.dead {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	if p := s.compression; p != nil {
		for _, n := range []uint32{p.table.Offset, p.table.Length, p.table.Sum} {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	return b
}

const (
	stateSealed = 1 << iota
	stateLost
	stateCompressed
	stateTainted
)

// errState means that a segment's entry in a checkpoint is inconsistent.
var errState = errors.New("malformed state of a segment")

// Restore reads what AppendState wrote, and returns the remaining bytes. It fills in the head's File and Life.
func Restore(head Head, capacity uint32, b []byte) (*Segment, []byte, error) {
	if len(b) < 9 {
		return nil, nil, errState
	}
	s := &Segment{Head: head, Capacity: capacity, hasHeader: true}
	s.Sealed = b[0]&stateSealed != 0
	s.Lost = b[0]&stateLost != 0
	s.Tainted = b[0]&stateTainted != 0
	if b[0]&stateCompressed != 0 {
		s.compression = newCompression()
	}
	s.Life = binary.LittleEndian.Uint64(b[1:])
	var fields [8]uint64
	b, ok := uvarints(b[9:], fields[:])
	if !ok || fields[1] < Page || fields[1] > 1<<32-1 || fields[7] > uint64(len(b)) {
		return nil, nil, errState
	}
	s.File = fields[0]
	s.end = uint32(fields[1])
	s.written = uint32(fields[1])
	s.block = Block{uint32(fields[2]), uint32(fields[3]), uint32(fields[4])}
	s.bytes = fields[5]
	s.count = int(fields[6])
	entry := uint64(0)
	seq := uint64(0)
	records := uint64(0)
	s.runs = make([]run, 0, fields[7])
	for range fields[7] {
		var r [3]uint64
		b, ok = uvarints(b, r[:])
		if !ok || r[2] == 0 || r[2] > 1<<32-1 || r[0] > 1<<32-1 {
			return nil, nil, errState
		}
		entry += r[0]
		seq += r[1]
		if entry+r[2] > 1<<32-1 || seq+r[2] < seq {
			return nil, nil, errState
		}
		s.runs = append(s.runs, run{seq: seq, entry: uint32(entry), n: uint32(r[2])})
		entry += r[2]
		seq += r[2]
		records += r[2]
	}
	var words [1]uint64
	b, ok = uvarints(b, words[:])
	if !ok || words[0] > uint64(len(b)/8) {
		return nil, nil, errState
	}
	s.dead = make([]uint64, words[0])
	for i := range s.dead {
		s.dead[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	if fields[6] > records || fields[6] > 0 && len(s.runs) == 0 {
		return nil, nil, errState
	}
	b, ok = s.restoreCompression(b[8*len(s.dead):])
	if !ok {
		return nil, nil, errState
	}
	return s, b, nil
}

// restoreCompression reads the location of the block table, if the segment is compressed.
func (s *Segment) restoreCompression(b []byte) ([]byte, bool) {
	if !s.Packed() {
		return b, true
	}
	var table [3]uint64
	b, ok := uvarints(b, table[:])
	s.compression.table = Block{uint32(table[0]), uint32(table[1]), uint32(table[2])}
	return b, ok && s.Sealed && table[0] >= Page && table[1] <= uint64(s.end)/64
}

func uvarints(b []byte, fields []uint64) ([]byte, bool) {
	for i := range fields {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, false
		}
		fields[i] = v
		b = b[n:]
	}
	return b, true
}

// Load checks the file of a restored segment, and reads its index unless that is paged. After an [ErrDamaged], either
// the index was rebuilt from the records, or Lost is set. Any other error comes from the disk.
func (s *Segment) Load(files *Files) error {
	file, err := files.Use(s.File, disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return s.markMissing(errGone)
	}
	if err != nil {
		return err
	}
	known := make(map[uint32]uint32)
	err = s.load(file, known)
	if errors.Is(err, ErrDamaged) && !s.Lost {
		err = s.rebuild(file, known, err)
	}
	return errors.Join(err, files.Done(file))
}

// Life reads the generation of a file, or returns 0 if its header is damaged.
func (f *File) Life() (uint64, error) {
	head, err := f.head()
	if errors.Is(err, ErrDamaged) {
		return 0, nil
	}
	return head.Life, err
}

func (f *File) head() (Head, error) {
	var page [headSize]byte
	n, err := readAt(f, page[:], 0)
	if err != nil {
		return Head{}, err
	}
	return parseHead(page[:n])
}

// load reads the index. It records the offset and length of each index block in known.
func (s *Segment) load(file *File, known map[uint32]uint32) error {
	head, headErr := file.head()
	if headErr == nil {
		if err := head.mismatch(&s.Head); err != nil {
			return s.markMissing(err)
		}
	} else if !errors.Is(headErr, ErrDamaged) {
		return headErr
	}
	if s.Packed() {
		err := s.loadCompression(file)
		if err != nil && (s.Lost || !errors.Is(err, ErrDamaged)) {
			return err
		}
		headErr = cmp.Or(headErr, err)
	}
	if _, end := s.Pieces(); headErr == nil && file.files.Size(s.File) >= int64(end) {
		s.PageOut(file.files)
	}
	if s.paged != nil {
		return nil
	}
	blocks, err := s.chain(file, known)
	if err != nil && !errors.Is(err, ErrDamaged) {
		return err
	}
	if err := cmp.Or(headErr, err); err != nil {
		return err
	}
	return s.index(blocks)
}

// chain reads the index blocks, and returns them in file order.
func (s *Segment) chain(file *File, known map[uint32]uint32) ([][]byte, error) {
	var blocks [][]byte
	below := uint64(s.end)
	for at := s.block; at.Length > 0; {
		if uint64(at.Offset)+uint64(at.Length) > below || at.Length < blockHead || at.Offset < Page {
			return nil, fmt.Errorf("%w: an index block at %d", ErrDamaged, at.Offset)
		}
		known[at.Offset] = at.Length
		block := make([]byte, at.Length)
		n, err := readAt(s.Content(file), block, int64(at.Offset))
		if err != nil {
			return nil, err
		}
		if n < len(block) || binary.LittleEndian.Uint32(block[atMagic:]) != blockMagic ||
			binary.LittleEndian.Uint32(block[atLength:]) != at.Length ||
			binary.LittleEndian.Uint32(block[atSum:]) != at.Sum ||
			crc32.Checksum(block[atLength:], castagnoli)^s.Salt() != at.Sum {
			return nil, fmt.Errorf("%w: checksum of the index block at %d", ErrDamaged, at.Offset)
		}
		blocks = append(blocks, block)
		below = uint64(at.Offset)
		at = Block{
			Offset: binary.LittleEndian.Uint32(block[atPrevOffset:]),
			Length: binary.LittleEndian.Uint32(block[atPrevLength:]),
			Sum:    binary.LittleEndian.Uint32(block[atPrevSum:]),
		}
	}
	slices.Reverse(blocks)
	return blocks, nil
}

// index builds the entry offsets from index blocks: the entries that each lists, the block itself, and its padding.
func (s *Segment) index(blocks [][]byte) error {
	wrong := fmt.Errorf("%w: its index blocks contradict each other", ErrDamaged)
	end := uint64(Page)
	s.starts = s.starts[:0]
	for _, block := range blocks {
		start := uint64(binary.LittleEndian.Uint32(block[atStart:]))
		count := binary.LittleEndian.Uint32(block[atCount:])
		if start > end {
			s.starts = append(s.starts, uint32(end))
		}
		if start < end || binary.LittleEndian.Uint32(block[atEntry:]) != uint32(len(s.starts)) ||
			uint64(count) > uint64(len(block)) {
			return wrong
		}
		s.starts = slices.Grow(s.starts, int(count)+2)
		end = start
		rest := block[blockHead:]
		for range count {
			length, n := binary.Uvarint(rest)
			if n <= 0 || length > 1<<32-1 {
				return wrong
			}
			s.starts = append(s.starts, uint32(end))
			end += length
			rest = rest[n:]
		}
		if end+uint64(len(block)) > uint64(s.end) {
			return wrong
		}
		s.starts = append(s.starts, uint32(end))
		end += uint64(len(block))
	}
	if end < uint64(s.end) {
		s.starts = append(s.starts, uint32(end))
	}
	return s.validateRuns()
}

// validateRuns checks that the runs refer to existing entries.
func (s *Segment) validateRuns() error {
	s.indexed = len(s.starts)
	if n := len(s.runs); n > 0 && uint64(s.runs[n-1].entry)+uint64(s.runs[n-1].n) > uint64(len(s.starts)) {
		return fmt.Errorf("%w: its index has only %d entries", ErrDamaged, len(s.starts))
	}
	for _, r := range s.runs {
		for entry := r.entry; entry < r.entry+r.n; entry++ {
			if from, to := s.span(entry); to-from < frame.HeaderSize || to < from {
				return fmt.Errorf("%w: its index lists a record of %d bytes", ErrDamaged, to-from)
			}
		}
	}
	return nil
}

// rebuild builds the index from the records in the file, and returns cause with the outcome. If the records are damaged
// too, the segment is lost. An error of the disk is returned alone, and changes nothing.
func (s *Segment) rebuild(file *File, known map[uint32]uint32, cause error) error {
	size, err := file.Size()
	if err != nil {
		return err
	}
	if _, end := s.Pieces(); size < int64(end) {
		return s.markMissing(errCutOff)
	}
	content := make([]byte, s.end)
	n, err := readAt(s.Content(file), content, 0)
	if err != nil {
		return err
	}
	return fmt.Errorf("%w; %s", cause, s.indexRecords(content[:n], known))
}

// indexRecords is rebuild once the file is read. It describes the outcome.
func (s *Segment) indexRecords(content []byte, known map[uint32]uint32) string {
	if len(content) < int(s.end) {
		s.Lost = true
		return "its records cannot be read either"
	}
	s.starts = s.starts[:0]
	runs := s.runs
	for at := uint32(Page); at < s.end; {
		entry := uint32(len(s.starts))
		for len(runs) > 0 && runs[0].entry+runs[0].n <= entry {
			runs = runs[1:]
		}
		length := known[at]
		if length == 0 {
			length = s.measure(content[at:], at)
		}
		if len(runs) > 0 && runs[0].entry <= entry {
			var r storage.Record
			seq := runs[0].seq + uint64(entry-runs[0].entry)
			if length == 0 || !frame.Parse(content[at:at+length], seq, s.Salt(), &r) && !s.isDead(entry) {
				length = 0
			}
		}
		if length == 0 {
			s.Lost = true
			return fmt.Sprintf("its records cannot be parsed from offset %d", at)
		}
		s.starts = append(s.starts, at)
		at += length
	}
	if err := s.validateRuns(); err != nil {
		s.Lost = true
		return "its records do not match the checkpoint"
	}
	return "index rebuilt from the records"
}

// measure returns the length of the entry that begins at an offset, or 0 if there is none.
func (s *Segment) measure(b []byte, at uint32) uint32 {
	if len(b) >= blockHead && binary.LittleEndian.Uint32(b[atMagic:]) == blockMagic {
		length := binary.LittleEndian.Uint32(b[atLength:])
		if uint64(length) <= uint64(len(b)) && length >= blockHead &&
			crc32.Checksum(b[atLength:length], castagnoli)^s.Salt() == binary.LittleEndian.Uint32(b[atSum:]) {
			return length
		}
	}
	if pad := -at % Page; pad > 0 && uint64(pad) <= uint64(len(b)) && allZero(b[:pad]) {
		return pad
	}
	if length, ok := frame.RecordSize(b); ok {
		return uint32(length)
	}
	return 0
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// readAt is ReadAt without io.EOF.
func readAt(f io.ReaderAt, b []byte, off int64) (int, error) {
	n, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}
