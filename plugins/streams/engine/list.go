package engine

import (
	"cmp"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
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

// Gaps is VisitGaps as an iterator. It ends early if the index cannot be read.
func (s *Stream) Gaps(visit func(storage.Range) bool) { _ = s.VisitGaps(visit) }

// VisitGaps visits, in order, the ranges of sequences without a message between the first and the last sequence, until
// visit returns false.
func (s *Stream) VisitGaps(visit func(storage.Range) bool) error {
	var gaps []storage.Range
	var next uint64
	for from, more := uint64(0), true; more; from = next {
		var pins index.Pins
		s.mu.Lock()
		err := s.queryLocked(&pins, func() { gaps, next = s.listGapsLocked(gaps[:0], from) })
		more = next <= s.state.Last
		pins.Release()
		s.mu.Unlock()
		if err != nil {
			return err
		}
		for _, gap := range gaps {
			if !visit(gap) {
				return nil
			}
		}
	}
	return nil
}

// listGapsLocked appends one chunk of the gaps from a sequence on, and returns where to continue.
func (s *Stream) listGapsLocked(gaps []storage.Range, from uint64) (_ []storage.Range, next uint64) {
	x := s.index
	next = max(from, s.state.First)
	for steps := x.Steps(); next <= s.state.Last && len(gaps) < listChunk && x.Steps()-steps < listSteps; {
		first := x.NextGap(next)
		next = cmp.Or(x.Next(first, nil), s.state.Last+1)
		if first <= s.state.Last {
			gaps = append(gaps, storage.Range{First: first, Last: next - 1})
		}
	}
	return gaps, next
}
