package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/metalog"
)

// SourceOffset records how far an upstream stream has been copied into this one. It is committed together with the
// copied message, and outlives it.
type SourceOffset struct {
	Name     string // the frontend's name for the source
	Identity string // of the upstream stream; a new identity restarts the sequences
	Seq      uint64 // upstream sequence of the last copied message; 0: none
}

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
	return current.Identity == o.Identity && current.Seq >= o.Seq
}

func (all sourceOffsets) names() []string { return slices.Sorted(maps.Keys(all)) }

// log writes the current offsets of some sources to the metadata log.
func (all sourceOffsets) log(out *metalog.Encoder, names []string) {
	for _, name := range names {
		out.SourceOffset(name, all[name].Identity, all[name].Seq)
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
