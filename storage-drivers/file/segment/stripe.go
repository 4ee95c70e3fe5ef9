package segment

import (
	"sync"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const (
	// stripeSize is how many bytes are gathered for one write. Such writes end at multiples of it, so that the kernel
	// can keep each in contiguous memory, which a disk takes faster than many small pages.
	stripeSize = 512 << 10
	// uncopiedSize is the size from which a separate write costs less than copying the data into a stripe.
	uncopiedSize = 32 << 10
)

var stripes = sync.Pool{New: func() any { return new([stripeSize]byte) }}

// stripe gathers the data of the next write.
type stripe struct {
	file   disk.File
	urgent bool
	offset int64 // file offset of buf, at a page boundary
	buf    []byte
	err    error
}

// writePages writes parts contiguously from a page boundary, and pads them to one. It writes only whole pages, so that
// a page that is not cached need not be read first. If urgent, the writeback of each stripe overlaps with writing the
// next. Otherwise CPU time matters most, and large parts are not copied.
func writePages(file disk.File, offset int64, parts [][]byte, urgent bool) error {
	memory := stripes.Get().(*[stripeSize]byte)
	defer stripes.Put(memory)
	s := stripe{file: file, urgent: urgent, offset: offset, buf: memory[:0]}
	for _, part := range parts {
		if !urgent && len(part) >= uncopiedSize {
			part = s.writeUncopied(part)
		}
		s.add(part)
	}
	s.add(zeros[:s.padding()])
	s.flush()
	return s.err
}

// padding returns how many bytes would complete the last page.
func (s *stripe) padding() int { return -len(s.buf) & (Page - 1) }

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

// writeUncopied writes the whole pages of b without copying them, and returns the rest.
func (s *stripe) writeUncopied(b []byte) []byte {
	from := s.padding()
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
