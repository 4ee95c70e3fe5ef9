package segment

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// Row is an extent of out-of-line records: they are written straight to a segment's file, without being buffered. They
// become part of the segment when it adopts them. An extent begins and ends at a page boundary, and nothing else may be
// added to the segment before it is closed.
type Row struct {
	// Uncached says that the records are unlikely to be read, so their pages are freed once they are synced.
	Uncached bool

	segment *Segment
	head    []byte // the header of the file, if it has none yet
	offset  int64
	parts   [][]byte // the records in their segment encoding
	size    int      // total bytes of parts
}

// Row begins an extent at the end of the segment. The buffer must be empty, and the file must be assigned.
func (s *Segment) Row() *Row {
	r := &Row{segment: s, offset: int64(s.end)}
	if !s.hasHeader {
		r.head = s.page()
		s.hasHeader = true
	}
	return r
}

// Add allocates space for contiguous records in their frame encoding. It salts them in place, and refers to them until
// Write has returned.
func (r *Row) Add(records []byte) (offset uint32) {
	s := r.segment
	offset = s.end
	r.parts = append(r.parts, records)
	r.size += len(records)
	for len(records) > 0 {
		size, _ := frame.RecordSize(records)
		frame.Salt(records, s.Salt())
		s.push(size)
		records = records[size:]
	}
	s.written = s.end
	return offset
}

// Close pads the extent to a page boundary.
func (r *Row) Close() {
	s := r.segment
	if pad := -s.end % Page; pad > 0 {
		s.push(int(pad))
		s.written = s.end
	}
}

// Write writes the extent; urgent means that it is synced next. It does not modify the segment. A returned file is in
// use, even after an error.
func (r *Row) Write(files *Files, urgent bool) (*File, error) {
	mode := disk.Existing
	if r.head != nil {
		mode = disk.Create
	}
	file, err := files.Use(r.segment.File, mode)
	if err != nil {
		return nil, fmt.Errorf("segment: %w", err)
	}
	if r.head != nil {
		_, err = file.WriteAt(r.head, 0)
	}
	if err == nil {
		r.allocate(file, urgent)
		err = writePages(file.File, r.offset, r.parts, urgent)
	}
	files.Wrote(file, 0) // the caller syncs the file, so SyncBehind need not
	if err != nil {
		return file, fmt.Errorf("writing %s: %w", files.Place(file.ID), err)
	}
	return file, nil
}

// paddedSize returns the bytes that the extent takes in its file.
func (r *Row) paddedSize() int64 { return int64((r.size + Page - 1) / Page * Page) }

// allocatingFile is a file that takes a large write with less CPU time if its blocks are allocated first.
type allocatingFile interface {
	Allocate(off, n int64)
}

// allocate counts the growth of the file by the extent. It also allocates the new blocks, unless a sync is about to.
func (r *Row) allocate(file *File, urgent bool) {
	end := r.offset + r.paddedSize()
	growth := file.extendTo(end)
	if allocating, ok := file.File.(allocatingFile); ok && growth > 0 && !urgent {
		allocating.Allocate(r.offset, r.paddedSize())
	}
}

// cachingFile is a file whose content stays in memory after a sync.
type cachingFile interface {
	DropCache(off, n int64)
}

// dropCache frees the pages of a synced extent. The kernel gives them to the next write, which costs less than pages
// that have not been used for long.
func (r *Row) dropCache(file *File) {
	if cached, ok := file.File.(cachingFile); ok {
		cached.DropCache(r.offset, r.paddedSize())
	}
}

// Adopt adds the records that an extent has written at an offset to the segment. It reports false if no such space was
// allocated.
func (s *Segment) Adopt(offset uint32, records *frame.Records) bool {
	entry, ok := s.entryAt(offset)
	if !ok || int(entry)+records.Count > len(s.starts) {
		return false
	}
	for seq, n := range records.Rows() {
		s.addRun(seq, entry, uint32(n))
		entry += uint32(n)
	}
	s.count += records.Count
	s.bytes += uint64(records.Bytes() - records.Count*frame.HeaderSize)
	return true
}

// entryAt finds the entry that begins at an offset. Usually it is the one after the last record.
func (s *Segment) entryAt(offset uint32) (entry uint32, ok bool) {
	if n := len(s.runs); n > 0 {
		entry = s.runs[n-1].entry + s.runs[n-1].n
		if int(entry) < len(s.starts) && s.starts[entry] == offset {
			return entry, true
		}
	}
	at, ok := slices.BinarySearch(s.starts, offset)
	return uint32(at), ok
}
