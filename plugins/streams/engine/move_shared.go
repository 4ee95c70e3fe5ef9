package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrUndecided is the result of a commit of a [SharedMove] that may or may not take effect.
var ErrUndecided = errors.New("it is unknown whether the stream has moved")

var errUnservedCopy = errors.New("the target has another copy of the stream, which may be newer; run `trellis doctor`")

// SharedMove is one attempt to move a stream into or out of a store that other servers can take over. The catalogue
// of this server cannot be its commit point, so the caller supplies one. For the same reason the stream's document
// does not record the move, and the engine never resumes it. Its methods must not be called concurrently.
//
// Internal use: only the server's replication needs it.
type SharedMove struct {
	stream   *Stream
	to       string
	move     *move // nil until the target is open
	switched bool
	closed   bool // the stream takes no writes any more, because the outcome is unknown
}

// NewSharedMove returns a move, which must be closed. The stream must not be replicated, or moving otherwise.
func NewSharedMove(s *Stream, to string) *SharedMove { return &SharedMove{stream: s, to: to} }

// Copy copies all but the last few messages, while the stream keeps serving.
func (sm *SharedMove) Copy(ctx context.Context) error {
	m, err := newMove(ctx, sm.stream, sm.to)
	if err != nil {
		return err
	}
	if err := m.checkNoUnservedCopy(ctx); err != nil {
		return errors.Join(err, storeio.Close(ctx, m.opened))
	}
	m.shared = true
	sm.move = m
	return m.copyMost(ctx)
}

// checkNoUnservedCopy fails if the move would overwrite an unserved copy in a shared store.
func (m *move) checkNoUnservedCopy(ctx context.Context) error {
	if m.opened.Description.Capabilities&storage.Local != 0 {
		return nil
	}
	found, err := m.stream.engine.HasUnservedCopy(ctx, m.stream.id, m.to)
	if found {
		return errUnservedCopy
	}
	return err
}

// Finish locks the stream, completes the copy, and calls commit. If that succeeds, the stream continues in the target.
// After [ErrUndecided] it is closed, and after another error it continues where it was.
func (sm *SharedMove) Finish(ctx context.Context, commit func(context.Context) error) error {
	s, m := sm.stream, sm.move
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped != nil {
		return s.stopped
	}
	s.writer.batchLocked().addOps(m.marker()) // it fails if another server has opened the source
	if err := m.completeLocked(ctx); err != nil {
		return err
	}
	if err := m.writeStateLocked(ctx); err != nil {
		return err
	}
	var err error
	if m.opened.Description.Capabilities&storage.Local != 0 {
		err = s.place(layout.Messages, m.to) // the next start must find the copy, which may count by then
	}
	if err == nil {
		err = commit(ctx)
	}
	switch {
	case err == nil:
		sm.switched = true
		m.useTargetLocked(layout.RequiredLogs[:]...)
	case errors.Is(err, ErrUndecided):
		sm.closed = true
		s.stopped = ErrClosed
	default:
		err = errors.Join(err, s.place(layout.Messages, s.store.name))
		m.reloadSourceLocked(err)
	}
	return err
}

// Close deletes the copy that is stale. After [ErrUndecided] it keeps both and unloads the stream, which must no longer
// be in use.
func (sm *SharedMove) Close(ctx context.Context) error {
	s, m := sm.stream, sm.move
	if m == nil {
		return nil
	}
	s.mover.stopTracking()
	switch {
	case sm.closed:
		m.download.release()
		return errors.Join(s.unload(ctx), storeio.Close(ctx, m.opened))
	case !sm.switched:
		return m.discardTarget(ctx)
	}
	m.discardSource(ctx)
	return m.updateMarker(ctx, storeio.DeleteDocument(s.id.MoveKey()))
}

// LoadCopy loads a store's copy of a stream, which is known to be the one that counts, or returns nil if there is none.
// If the engine has loaded the stream from another store, that copy is deleted, and must no longer be in use. Internal
// use, as [SharedMove].
func (e *Engine) LoadCopy(ctx context.Context, id [15]byte, store string) (*Stream, error) {
	e.mu.Lock()
	loaded := e.streams[id]
	e.mu.Unlock()
	if loaded != nil && loaded.Settings().Store == store {
		return loaded, nil
	}
	document, err := e.readDocument(ctx, store, layout.StreamID(id).StreamKey())
	if document == nil {
		return nil, err
	}
	if loaded != nil {
		if err := (forkService{e}).keepBeyond(ctx, loaded, store); err != nil {
			return nil, err
		}
		if err := DiscardCopy(ctx, loaded); err != nil {
			return nil, err
		}
	}
	return e.register(ctx, id, store, document, true)
}

// DiscardMovedCopy deletes a store's copy of a stream, which is known not to count, if a move has left it. Internal
// use, as [SharedMove].
func (e *Engine) DiscardMovedCopy(ctx context.Context, id [15]byte, store string) error {
	marker, err := e.readDocument(ctx, store, layout.StreamID(id).MoveKey())
	if marker == nil {
		return err
	}
	return e.cleanUpMove(ctx, id, store)
}

// HasUnservedCopy reports whether a store has a copy of a stream that is not loaded, and that no move has left. It may
// be the newest, as when a backup from before the stream's move was restored. Internal use, as [SharedMove].
func (e *Engine) HasUnservedCopy(ctx context.Context, id [15]byte, store string) (bool, error) {
	if live, _ := e.liveCopy(id); live.Store == store {
		return false, nil
	}
	marker, err := e.readDocument(ctx, store, layout.StreamID(id).MoveKey())
	if marker != nil || err != nil {
		return false, err
	}
	document, err := e.readDocument(ctx, store, layout.StreamID(id).StreamKey())
	return document != nil, err
}

// DiscardUnservedCopy deletes the copy that HasUnservedCopy reports. Internal use, as [SharedMove].
func (e *Engine) DiscardUnservedCopy(ctx context.Context, id [15]byte, store string) error {
	found, err := e.HasUnservedCopy(ctx, id, store)
	if !found {
		return err
	}
	return e.cleanUpMove(ctx, id, store)
}

// UnloadCopy unloads a stream that is not in use, and keeps its data. Internal use, as [SharedMove].
func UnloadCopy(ctx context.Context, s *Stream) error { return s.unload(ctx) }

// DiscardCopy unloads a stream that lives on in another store, and deletes this copy. Unlike Delete, it keeps the
// stream's high-water mark. Internal use, as [SharedMove].
func DiscardCopy(ctx context.Context, s *Stream) error {
	e, store := s.engine, s.Settings().Store
	_ = s.unload(ctx) // what it fails to write is about to be deleted
	var failure error
	for log := layout.Messages; log <= layout.Raft; log++ {
		if e.stores.Where(s.id.Log(log)) == store {
			failure = cmp.Or(failure, e.stores.Forget(s.id.Log(log)))
		}
	}
	if err := cmp.Or(failure, e.cleanUpMove(ctx, s.id, store)); err != nil {
		return fmt.Errorf("deleting an old copy of stream %q: %w", s.name.Stream, err)
	}
	return nil
}

// readDocument returns a document of a store, or nil.
func (e *Engine) readDocument(ctx context.Context, store string, key []byte) (*storage.Document, error) {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return nil, err
	}
	document, err := storeio.Document(ctx, session, key)
	_ = storeio.Close(ctx, session) // nothing was written
	return document, err
}
