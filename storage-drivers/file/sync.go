package file

import (
	"context"
	"fmt"
	"time"
)

// syncRequest asks the holder of the role to sync the journal between two groups. Waiting for the role instead could
// take forever, because the committer keeps it for as long as batches arrive.
type syncRequest struct {
	done chan struct{}
	err  error // valid once done is closed
}

// Sync implements [storage.Store].
func (s *Store) Sync(ctx context.Context) error {
	s.mu.Lock()
	goal := s.goal()
	s.mu.Unlock()
	if err := s.settle(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	stopped, synced := s.stopped, s.synced >= goal
	s.mu.Unlock()
	if stopped != nil || synced {
		return stopped
	}
	return s.syncNow(ctx)
}

// syncNow syncs the journal, or has the holder of the role do it.
func (s *Store) syncNow(ctx context.Context) error {
	s.mu.Lock()
	if s.syncWanted == nil {
		s.syncWanted = &syncRequest{done: make(chan struct{})}
	}
	request := s.syncWanted
	s.mu.Unlock()
	if s.seize() {
		s.giveBack() // serves the request
	}
	select {
	case <-request.done:
		return request.err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}

// serveSyncRequest syncs the journal if that was requested. The caller has the role.
func (s *Store) serveSyncRequest() {
	s.mu.Lock()
	request, broken := s.syncWanted, s.broken
	s.syncWanted = nil
	s.mu.Unlock()
	if request == nil {
		return
	}
	defer close(request.done)
	if broken != nil {
		request.err = stoppedBy(broken)
		return
	}
	if err := s.ring.Sync(); err != nil {
		err = diskError(err)
		s.fail(err)
		request.err = stoppedBy(err)
		return
	}
	s.mu.Lock()
	s.synced = s.finished
	s.mu.Unlock()
}

// syncing syncs the journal from time to time, until the store rests.
func (s *Store) syncing(ctx context.Context) {
	defer s.running.Done()
	ticker := time.NewTicker(s.interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if s.syncNow(ctx) != nil {
				return
			}
		}
	}
}
