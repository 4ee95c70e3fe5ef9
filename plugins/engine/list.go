package engine

import (
	"cmp"

	"github.com/trellismq/trellis/plugins/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// listChunk is the number of subjects or gaps collected per lock acquisition.
const listChunk = 1 << 12

// listSteps ends a chunk of gaps that are far apart, and so bounds the pages of the index that are loaded for it.
const listSteps = 1 << 17

// Subjects visits the subjects that match a filter, with their message counts, in no particular order, until visit
// returns false. The name is valid only during the call. Subjects that come or go meanwhile may be missed.
func (s *Stream) Subjects(filter string, visit func(name []byte, count uint64) bool) {
	s.mu.Lock()
	x := s.index
	f := x.NewFilter(filter)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		f.Release()
	}()
	type item struct {
		end   int // of the name in names
		count uint64
	}
	var names []byte
	var items []item
	for next, more := index.NoSubject, true; more; {
		names, items, more = names[:0], items[:0], false
		s.mu.Lock()
		for id := range x.Subjects(next, f) {
			if next, more = id, len(items) == listChunk; more {
				break
			}
			names = append(names, x.Name(id)...)
			items = append(items, item{len(names), uint64(x.CountOf(id))})
		}
		s.mu.Unlock()
		start := 0
		for _, it := range items {
			if !visit(names[start:it.end], it.count) {
				return
			}
			start = it.end
		}
	}
}

// Gaps visits, in order, the ranges of sequences without a message between the first and the last sequence, until
// visit returns false.
func (s *Stream) Gaps(visit func(storage.Range) bool) {
	var gaps []storage.Range
	for next, more := uint64(0), true; more; {
		gaps = gaps[:0]
		s.mu.Lock()
		next = max(next, s.state.First)
		for steps := s.index.Steps(); more && len(gaps) < listChunk && s.index.Steps()-steps < listSteps; {
			first := s.index.NextGap(next)
			next = cmp.Or(s.index.Next(first, nil), s.state.Last+1)
			more = first <= s.state.Last && s.indexErrLocked() == nil
			if more {
				gaps = append(gaps, storage.Range{First: first, Last: next - 1})
			}
		}
		s.mu.Unlock()
		for _, gap := range gaps {
			if !visit(gap) {
				return
			}
		}
	}
}
