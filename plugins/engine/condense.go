package engine

import "github.com/trellismq/trellis/sdk/storage"

const (
	leastIndexLog = 1 << 20 // bytes of the log of the index below which it is left as it is
	mostIndexLog  = 4       // bytes of it for each byte that still counts, above which it is written anew
)

// condenseLocked has a step write what the log of the index still has to say in place of all that it said, if that has become much.
func (s *Stream) condenseLocked(st *step) {
	s.logged += len(st.index)
	if s.stopped != nil || s.logged < leastIndexLog || s.logged < mostIndexLog*s.condensed {
		return
	}
	s.pictureLocked(st)
	st.others = append(st.others, storage.Op{Kind: storage.TruncateBefore, Log: s.id.log(indexLog), Seq: s.deltas + 1})
}

// pictureLocked has a step tell the log of the index all that still counts.
func (s *Stream) pictureLocked(st *step) {
	st.index, st.cuts = st.index[:0], st.cuts[:0]
	s.ids.forget(s.state.LastTime - int64(s.settings.Duplicates))
	s.ids.each(func(e *idEntry, at int64) {
		st.noteID(e.hash, e.seq, at)
		st.cut()
	})
	s.deadlines.due.Scan(func(d deadline) bool {
		if _, ok := s.index.get(d.seq); ok {
			st.noteDeadline(d)
			st.cut()
		}
		return true
	})
	s.deadlines.never.Scan(func(seq uint64) bool {
		st.noteDeadline(deadline{seq: seq})
		st.cut()
		return true
	})
	s.noteBookmarks(st, s.bookmarks.names())
	st.noteLast(s.state.Last, s.state.LastTime, s.lastID)
	s.noted = s.state.Last
	s.logged, s.condensed = len(st.index), len(st.index)
}

// mostIndexRecord is how long a record of the log of the index becomes when it is written anew.
const mostIndexRecord = 1 << 20

// cut ends the record for the log of the index if it has become long.
func (st *step) cut() {
	if len(st.index)-st.lastCut() >= mostIndexRecord {
		st.cuts = append(st.cuts, len(st.index))
	}
}

func (st *step) lastCut() int {
	if last := len(st.cuts) - 1; last >= 0 {
		return st.cuts[last]
	}
	return 0
}
