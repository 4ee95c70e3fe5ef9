package engine

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/metalog"
)

// SourceOffset records how far an upstream stream has been copied into this one. It is committed together with the
// copied message, and outlives it.
type SourceOffset struct {
	Name     string // the frontend's name for the source
	Identity string // of the upstream stream; a new identity restarts the sequences
	Seq      uint64 // upstream sequence of the last copied message; 0: none
	// Time is the highest upstream timestamp of the copied messages, in Unix nanoseconds, or 0 if it is unknown. A
	// later message is new even if its sequence is not: the upstream has gone back, and uses the sequence again.
	Time int64
}

// timeSuffix is appended to the name of an offset for the entry of the metadata log that has its time as the identity.
// Earlier releases take that for another offset, and do not update it. So it counts only if it has the same sequence.
const timeSuffix = "\ntime"

// sourceOffsets holds a stream's source offsets by name.
type sourceOffsets map[string]SourceOffset

func (all sourceOffsets) set(o SourceOffset) {
	if o.Seq == 0 {
		delete(all, o.Name)
	} else {
		all[o.Name] = o
	}
}

// covers reports whether the message at an offset has already been copied.
func (all sourceOffsets) covers(o *SourceOffset) bool {
	current := all[o.Name]
	later := current.Time != 0 && o.Time > current.Time
	return current.Identity == o.Identity && current.Seq >= o.Seq && !later
}

// replay applies an entry of the metadata log.
func (all sourceOffsets) replay(e *metalog.Entry) {
	name, isTime := strings.CutSuffix(string(e.Name), timeSuffix)
	if !isTime {
		all.set(SourceOffset{Name: name, Identity: string(e.ID), Seq: e.Seq})
		return
	}
	o := all[name]
	time, err := strconv.ParseInt(string(e.ID), 10, 64)
	if err == nil && o.Seq == e.Seq {
		o.Time = time
		all.set(o)
	}
}

func (all sourceOffsets) names() []string { return slices.Sorted(maps.Keys(all)) }

// log writes the current offsets of some sources to the metadata log.
func (all sourceOffsets) log(out *metalog.Encoder, names []string) {
	for _, name := range names {
		o := all[name]
		out.SourceOffset(name, o.Identity, o.Seq)
		if o.Time != 0 {
			out.SourceOffset(name+timeSuffix, strconv.FormatInt(o.Time, 10), o.Seq)
		}
	}
}

// update sets an offset as part of a write batch.
func (all sourceOffsets) update(wb *writeBatch, o SourceOffset) {
	all.set(o)
	if !slices.Contains(wb.changedSources, o.Name) {
		wb.changedSources = append(wb.changedSources, o.Name)
	}
}

// SourceOffset returns the offset of a source once it is committed. Its Seq is 0 if there is none.
func (s *Stream) SourceOffset(ctx context.Context, name string) (SourceOffset, error) {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return SourceOffset{}, s.stopped
	}
	offset := s.sourceOffsets[name]
	return offset, s.writer.flushAndUnlock(ctx)
}

// SourceOffsets returns all offsets of a stream by their names, once they are committed. Internal use: only a backup
// needs them all.
func SourceOffsets(ctx context.Context, s *Stream) (map[string]SourceOffset, error) {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return nil, s.stopped
	}
	offsets := maps.Clone(s.sourceOffsets)
	return offsets, s.writer.flushAndUnlock(ctx)
}

// SetSourceOffsets replaces the offsets of some sources, and returns when they are durable.
func (s *Stream) SetSourceOffsets(ctx context.Context, offsets []SourceOffset) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	wb := s.writer.batchLocked()
	for _, o := range offsets {
		s.sourceOffsets.update(wb, o)
	}
	return s.writer.commitAndUnlock(ctx)
}

// KeepSourceOffsets deletes the offsets of all sources except the named ones. It does not wait for the store, and does
// nothing while the stream is stopped.
func (s *Stream) KeepSourceOffsets(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range s.sourceOffsets.names() {
		if s.stopped == nil && !slices.Contains(names, name) {
			s.sourceOffsets.update(s.writer.batchLocked(), SourceOffset{Name: name})
			s.writer.submitLocked()
		}
	}
}
