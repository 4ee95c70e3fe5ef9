package file

import (
	"context"
	"fmt"
	"time"
)

// syncRequest asks the holder of the commit lock to sync the journal between two groups. Waiting for the lock instead
// could take forever, because the committer keeps it for as long as batches arrive.
type syncRequest struct {
	done chan struct{}
	err  error // valid once done is closed
}

// Sync implements [storage.Store].
func (s *Store) Sync(ctx context.Context) error {
	s.mu.Lock()
	target := s.lastGroupID()
	s.mu.Unlock()
	if err := s.drain(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	stopped, synced := s.stopped, s.synced >= target
	s.mu.Unlock()
	if stopped != nil || synced {
		return stopped
	}
	return s.syncNow(ctx)
}

// syncNow syncs the journal, or has the holder of the commit lock do it.
func (s *Store) syncNow(ctx context.Context) error {
	s.mu.Lock()
	if s.syncWanted == nil {
		s.syncWanted = &syncRequest{done: make(chan struct{})}
	}
	request := s.syncWanted
	s.mu.Unlock()
	if s.tryLockCommit() {
		s.unlockCommit() // serves the request
	}
	select {
	case <-request.done:
		return request.err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}

// serveSyncRequest syncs the journal if that was requested. The caller holds the commit lock.
func (s *Store) serveSyncRequest() {
	s.mu.Lock()
	request, diskErr := s.syncWanted, s.diskErr
	s.syncWanted = nil
	s.mu.Unlock()
	if request == nil {
		return
	}
	defer close(request.done)
	if diskErr != nil {
		request.err = stoppedBy(diskErr)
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

// syncPeriodically syncs the journal at each interval, until the workers stop.
func (s *Store) syncPeriodically(ctx context.Context) {
	defer s.workers.Done()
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
