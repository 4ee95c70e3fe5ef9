package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// spill is a temporary file with what a view has to keep. It is nobody's but this process's, and gone with it.
// Whatever is read out of it is verified by the sums that are kept with it.
type spill struct {
	mu   sync.Mutex // guards what follows while it is written
	file *os.File
	end  int64
	buf  []byte
}

// errSpill: what is read back is not what was written.
var errSpill = errors.New("the temporary file of a snapshot is damaged")

// place is where something lies in the file.
type place struct {
	at   int64
	size int
}

func newSpill() (*spill, error) {
	file, err := os.CreateTemp("", "trellis-snapshot-*")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(file.Name()) // where open files can be; otherwise close does it
	return &spill{file: file}, nil
}

func (s *spill) close() {
	// Nothing in it is wanted any more.
	_ = s.file.Close()
	_ = os.Remove(s.file.Name())
}

// write appends the buffer.
func (s *spill) write() (place, error) {
	at := place{s.end, len(s.buf)}
	if _, err := s.file.WriteAt(s.buf, s.end); err != nil {
		return place{}, err
	}
	s.end += int64(len(s.buf))
	return at, nil
}

// number and bytes add to the buffer.
func (s *spill) number(n uint64) { s.buf = binary.LittleEndian.AppendUint64(s.buf, n) }

func (s *spill) bytes(b []byte) {
	s.buf = binary.LittleEndian.AppendUint32(s.buf, uint32(len(b)))
	s.buf = append(s.buf, b...)
}

func (s *spill) records(list []storage.Record) (place, error) {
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

func (s *spill) documents(list []storage.Document) (place, error) {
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

// spilled is what is left to read of a place.
type spilled struct {
	rest []byte
	err  error
}

func (s *spill) at(p place) *spilled {
	b := make([]byte, p.size)
	if _, err := s.file.ReadAt(b, p.at); err != nil {
		return &spilled{err: fmt.Errorf("reading a snapshot: %w", err)}
	}
	return &spilled{rest: b}
}

func (s *spilled) take(n int) []byte {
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

func (s *spilled) number() uint64 {
	if b := s.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (s *spilled) bytes() []byte {
	if b := s.take(4); b != nil {
		return s.take(int(binary.LittleEndian.Uint32(b)))
	}
	return nil
}

// read fills a page with the records of a range that lie in a place.
func (s *spill) read(p place, r storage.Range, q *storage.Query, f *storage.Frame) error {
	size := 0
	for from := s.at(p); len(from.rest) > 0 || from.err != nil; {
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

func (s *spill) readDocuments(p place) ([]storage.Document, error) {
	var all []storage.Document
	from := s.at(p)
	for len(from.rest) > 0 {
		d := storage.Document{Revision: from.number(), Sum: uint32(from.number()), Key: from.bytes(), Value: from.bytes()}
		all = append(all, d)
	}
	return all, from.err
}
