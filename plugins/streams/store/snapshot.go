package store

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// Snapshot is a storage.Reader for the contents of a store at one point between two batches. Sessions keep writing
// while it is read.
//
// Records that a batch would remove are first copied to a temporary file. Writers wait for that copy, but never for the
// snapshot's reader. Each log can be read once, forwards: records before the latest query are no longer preserved.
type Snapshot struct {
	store *Store
	view  *view
}

var _ storage.Reader = (*Snapshot)(nil)

// Snapshot takes a snapshot. New batches wait until the earlier ones are durable and the logs and documents have been
// listed. The caller must call Release.
func (s *Store) Snapshot(ctx context.Context) (*Snapshot, error) {
	view, err := newView(s.inner, s.writableDir())
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.barriers++
	s.mu.Unlock()
	err = s.capture(ctx, view)
	s.mu.Lock()
	s.barriers--
	if err == nil {
		s.views = append(s.views, view)
	}
	s.startDrainLocked()
	s.mu.Unlock()
	if err != nil {
		view.close()
		return nil, err
	}
	return &Snapshot{s, view}, nil
}

// writableDir returns a directory in which the server keeps files for a store, or "".
func (s *Store) writableDir() string {
	if s.catalogue != nil && s.catalogue.path != "" {
		return filepath.Dir(s.catalogue.path)
	}
	if info, err := os.Stat(s.path); err == nil && !info.IsDir() {
		return filepath.Dir(s.path)
	}
	return s.path
}

// SnapshotAll takes snapshots of several stores at one moment: none has a batch that was submitted after the completion
// of one that another lacks. The writers of each store wait only for its own snapshot. Internal use: only the server's
// backup needs it.
func SnapshotAll(ctx context.Context, stores []*Store) ([]*Snapshot, error) {
	for _, s := range stores {
		s.mu.Lock()
		s.barriers++
		s.mu.Unlock()
	}
	snapshots, failures := make([]*Snapshot, len(stores)), make([]error, len(stores))
	var captures sync.WaitGroup
	for i, s := range stores {
		captures.Go(func() {
			snapshots[i], failures[i] = s.Snapshot(ctx)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.barriers--
			s.startDrainLocked()
		})
	}
	captures.Wait()
	failed := slices.Index(snapshots, nil)
	if failed < 0 {
		return snapshots, nil
	}
	for _, snapshot := range snapshots {
		if snapshot != nil {
			snapshot.Release()
		}
	}
	return nil, fmt.Errorf("store %q: %w", stores[failed].name, failures[failed])
}

// capture syncs the store and fills a view. It starts over if the store is reopened meanwhile. The caller has raised
// s.barriers, which holds back queued batches.
func (s *Store) capture(ctx context.Context, v *view) error {
	for {
		s.mu.Lock()
		err := s.waitLocked(ctx, func() bool { return s.inFlight == 0 && s.phase != recovering })
		epoch, phase := s.epoch, s.phase
		s.mu.Unlock()
		if err == nil && phase == closed {
			err = storage.ErrClosed
		}
		if err != nil {
			return err
		}
		if phase == online {
			if err = s.inner.Sync(ctx); err != nil && ctx.Err() != nil {
				return err
			}
			if !s.confirmSync(epoch, err) {
				continue
			}
		}
		if err := v.capture(ctx); err != nil {
			return err
		}
		if phase == offline || s.confirmSync(epoch, nil) {
			return nil
		}
	}
}

// Release frees the snapshot.
func (snap *Snapshot) Release() {
	s := snap.store
	s.mu.Lock()
	s.views = slices.DeleteFunc(s.views, func(v *view) bool { return v == snap.view })
	s.mu.Unlock()
	snap.view.close()
}

// Read implements storage.Reader. It supports only forward range queries.
func (snap *Snapshot) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	return snap.store.read(ctx, snap.view, q, f)
}

// Logs implements storage.Reader.
func (snap *Snapshot) Logs(ctx context.Context, from storage.LogID, limit int) ([]storage.LogInfo, error) {
	return snap.store.logs(ctx, snap.view, from, limit)
}

// Documents implements storage.Reader.
func (snap *Snapshot) Documents(ctx context.Context, from, to []byte, limit int) ([]storage.Document, error) {
	return snap.store.unmarkedDocuments(ctx, snap.view, from, to, limit)
}

// blockedLocked reports whether a snapshot keeps the batch from being submitted to the driver.
func (s *Store) blockedLocked(pb *pendingBatch) bool {
	return s.barriers > 0 || len(s.unspilledLocked(pb)) > 0
}

// unspilledRange is a range of records that a view still needs and has not copied to its spill file.
type unspilledRange struct {
	view *view
	log  *viewLog
	storage.Range
}

// unspilledLocked returns the ranges that must be spilled before the batch is submitted to the driver.
func (s *Store) unspilledLocked(pb *pendingBatch) []unspilledRange {
	var all []unspilledRange
	for _, v := range s.views {
		all = append(all, v.unspilled(pb.batch.Ops)...)
	}
	return all
}

// startDrainLocked starts a drain goroutine if batches are waiting and none is running.
func (s *Store) startDrainLocked() {
	if s.draining || s.phase != online || s.barriers > 0 || s.queue.next() == nil {
		return
	}
	s.draining = true
	s.drainers.Go(s.drain)
}

// drain spills the records that views need, and then submits the waiting batches that remove them.
func (s *Store) drain() {
	ctx := s.ctx
	s.mu.Lock()
	for {
		pb := s.queue.next()
		if pb == nil || s.phase != online || s.barriers > 0 || ctx.Err() != nil {
			s.draining = false
			s.mu.Unlock()
			return
		}
		wanted := s.unspilledLocked(pb)
		s.mu.Unlock()
		for _, m := range wanted {
			m.view.spillRange(ctx, m.log, m.Range)
		}
		s.submitMu.Lock()
		s.submitQueued(ctx, online)
		s.mu.Lock()
		s.submitMu.Unlock()
	}
}
