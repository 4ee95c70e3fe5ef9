package segment

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// Needed returns the most bytes that the live records take in a file of their own, without header and padding.
func (s *Segment) Needed() int64 {
	live := int64(s.live())
	return live + 2*int64(s.count) + live>>13 + blockHead // an index entry has two bytes below 16 KiB
}

// Waste returns how many bytes shorter a file of the given length would be if it held only the live records.
func (s *Segment) Waste(length int64) int64 {
	needed := s.Needed()
	if s.Packed() {
		plain := int64(s.end - Page)
		return int64(float64(length-Page) * float64(max(plain-needed, 0)) / float64(max(plain, 1)))
	}
	return max(length-Page-(needed+Page-1)/Page*Page, 0)
}

// Uncut reports whether the file extends beyond the segment's last page, with data of an earlier generation.
func (s *Segment) Uncut(files *Files) bool { return !s.Packed() && files.Size(s.File) > s.pagesEnd() }

func (s *Segment) pagesEnd() int64 { return (int64(s.end) + Page - 1) / Page * Page }

// Cut truncates the file of a sealed, written segment after its last page. A reused file may be longer.
func (s *Segment) Cut(files *Files) error {
	if !s.Uncut(files) {
		return nil
	}
	file, err := files.Use(s.File, disk.Existing)
	if err != nil {
		return fmt.Errorf("segment: %w", err)
	}
	err = file.Truncate(s.pagesEnd())
	files.Wrote(file, 0)
	if err = errors.Join(err, files.Done(file)); err != nil {
		return fmt.Errorf("truncating %s: %w", files.Place(s.File), err)
	}
	return nil
}

// Sparse reports whether a sealed segment has more waste than live records.
func (s *Segment) Sparse() bool {
	live := s.live()
	waste := uint64(s.end-Page) - live
	return s.Sealed && !s.Lost && waste > live && waste > Page
}

// Small reports whether the live records of a sealed segment take less than a quarter of its capacity.
func (s *Segment) Small() bool { return s.Sealed && s.live() < uint64(s.Capacity)/4 }

// live returns the encoded size of the live records.
func (s *Segment) live() uint64 { return s.bytes + uint64(s.count)*frame.HeaderSize }
