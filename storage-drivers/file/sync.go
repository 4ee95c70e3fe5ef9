package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage/flush"
)

// syncRequest asks the holder of the commit lock to sync the journal between two groups. Waiting for the lock instead
// could take forever, because the committer keeps it for as long as batches arrive. With sync: interval, the holder
// only begins the sync, and syncInBackground runs it.
type syncRequest struct {
	done chan struct{}
	// The fields below are valid once done is closed.
	err error
	run func() error // the rest of the sync; nil if nothing is left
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
	if stopped == nil && !s.always && flush.Requested(ctx) {
		return s.flush(ctx)
	}
	if stopped != nil || synced || !s.always {
		return stopped
	}
	request := s.requestSync()
	select {
	case <-request.done:
		return request.err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}

// flush has the journal synced in the background, and waits for that. It is for sync: interval.
func (s *Store) flush(ctx context.Context) error {
	s.mu.Lock()
	syncerDone := s.syncerDone
	s.mu.Unlock()
	result := make(chan error, 1)
	select {
	case s.flushWanted <- result:
	case <-syncerDone:
		return stoppedBy(cmp.Or(s.failure(), errReopening))
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}

// requestSync serves a sync request, or leaves it to the holder of the commit lock.
func (s *Store) requestSync() *syncRequest {
	s.mu.Lock()
	if s.syncWanted == nil {
		s.syncWanted = &syncRequest{done: make(chan struct{})}
	}
	request := s.syncWanted
	s.mu.Unlock()
	if s.tryLockCommit() {
		s.unlockCommit() // serves the request
	}
	return request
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
	if !s.always {
		request.run = s.beginSync()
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

// beginSync returns the sync of all groups so far and of their out-of-line records, or nil if they are durable. The
// caller holds the commit lock, which the sync does not need.
func (s *Store) beginSync() (run func() error) {
	if !s.ring.Unsynced() {
		return nil
	}
	files := s.unsyncedFiles
	s.unsyncedFiles = nil
	pending := s.ring.BeginSync(func() error {
		unfreed, err := s.files.DoneIfRecycled(files)
		files = nil
		if len(unfreed) == 0 {
			return err
		}
		return errors.Join(err, s.files.Settle(unfreed))
	})
	s.syncsOutOfLine.Store(len(files) > 0)
	return func() error {
		err := pending.Run()
		for _, file := range files { // the journal's sync has failed
			err = errors.Join(err, s.files.Done(file))
		}
		s.syncsOutOfLine.Store(false)
		return err
	}
}

// syncSoon has the journal synced in the background, without waiting for the interval. It does nothing with sync:
// always.
func (s *Store) syncSoon() {
	select {
	case s.earlySyncWanted <- struct{}{}:
	default:
	}
}

// syncInBackground syncs the journal at each interval, after syncSoon and for flush, until the workers stop or the disk
// fails. One sync runs at a time, and the next covers all that was written meanwhile. It closes done at its end.
func (s *Store) syncInBackground(ctx context.Context, done chan<- struct{}) {
	defer s.workers.Done()
	defer close(done)
	ticker := time.NewTicker(s.interval)
	defer ticker.Stop()
	for {
		var result chan<- error
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-s.earlySyncWanted:
		case result = <-s.flushWanted:
		}
		err := s.syncOnce()
		if result != nil {
			result <- err
		}
		if err != nil {
			return
		}
	}
}

// syncOnce is one round of syncInBackground. After an error the store has stopped.
func (s *Store) syncOnce() error {
	request := s.requestSync()
	<-request.done // a sync that has begun must run, even if the workers stop
	if request.err != nil || request.run == nil {
		return request.err
	}
	if err := request.run(); err != nil {
		s.fail(err)
		return stoppedBy(diskError(err))
	}
	return nil
}
