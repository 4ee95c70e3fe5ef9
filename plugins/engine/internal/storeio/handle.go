package storeio

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// Handle is a stream's current session. Read and Sync are safe for concurrent use, also with Switch. Everything else
// requires the stream's lock, or that the stream has stopped.
type Handle struct {
	Session
	// OnMissingLog is called when a read finds that its log does not exist.
	OnMissingLog func()
	Losses       Losses

	mu sync.RWMutex // read-locked during Read and Sync
}

// Read implements storage.Reader. It records damaged messages in Losses.
func (h *Handle) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	err := h.Store.Read(ctx, q, f)
	if err == nil {
		return nil
	}
	h.Losses.observeRead(q.Log, err)
	if errors.Is(err, storage.ErrNoLog) {
		h.OnMissingLog()
	}
	if damage, ok := errors.AsType[*storage.DamageError](err); ok && damage.Range.First > 0 {
		return &LostError{Range: damage.Range, Cause: err}
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// Sync waits until the store has written all batches.
func (h *Handle) Sync(ctx context.Context) error {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.Store.Sync(ctx)
}

// Switch waits for the reads in progress, calls commit, and if that succeeds replaces the session with *to.
func (h *Handle) Switch(to *Session, commit func() error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := commit(); err != nil {
		return err
	}
	h.Session = *to
	return nil
}
