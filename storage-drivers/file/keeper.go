package file

import (
	"context"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/image"
)

// work starts the goroutines of an open store. It is called with mu locked.
func (s *Store) work(im *image.Image) {
	ctx, halt := context.WithCancel(context.Background())
	s.halt = halt
	s.running.Add(4)
	go s.committer(ctx)
	go s.keeper(ctx, im)
	go func() {
		defer s.running.Done()
		im.WriteBehind(s.fail)
	}()
	go func() {
		defer s.running.Done()
		s.files.SyncBehind(ctx.Done(), s.fail)
	}()
	if !s.always {
		s.running.Add(1)
		go s.syncing(ctx)
	}
}

// rest ends the goroutines. Every batch taken is done.
func (s *Store) rest() {
	if s.halt == nil {
		return
	}
	s.halt()
	s.image.Load().Stop()
	s.running.Wait()
	s.halt = nil
}

// idleTime is how long nothing is committed before the journal is marked.
const idleTime = time.Second

// keeper makes checkpoints when they are asked for, until the store rests.
func (s *Store) keeper(ctx context.Context, im *image.Image) {
	defer s.running.Done()
	ticker := time.NewTicker(idleTime)
	defer ticker.Stop()
	var idle uint64
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			idle, err = s.mark(idle)
			if im.Untidy() || im.Shrunk() >= s.segment {
				s.needCheckpoint()
			}
		case <-s.request:
			if err = s.save(im, nil); err == nil {
				s.compact(ctx, im)
			}
		}
		if err != nil {
			s.fail(err)
			return
		}
	}
}

// mark marks the journal if nothing was committed since its next group had that number. It returns the number it has now.
func (s *Store) mark(idle uint64) (uint64, error) {
	if !s.seize() {
		return 0, nil
	}
	defer s.giveBack()
	s.mu.Lock()
	broken := s.broken
	s.mu.Unlock()
	next := s.ring.Position().Number
	if next != idle || broken != nil {
		return next, nil
	}
	return next, s.ring.Mark()
}

// compactionsMost is how many segments are written anew before a checkpoint frees the old ones.
const compactionsMost = 8

// compact gives back the room that removed records take, and compresses. It goes on after the checkpoint that it asks for.
func (s *Store) compact(ctx context.Context, im *image.Image) {
	for done := range compactionsMost {
		found, err := im.Compact(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.Warn("Segments could not be written anew to save space", "store", s.disk.Place(""), "error", err)
		}
		over := err != nil || !found
		if over && done == 0 {
			return
		}
		if over || len(s.request) > 0 { // the latter: the journal waits for a checkpoint
			break
		}
	}
	s.needCheckpoint()
}

// save makes a checkpoint. One is made at a time.
func (s *Store) save(im *image.Image, change func(*image.Mark)) error {
	behind := s.behind.Load()
	capture := im.Capture(change)
	if err := capture.Write(); err != nil {
		return err
	}
	if err := s.files.Sync(); err != nil {
		return err
	}
	next := &checkpoint.Checkpoint{Store: s.id, Serial: s.serial + 1, Content: capture.Bytes()}
	s.files.Confirm()
	s.newest = max(s.newest, next.Serial)
	if err := s.slots.Write(next); err != nil {
		return err
	}
	s.image.Store(im) // if it is a recovered one: files of the one before may go from here on
	s.serial++
	s.behind.Add(-behind)
	s.ring.Release(capture.Mark.Position)
	if err := capture.Erase(); err != nil {
		return err
	}
	capture.Free()
	return nil
}
