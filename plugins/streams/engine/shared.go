package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

// CopyStatus says whether the copy of a stream in a shared store counts. Internal use, as [SharedMove].
type CopyStatus uint8

// The statuses.
const (
	UnknownCopy CopyStatus = iota // it is loaded, unless a move was interrupted
	CurrentCopy                   // it is loaded
	StaleCopy                     // it is deleted if a move has left it, and otherwise stays offline
	DeletedCopy                   // it is deleted if a move has left it, and otherwise loaded, for the caller to delete
)

// LoadStore loads the streams of a store that was opened after the engine, as a shared store is when it fails over.
// Like those of Recovered, each starts serving when it is adopted.
func (e *Engine) LoadStore(ctx context.Context, store string) (loaded []*Stream, err error) {
	return e.LoadCurrentCopies(ctx, store, func([15]byte) CopyStatus { return UnknownCopy })
}

// LoadCurrentCopies is LoadStore for a caller that knows which copies count. It skips the streams that are loaded from
// another store; see LoadCopy. Internal use, as [SharedMove].
func (e *Engine) LoadCurrentCopies(
	ctx context.Context, store string, statusOf func(id [15]byte) CopyStatus,
) (loaded []*Stream, err error) {
	found := inventory{make(map[layout.StreamID]map[string]*storage.Document), make(map[layout.StreamID][]string)}
	if err := found.scan(ctx, e.stores, store); err != nil {
		return nil, fmt.Errorf("listing the streams of store %q: %w", store, err)
	}
	for id := range found.moving {
		if status := statusOf(id); status != StaleCopy && status != DeletedCopy {
			continue
		}
		delete(found.copies, id)
		if err := e.cleanUpMove(ctx, id, store); err != nil {
			e.log.Warn("Failed to delete the stale copy of a moved stream", "id", id.String(), "error", err)
		}
	}
	loads := newStreamLoads()
	for id, copies := range found.copies {
		_, elsewhere := e.liveCopy(id)
		moved := len(found.moving[id]) > 0
		switch status := statusOf(id); {
		case status == StaleCopy, status == UnknownCopy && elsewhere && !moved:
			e.log.Warn("The store has another copy of a stream, which is not served; run `trellis doctor`",
				"id", id.String(), "store", store)
		case status == UnknownCopy && moved:
			e.log.Error("Stream is offline: a move between stores was interrupted; start the server once without its "+
				"cluster block", "id", id.String(), "store", store)
		case !elsewhere:
			loads.start(store, func() (*Stream, error) { return e.register(ctx, id, store, copies[store], moved) })
		}
	}
	loaded, err = loads.wait()
	if err != nil {
		return nil, errors.Join(err, e.UnloadStore(ctx, store))
	}
	return loaded, nil
}

// register loads a stream into the running engine. If it has moved, it also deletes the marker.
func (e *Engine) register(
	ctx context.Context, id layout.StreamID, store string, d *storage.Document, moved bool,
) (*Stream, error) {
	s, err := e.loadStream(ctx, id, store, d)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	e.streams[id] = s
	e.mu.Unlock()
	if !moved {
		return s, nil
	}
	if err := e.cleanUpMove(ctx, id, store); err != nil {
		s.logger().Warn("Failed to record the end of a move", "error", err)
	}
	return s, nil
}

// UnloadStore closes the unreplicated streams of a store, and leaves their data in it. They must not be used
// afterwards.
func (e *Engine) UnloadStore(ctx context.Context, store string) error {
	var streams []*Stream
	for _, s := range e.Streams() {
		s.mu.Lock()
		here := s.store.name == store
		s.mu.Unlock()
		if here {
			streams = append(streams, s)
		}
	}
	return closeEach(streams, func(s *Stream) error { return s.unload(ctx) })
}

// unload closes an unreplicated stream, and leaves its data in its store.
func (s *Stream) unload(ctx context.Context) error {
	e := s.engine
	e.mu.Lock()
	delete(e.streams, s.id)
	e.mu.Unlock()
	defer s.saveMark()
	return errors.Join(s.writer.close(ctx), s.release(ctx))
}
