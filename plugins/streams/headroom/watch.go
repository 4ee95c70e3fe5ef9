package headroom

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// The bounds of the margin and of the ballast, in bytes.
const (
	maxMargin  = 256 << 20
	minBallast = 1 << 20
	maxBallast = 128 << 20
)

const (
	// amplification is the most space that a written byte takes, in a journal and in its final place.
	amplification = 3
	// A store frees space in the background: it compresses, uploads, and deletes the files of dropped logs. These are
	// how long a write waits without any progress of that.
	reclaimPatience          = 2 * time.Second
	reclaimPatienceAfterDrop = 30 * time.Second
	reclaimPoll              = 50 * time.Millisecond
)

// margin returns the space in which a store can write out its journal, and remove logs.
func margin(capacity int64) int64 { return min(capacity/16, maxMargin) }

// Watch keeps a bulk write from filling the disks of a stopped server. A store on a full disk cannot even remove what
// was written. So the write fails earlier, and in case another program fills the disk, the watch holds some space.
type Watch struct {
	disks   Disks
	ballast []*os.File
}

// Watch begins a watch. written has about how many bytes each store will get. The caller must call Release.
func (all Disks) Watch(written map[string]int64) *Watch {
	w := &Watch{disks: all}
	for store, size := range written {
		if d := all.Find(store); d != nil {
			capacity, free := diskspace.Of(d.Path)
			w.hold(d.Folder(), min(capacity/8, free/2, maxBallast, minBallast+size))
		}
	}
	return w
}

// hold occupies as much of size as it can get, until the process ends at the latest.
func (w *Watch) hold(dir string, size int64) {
	file, err := os.CreateTemp(dir, "trellis-ballast-")
	if err != nil {
		return
	}
	_ = os.Remove(file.Name()) // fails where open files cannot be removed; Release then removes it
	w.ballast = append(w.ballast, file)
	zeros := make([]byte, 64<<10)
	for ; size > 0 && err == nil; size -= int64(len(zeros)) {
		_, err = file.Write(zeros)
	}
}

// Release frees the space that the watch holds.
func (w *Watch) Release() {
	for _, file := range w.ballast {
		// The contents do not matter.
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
	w.ballast = nil
}

// Guard returns a session of the named store whose Submit waits for space, and fails without it. gauge may be nil.
func (w *Watch) Guard(ctx context.Context, name string, session storage.Store, gauge storage.Gauge) storage.Store {
	disk := w.disks.Find(name)
	if disk == nil {
		return session
	}
	return &guardedStore{Store: session, ctx: ctx, watch: w, path: disk.Path, gauge: gauge, patience: reclaimPatience}
}

// guardedStore has one writer.
type guardedStore struct {
	storage.Store
	ctx      context.Context
	watch    *Watch
	path     string
	gauge    storage.Gauge
	unsynced int64 // bytes that may not have taken their space yet
	patience time.Duration
}

// Submit implements storage.Store.
func (s *guardedStore) Submit(batch *storage.Batch, done func(error)) error {
	has := func(kind storage.OpKind) bool {
		return slices.ContainsFunc(batch.Ops, func(op storage.Op) bool { return op.Kind == kind })
	}
	if has(storage.Drop) {
		s.patience = reclaimPatienceAfterDrop
	}
	size := int64(batch.Size())
	if has(storage.Append) && s.spare(s.unsynced+size) < 0 {
		if err := s.awaitSpace(size); err != nil {
			return err
		}
	}
	s.unsynced += size
	return s.Store.Submit(batch, done)
}

// spare returns the space that would remain beyond the margin after a write.
func (s *guardedStore) spare(size int64) int64 {
	capacity, free := diskspace.Of(s.path)
	if capacity == 0 {
		return 0
	}
	return free - margin(capacity) - amplification*size
}

func (s *guardedStore) awaitSpace(size int64) error {
	if err := s.Sync(s.ctx); err != nil {
		return err
	}
	s.unsynced = 0
	best, progressAt := s.spare(size), time.Now()
	if best >= 0 {
		return nil
	}
	s.watch.Release()
	for {
		s.gauge.Crowded() // that makes a file store delete its spare files
		switch spare := s.spare(size); {
		case spare >= 0:
			return nil
		case spare > best:
			best = spare
			progressAt = time.Now()
		case time.Since(progressAt) > s.patience:
			return fmt.Errorf("there is not enough space on the disk of %s", s.path)
		}
		if !wait.Sleep(s.ctx, reclaimPoll) {
			return s.ctx.Err()
		}
	}
}
