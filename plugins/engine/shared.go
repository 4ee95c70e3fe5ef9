package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// LoadStore loads the streams of a store that was opened after the engine, as a shared store is when it fails over.
// Like those of Recovered, each starts serving when it is adopted.
func (e *Engine) LoadStore(ctx context.Context, store string) (loaded []*Stream, err error) {
	found := inventory{make(map[layout.StreamID]map[string]*storage.Document), make(map[layout.StreamID][]string)}
	if err := found.scan(ctx, e.stores, store); err != nil {
		return nil, fmt.Errorf("listing the streams of store %q: %w", store, err)
	}
	for id, copies := range found.copies {
		e.mu.Lock()
		elsewhere := e.streams[id] != nil
		e.mu.Unlock()
		if elsewhere || len(found.moving[id]) > 0 {
			e.log.Error("Stream is offline: a move between stores was interrupted; start the server once without its "+
				"cluster block", "id", id.String(), "store", store)
			continue
		}
		s, err := e.loadStream(ctx, id, store, copies[store])
		if err != nil {
			return nil, errors.Join(err, e.UnloadStore(ctx, store))
		}
		e.mu.Lock()
		e.streams[id], loaded = s, append(loaded, s)
		e.mu.Unlock()
	}
	return loaded, nil
}

// UnloadStore closes the unreplicated streams of a store, and leaves their data in it. They must not be used
// afterwards.
func (e *Engine) UnloadStore(ctx context.Context, store string) error {
	var errs []error
	for _, s := range e.Streams() {
		s.mu.Lock()
		here := s.store.name == store
		s.mu.Unlock()
		if here {
			e.mu.Lock()
			delete(e.streams, s.id)
			e.mu.Unlock()
			errs = append(errs, s.writer.close(ctx), s.release(ctx))
			s.saveMark()
		}
	}
	return errors.Join(errs...)
}
