package engine

import (
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// arrivals tracks the streams that are entering a store, so that a reload does not close it under them.
type arrivals struct {
	mu      sync.Mutex // guards the fields below
	pending []*arrival
	blocked []string // the stores that are about to close
}

type arrival struct {
	stream *Stream
	store  string
}

// begin announces a stream, unless the store is blocked. Call end once the engine or the catalogue lists it there.
func (a *arrivals) begin(s *Stream, store string) (end func(), err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.Contains(a.blocked, store) {
		return nil, fmt.Errorf("stream %q: a reload is removing store %q", s.name.Stream, store)
	}
	entry := &arrival{s, store}
	a.pending = append(a.pending, entry)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.pending = slices.DeleteFunc(a.pending, func(other *arrival) bool { return other == entry })
	}, nil
}

// in returns the streams that are entering a store.
func (a *arrivals) in(store string) map[layout.StreamID]Name {
	a.mu.Lock()
	defer a.mu.Unlock()
	names := make(map[layout.StreamID]Name)
	for _, entry := range a.pending {
		if entry.store == store {
			names[entry.stream.id] = entry.stream.name
		}
	}
	return names
}

func (a *arrivals) block(store string) (unblock func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.blocked = append(a.blocked, store)
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.blocked = slices.DeleteFunc(a.blocked, func(other string) bool { return other == store })
	}
}
