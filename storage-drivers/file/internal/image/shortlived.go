package image

import (
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// A log is short-lived if it is small and is truncated from the front, like a Raft log or a drained work queue. Most of
// its records are removed before a checkpoint needs them in a segment file, so the image avoids writing them there.
//
//   - Records that the journal holds stay buffered, and are dropped from memory when they are removed. A checkpoint or
//     a lack of memory still writes those that are live.
//   - If syncs are rare, large appends go out of line to small files. Most of these are reused before any sync.
//   - Otherwise, out-of-line records leave the file cache once they are synced, unless the log is being read.

const (
	// shortLivedPart is the ratio of the segment size to the size of the largest short-lived log.
	shortLivedPart = 4
	// minDropPart and minSealPart are the ratios of the segment size to the least removed bytes for which a buffer is
	// shifted, and for which a file is given up.
	minDropPart = 4096
	minSealPart = 256
	// smallSegment is the size in bytes from which a short-lived log puts its out-of-line records into another file.
	smallSegment = 2 << 20
)

// shortLivedBytes returns the most bytes that a short-lived log has, and the most that it buffers.
func (im *Image) shortLivedBytes() uint64 { return uint64(im.settings.SegmentSize / shortLivedPart) }

func (im *Image) shortLived(l *log) bool { return l.rolling && l.size <= im.shortLivedBytes() }

var dropUnread = fastpath.Enabled("drop-unread")

// removedUnread reports whether a short-lived log has been replaced twice since it was last read from a file.
func (im *Image) removedUnread(l *log) bool {
	return dropUnread && im.shortLived(l) && l.unread.Load() > 2*l.size
}

// staysBuffered reports whether a segment is not written although it has flushSize bytes.
func (im *Image) staysBuffered(l *log, s *segment.Segment) bool {
	return s.Unwritten() && im.shortLived(l) && uint64(s.Tail()) <= im.shortLivedBytes()
}

// outgrown reports whether the next out-of-line records of a log should begin a new segment, although s has space.
func (im *Image) outgrown(l *log, s *segment.Segment) bool {
	return im.settings.RareSyncs && im.shortLived(l) && s.End() >= min(smallSegment, im.settings.SegmentSize/2)
}

// takeFile assigns the file for out-of-line records of a log.
func (im *Image) takeFile(l *log) uint64 {
	if !im.settings.RareSyncs {
		return im.files.Take()
	}
	if !im.shortLived(l) {
		return im.files.TakeLinked()
	}
	return im.files.TakeShortLived()
}

// dropRemoved is called when a log has been truncated from the front. It frees the buffer of the removed records in
// the open segment of a short-lived log. If that segment has a file and is mostly removed, it seals the segment, so
// that the next one can stay in memory. That is no gain for a log whose records go out of line.
func (im *Image) dropRemoved(l *log) {
	s := l.open()
	if s == nil || l.reserved || l.outOfLine || !im.shortLived(l) {
		return
	}
	dead := s.DeadPrefix()
	rest := s.End() - segment.Page - dead
	switch {
	case !s.Unwritten():
		if dead >= im.settings.SegmentSize/minSealPart && dead/4 >= rest && im.buffered < maxBuffered/4 {
			im.seal(l, s, s.Tail())
		}
	case dead < max(im.settings.SegmentSize/minDropPart, rest/4):
	case s.Count() == 0:
		s.Sealed = true
		im.sweep(l)
	default:
		s.DropDeadPrefix()
		im.buffered -= int64(dead)
	}
}
