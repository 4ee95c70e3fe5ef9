package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/sdk/storage"
)

// spill is a private temporary file for the data that a view must preserve. It does not outlive the process. Records
// and documents are stored with their checksums, and verified when the Store reads them.
type spill struct {
	mu   sync.Mutex // guards the fields below during writes
	file *os.File
	end  int64
	buf  []byte

	// stateDir is set if the file is beside the server's data, because there is no temporary directory.
	stateDir string
}

// A spill file in the state directory leaves a fifth of that disk free, but at most this many bytes.
const maxSpillReserve = 1 << 30

// errSpill means that the spill file cannot be decoded.
var errSpill = errors.New("the temporary file of a snapshot is damaged")

// extent is a byte range of the spill file.
type extent struct {
	offset int64
	size   int
}

// newSpill creates the file in the temporary directory, or else in stateDir, which may be empty.
func newSpill(stateDir string) (*spill, error) {
	const pattern = "trellis-snapshot-*"
	s := new(spill)
	var err error
	s.file, err = os.CreateTemp("", pattern)
	if err != nil && stateDir != "" {
		s.stateDir = stateDir
		s.file, err = os.CreateTemp(stateDir, pattern)
	}
	if err != nil {
		return nil, err
	}
	_ = os.Remove(s.file.Name()) // fails where open files cannot be removed; close then removes it
	return s, nil
}

// checkRoom fails if more records in the file would take the space that the stores need.
func (s *spill) checkRoom() error {
	if s.stateDir == "" {
		return nil
	}
	if capacity, free := diskspace.Of(s.stateDir); free < min(capacity/5, maxSpillReserve) {
		return fmt.Errorf("%s has no room for the messages that are removed during the backup: "+
			"give the server a writable TMPDIR", s.stateDir)
	}
	return nil
}

func (s *spill) close() {
	// Errors do not matter, because the contents are no longer needed.
	_ = s.file.Close()
	_ = os.Remove(s.file.Name())
}

// write appends the buffer to the file.
func (s *spill) write() (extent, error) {
	at := extent{s.end, len(s.buf)}
	if _, err := s.file.WriteAt(s.buf, s.end); err != nil {
		return extent{}, err
	}
	s.end += int64(len(s.buf))
	return at, nil
}

// number and bytes append to the buffer.
func (s *spill) number(n uint64) { s.buf = binary.LittleEndian.AppendUint64(s.buf, n) }

func (s *spill) bytes(b []byte) {
	s.buf = binary.LittleEndian.AppendUint32(s.buf, uint32(len(b)))
	s.buf = append(s.buf, b...)
}

func (s *spill) writeRecords(list []storage.Record) (extent, error) {
	if err := s.checkRoom(); err != nil {
		return extent{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buf = s.buf[:0]
	for i := range list {
		r := &list[i]
		s.number(r.Seq)
		s.number(uint64(r.Time))
		s.number(uint64(r.Sum))
		s.bytes(r.Subject)
		s.bytes(r.Header)
		s.bytes(r.Payload)
	}
	return s.write()
}

func (s *spill) writeDocuments(list []storage.Document) (extent, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buf = s.buf[:0]
	for i := range list {
		d := &list[i]
		s.number(d.Revision)
		s.number(uint64(d.Sum))
		s.bytes(d.Key)
		s.bytes(d.Value)
	}
	return s.write()
}

// spillReader decodes an extent. After an error, its methods return zero values.
type spillReader struct {
	rest []byte
	err  error
}

func (s *spill) reader(p extent) *spillReader {
	b := make([]byte, p.size)
	if _, err := s.file.ReadAt(b, p.offset); err != nil {
		return &spillReader{err: fmt.Errorf("reading a snapshot: %w", err)}
	}
	return &spillReader{rest: b}
}

func (s *spillReader) take(n int) []byte {
	if s.err == nil && n > len(s.rest) {
		s.err = errSpill
	}
	if s.err != nil {
		return nil
	}
	b := s.rest[:n:n]
	s.rest = s.rest[n:]
	return b
}

func (s *spillReader) number() uint64 {
	if b := s.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (s *spillReader) bytes() []byte {
	if b := s.take(4); b != nil {
		return s.take(int(binary.LittleEndian.Uint32(b)))
	}
	return nil
}

// read fills a page with the records of an extent that are in range r.
func (s *spill) read(p extent, r storage.Range, q *storage.Query, f *storage.Frame) error {
	size := 0
	for from := s.reader(p); len(from.rest) > 0 || from.err != nil; {
		record := storage.Record{Seq: from.number(), Time: int64(from.number()), Sum: uint32(from.number()),
			Subject: from.bytes(), Header: from.bytes(), Payload: from.bytes()}
		if from.err != nil {
			return from.err
		}
		if !r.Contains(record.Seq) {
			continue
		}
		size += record.Size()
		if n := len(f.Records); n > 0 && (n == q.MaxRecords || q.MaxBytes > 0 && size > q.MaxBytes) {
			f.More = true
			f.Next = record.Seq
			return nil
		}
		f.Add(&record, q.Fields)
	}
	return nil
}

func (s *spill) readDocuments(p extent) ([]storage.Document, error) {
	var all []storage.Document
	from := s.reader(p)
	for len(from.rest) > 0 {
		d := storage.Document{
			Revision: from.number(), Sum: uint32(from.number()), Key: from.bytes(), Value: from.bytes(),
		}
		all = append(all, d)
	}
	return all, from.err
}
