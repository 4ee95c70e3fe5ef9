package segment

import (
	"sync"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const (
	// stripeSize is how much is gathered for one write. Such writes end at multiples of it, so that the system can keep each in one piece of
	// memory, which a disk takes faster than many small ones.
	stripeSize = 512 << 10
	// straightSize is from how many bytes a write of their own costs less than gathering them.
	straightSize = 32 << 10
)

var stripes = sync.Pool{New: func() any { return new([stripeSize]byte) }}

// stripe gathers what is written next.
type stripe struct {
	file   disk.File
	urgent bool
	offset int64 // of buf, the beginning of a page
	buf    []byte
	err    error
}

// writePages writes parts one behind the other from the beginning of a page on, and zeros up to the end of one. Only whole pages are written, so that one that is
// not in the page cache need not be read first. Of what is urgent the disk takes each stripe while the next one is written; for the rest it
// is the processor's time that counts, and large parts are not copied.
func writePages(file disk.File, offset int64, parts [][]byte, urgent bool) error {
	memory := stripes.Get().(*[stripeSize]byte)
	defer stripes.Put(memory)
	s := stripe{file: file, urgent: urgent, offset: offset, buf: memory[:0]}
	for _, part := range parts {
		if !urgent && len(part) >= straightSize {
			part = s.straight(part)
		}
		s.add(part)
	}
	s.add(zeros[:s.lacking()])
	s.flush()
	return s.err
}

// lacking is how many bytes would complete the last page.
func (s *stripe) lacking() int { return -len(s.buf) & (Page - 1) }

func (s *stripe) add(b []byte) {
	for len(b) > 0 {
		room := stripeSize - int(s.offset%stripeSize) - len(s.buf)
		n := min(len(b), room)
		s.buf = append(s.buf, b[:n]...)
		b = b[n:]
		if n < room {
			return
		}
		s.flush()
		if s.urgent {
			s.file.Hasten(s.offset-stripeSize, stripeSize)
		}
	}
}

// straight writes the whole pages of b from where they are, and returns what is behind them.
func (s *stripe) straight(b []byte) []byte {
	from := s.lacking()
	to := from + (len(b)-from)/Page*Page
	s.add(b[:from])
	s.flush()
	s.write(b[from:to])
	return b[to:]
}

func (s *stripe) flush() {
	s.write(s.buf)
	s.buf = s.buf[:0]
}

// write writes at the offset, unless a write has failed.
func (s *stripe) write(b []byte) {
	if s.err == nil && len(b) > 0 {
		_, s.err = s.file.WriteAt(b, s.offset)
	}
	s.offset += int64(len(b))
}
