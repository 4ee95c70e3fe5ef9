package segment

import (
	"sync"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const (
	// stripeSize is how many bytes are gathered for one urgent write. Such writes end at multiples of it, so that the
	// kernel can keep each in contiguous memory, which a disk takes faster than many small pages.
	stripeSize = 512 << 10
	// narrowStripe is the same for other writes. The kernel serves this size from pages that were freed lately. Larger
	// pieces may be memory that a virtual machine has returned to its host, and getting that back costs far more.
	narrowStripe = 32 << 10
)

var stripes = sync.Pool{New: func() any { return new([stripeSize]byte) }}

// vectorFile is a file that writes several slices in one call.
type vectorFile interface {
	WritePartsAt(parts [][]byte, off int64) error
}

// stripe gathers the data of the next write.
type stripe struct {
	file   disk.File
	urgent bool
	width  int64 // stripeSize or narrowStripe
	offset int64 // file offset of parts, at a page boundary
	parts  [][]byte
	size   int // bytes in parts
	err    error
}

// writePages writes parts contiguously from a page boundary, and pads them to one. It writes only whole pages, so that
// a page that is not cached need not be read first. If urgent, the writeback of each stripe overlaps with writing the
// next.
func writePages(file disk.File, offset int64, parts [][]byte, urgent bool) error {
	s := stripe{file: file, urgent: urgent, width: narrowStripe, offset: offset}
	if urgent {
		s.width = stripeSize
	}
	for _, part := range parts {
		s.add(part)
	}
	s.add(zeros[:-s.size&(Page-1)])
	s.flush()
	return s.err
}

func (s *stripe) add(b []byte) {
	for len(b) > 0 {
		room := int(s.width-s.offset%s.width) - s.size
		n := min(len(b), room)
		s.parts = append(s.parts, b[:n])
		s.size += n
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

// flush writes the parts, unless a write has failed.
func (s *stripe) flush() {
	if s.err == nil && s.size > 0 {
		s.err = s.write()
	}
	s.offset += int64(s.size)
	s.parts = s.parts[:0]
	s.size = 0
}

func (s *stripe) write() error {
	if file, ok := s.file.(vectorFile); ok {
		return file.WritePartsAt(s.parts, s.offset)
	}
	memory := stripes.Get().(*[stripeSize]byte)
	defer stripes.Put(memory)
	joined := memory[:0]
	for _, part := range s.parts {
		joined = append(joined, part...)
	}
	_, err := s.file.WriteAt(joined, s.offset)
	return err
}
