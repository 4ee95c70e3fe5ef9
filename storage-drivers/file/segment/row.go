package segment

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
)

// Row is records on their way into the file of a segment without waiting in memory for being written behind. They are part of the
// segment once it adopts them. A row begins and ends with a page, and nothing else may be added to the segment before it is closed.
type Row struct {
	segment *Segment
	head    []byte // the header of the file, if it has none yet
	offset  int64
	parts   [][]byte // records as the file has them
	size    int      // of all of them
}

// Row begins a row at the end of the segment. Nothing may wait there, and the file must be known.
func (s *Segment) Row() *Row {
	r := &Row{segment: s, offset: int64(s.end)}
	if !s.headed {
		r.head = s.page()
		s.headed = true
	}
	return r
}

// Add makes room for records that lie one behind the other, as a frame has them. They are salted where they are, and read until Write has returned.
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

// Close ends the row with its page.
func (r *Row) Close() {
	s := r.segment
	if pad := -s.end % Page; pad > 0 {
		s.push(int(pad))
		s.written = s.end
	}
}

// Write writes the row, which is urgent if it is synced next. Nothing of the segment is touched. The file is in use then, even after an error, unless it is nil.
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
		err = writePages(file, r.offset, r.parts, urgent)
	}
	files.Wrote(file, 0) // whoever placed it sees to it
	if err != nil {
		return file, fmt.Errorf("writing %s: %w", files.Place(file.ID), err)
	}
	return file, nil
}

// Adopt makes records that a row has brought part of the segment, the first at an offset. It reports false if there is no such room.
func (s *Segment) Adopt(offset uint32, records *frame.Records) bool {
	entry, ok := s.entryAt(offset)
	if !ok || int(entry)+records.Count > len(s.starts) {
		return false
	}
	for seq, n := range records.Rows() {
		s.follow(seq, entry, uint32(n))
		entry += uint32(n)
	}
	s.count += records.Count
	s.bytes += uint64(records.Bytes() - records.Count*frame.HeaderSize)
	return true
}

// entryAt finds the entry that begins at an offset. Most often it is the one behind the last record.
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
