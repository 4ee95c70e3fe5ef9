package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// seat is the store that a stream lies in. Reads may go on while the stream changes it: each is of one store. Everything else
// is called by whoever has the stream's lock, or while it has stopped.
type seat struct {
	mu sync.RWMutex // held by readers
	storage.Store
	missing func() // is called when a read finds no log
	losses  losses
}

// ErrUnreadable: the store of the stream has failed to read.
var ErrUnreadable = errors.New("stream cannot be read")

// Read implements storage.Reader.
func (s *seat) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := s.Store.Read(ctx, q, f); err != nil {
		s.losses.met(q.Log, err)
		if errors.Is(err, storage.ErrNoLog) {
			s.missing()
		}
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return nil
}

// Sync waits for the store.
func (s *seat) Sync(ctx context.Context) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.Store.Sync(ctx)
}

// change has the stream lie in another store, when nobody reads any more. If commit fails it stays where it is.
func (s *seat) change(to storage.Store, commit func() error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := commit(); err != nil {
		return err
	}
	s.Store = to
	return nil
}
