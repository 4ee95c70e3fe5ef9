package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/sdk/storage"
)

// drainedAfter is how long an empty stream must have had no new message before its mark says that it is drained. The
// next message then has the marks saved at once, which a busy queue must not cause each time.
const drainedAfter = 2 * time.Second

// sampleMarks implements highwater.Tracker.Sample. It does not lock a stream that is at its mark.
func (e *Engine) sampleMarks() {
	e.mu.Lock()
	all := slices.Collect(maps.Values(e.streams))
	for _, r := range e.replicas {
		all = append(all, r.stream)
	}
	e.mu.Unlock()
	for _, s := range all {
		state, mark := s.State(), s.mark()
		mayHaveDrained := state.Messages == 0 && state.Last > 0 && !mark.Drained
		if state.Last == mark.Last && !mayHaveDrained {
			continue
		}
		s.mu.Lock()
		s.raiseMarkLocked()
		s.skipToMarkLocked() // another server may have sent a higher one
		s.mu.Unlock()
	}
}

// probeStreams implements highwater.Tracker.Probe.
func (e *Engine) probeStreams(store string) {
	e.mu.Lock()
	all := slices.Collect(maps.Values(e.streams))
	e.mu.Unlock()
	for _, s := range all {
		if s.Settings().Store == store {
			s.recovery.probe()
		}
	}
}

// mark returns the stream's high-water mark, which is zero if it has none.
func (s *Stream) mark() highwater.Mark {
	if s.engine.marks == nil {
		return highwater.Mark{}
	}
	return s.engine.marks.Get(s.id)
}

// raiseMarkLocked records the committed state. A volatile store is expected to lose it.
func (s *Stream) raiseMarkLocked() {
	marks, state := s.engine.marks, s.State()
	if !s.store.persistent || s.stopped == ErrDeleted {
		marks.Forget(s.id)
		return
	}
	if s.replica != nil && s.replica.obsolete {
		return
	}
	marks.Raise(s.id, highwater.Mark{
		Last: state.Last, Time: max(state.LastTime, s.engine.wallTime()), Drained: s.isDrainedLocked(state),
	})
}

// isDrainedLocked reports whether a committed state is empty, and likely to stay so. A replica that does not lead may
// be empty only because it has not copied the messages yet.
func (s *Stream) isDrainedLocked(committed State) bool {
	empty := committed.Messages == 0 && committed.Last == s.state.Last
	if !empty || s.frontend == nil || s.settings.Importing {
		return false
	}
	if s.stopped != nil {
		return s.stopped == ErrClosed && s.replica == nil
	}
	return s.engine.wallTime()-committed.LastTime >= int64(drainedAfter)
}

// noteRefilled replaces a drained mark, since other servers take it to mean that nothing can be lost. It runs before
// the new messages are acknowledged. If they have no other copy, the mark is sent first.
func (s *Stream) noteRefilled(committed State) {
	marks := s.engine.marks
	if old := s.mark(); !old.Drained || committed.Last <= old.Last {
		return
	}
	if s.replica == nil {
		mark := highwater.Mark{Last: committed.Last, Time: max(committed.LastTime, s.engine.wallTime())}
		marks.Raise(s.id, mark)
		marks.Announce(s.id, mark)
	}
	marks.Wake()
}

// saveMark records the committed state before it leaves memory, because the store has failed or is closed.
func (s *Stream) saveMark() {
	if s.engine.marks == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.raiseMarkLocked()
	s.engine.marks.Wake()
}

// skipToMarkLocked makes a writable stream that ends below its mark continue after it, and reports the gap as lost.
// A replica is writable only as the leader, so no other replica has those messages. A drained stream that starts anew
// has lost none.
func (s *Stream) skipToMarkLocked() {
	mark := s.mark()
	lost := storage.Range{First: s.state.Last + 1, Last: mark.Last}
	writable := s.stopped == nil && s.frontend != nil
	if lost.Last < lost.First || !writable || checkSequence(lost.Last) != nil {
		return
	}
	if !s.store.persistent || s.settings.Importing || !s.engine.marks.Applies(s.name.Kind, s.config) {
		return
	}
	wb := s.writer.batchLocked()
	s.skipSequence(lost.Last, s.state.LastTime)
	s.lastID = nil
	if mark.Drained && lost.First == 1 {
		s.saveDocumentLocked(wb)
		s.writer.submitLocked()
		return
	}
	s.addDroppedLocked(lost)
	s.saveDocumentLocked(wb)
	log := s.logger().With("store", s.store.name, "first", lost.First, "last", lost.Last)
	wb.onComplete(func(err error) {
		if err == nil {
			log.Error("Messages are lost: the store has an older copy of the stream, which continues after them")
		}
	})
	s.writer.submitLocked()
}
