package file

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
)

// The names in a store's directory.
const (
	lockName    = "lock"
	journalDir  = "journal"
	segmentsDir = "segments"
)

// Store is one open directory.
//
// The holder of the commit lock writes the journal, applies groups to the image and calls the callbacks. It is the
// committer goroutine, or a caller that finds the lock free. Only the holder uses the ring's writing methods. The lock
// is the flag commitLocked, and is never waited for.
type Store struct {
	config
	disk   disk.Disk
	log    *slog.Logger
	unlock func() error
	gauge  gauge
	packer packer

	limiter    limiter
	thresholds tuning.Thresholds
	cache      *pagecache.Cache // for the offsets of records

	id             [16]byte
	slots          *checkpoint.Slots
	files          *segment.Files
	ring           *journal.Ring
	serial         uint64 // of the last checkpoint; owned by the maintainer, or by Open and Reopen
	newest         uint64 // the highest serial that this store has tried to write; same owner
	image          atomic.Pointer[image.Image]
	extents        *segment.Rows   // out-of-line writes in flight; guarded by the commit lock
	unsyncedFiles  []*segment.File // with unsynced out-of-line records; guarded by the commit lock
	syncsOutOfLine atomic.Bool     // the sync in the background has such files in use
	outOfLineBytes atomic.Int64    // written since the last checkpoint
	outOfLineTotal atomic.Int64    // bytes of out-of-line records written so far
	journalForData atomic.Int64    // the journal file size that suits the live data; see fitJournal

	committing func() // commitHere, for callers that lend their goroutine

	commitWanted     chan struct{} // wakes the committer
	checkpointWanted chan struct{} // asks the maintainer for a checkpoint
	earlySyncWanted  chan struct{} // see syncSoon
	cancelWorkers    func()        // nil if no workers run
	workers          sync.WaitGroup

	flushWanted chan chan<- error // asks syncInBackground for a sync and its result

	maintainerDone chan struct{} // closed when the maintainer of this epoch has ended
	scrubber       scrubber
	rotationWanted atomic.Bool // asks the holder of the commit lock to rotate the journal
	rotated        atomic.Bool // the journal was rotated, and no checkpoint has followed

	mu           sync.Mutex
	effective    sizes // changed only under the commit lock, whose holder may read it without mu
	validator    *validator
	open         *group // collects the submitted batches
	current      *group // being committed by the holder of the commit lock, or nil
	spare        *group
	commitLocked bool
	epoch        uint64
	number       uint64 // of the last accepted batch
	waiting      int    // bytes of the batches that are accepted and not done
	finished     uint64 // ID of the last group that is done
	synced       uint64 // ID of the last group that is as durable as the store's class promises
	stopped      error  // why batches are refused
	diskErr      error  // the disk failed; nothing is written before Reopen
	paused       bool
	closing      bool

	syncWanted *syncRequest  // for the holder of the commit lock; nil if there is none
	syncerDone chan struct{} // closed when syncInBackground of this epoch has ended
}

func newStore(ctx context.Context, c config, d disk.Disk, log *slog.Logger) *Store {
	space := storage.SpaceFrom(ctx)
	s := &Store{
		config: c, disk: d, log: log,
		commitWanted: make(chan struct{}, 1), checkpointWanted: make(chan struct{}, 1),
		earlySyncWanted: make(chan struct{}, 1), flushWanted: make(chan chan<- error),
		open: &group{id: 1}, spare: &group{}, thresholds: tuning.From(ctx), cache: pagecache.From(ctx),
		packer:  packer{lock: make(chan struct{}, 1)},
		limiter: limiter{limit: space.Limit, waste: space.MaxWaste, progress: make(chan struct{}, 1)},
	}
	s.gauge.backlog = space.Backlog
	s.effective = s.budget(nil).sizes
	s.committing = s.commitHere
	return s
}

// stoppedBy returns the error with which Submit refuses batches after cause.
func stoppedBy(cause error) error {
	if cause == nil || errors.Is(cause, storage.ErrStopped) {
		return cause
	}
	return fmt.Errorf("%w: %w", storage.ErrStopped, cause)
}

// fail stops the store after an error of the disk.
func (s *Store) fail(err error) {
	s.mu.Lock()
	if s.diskErr == nil {
		s.diskErr = diskError(err)
		s.log.Error("Storage stopped after a disk error", "store", s.disk.Place(""), "error", err)
	}
	if s.stopped == nil {
		s.stopped = stoppedBy(s.diskErr)
	}
	s.mu.Unlock()
	s.ring.Fail(err)
	s.image.Load().Stop()
}

// failure returns the disk error that has stopped the store, or nil.
func (s *Store) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.diskErr
}

// diskError wraps the error of a full disk in storage.ErrFull.
func diskError(err error) error {
	if disk.Full(err) && !errors.Is(err, storage.ErrFull) {
		return fmt.Errorf("%w: %w", storage.ErrFull, err)
	}
	return err
}

// Read implements [storage.Store].
func (s *Store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if storage.UncachedPass(ctx) != nil {
		return s.readImage(func(im *image.Image) error { return im.ReadByName(q, f) })
	}
	return s.readImage(func(im *image.Image) error { return im.Read(q, f) })
}

// readImage calls read, and repeats it if the image was replaced meanwhile: files that were removed or overwritten then
// are not damage.
func (s *Store) readImage(read func(*image.Image) error) error {
	for {
		im := s.image.Load()
		if err := read(im); s.image.Load() == im {
			return err
		}
	}
}

// Logs implements [storage.Store].
func (s *Store) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	return s.image.Load().Logs(from, n), nil
}

// Documents implements [storage.Store].
func (s *Store) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	return s.image.Load().Documents(from, to, n)
}

// Check implements [storage.Store].
func (s *Store) Check(ctx context.Context, cursor []byte, budget int64) (slice storage.CheckSlice, err error) {
	err = s.readImage(func(im *image.Image) error {
		slice, err = im.Check(ctx, cursor, budget)
		return err
	})
	return slice, err
}

// class returns what a durable batch survives.
func (s *Store) class() storage.Class {
	if s.always {
		return storage.SurvivesPower
	}
	return storage.SurvivesProcess
}

// Close implements [storage.Store]. It ignores the end of ctx and waits for the disk, because accepted batches would
// otherwise be left undone.
func (s *Store) Close(ctx context.Context) (storage.State, error) {
	s.mu.Lock()
	s.closing = true
	s.mu.Unlock()
	err := s.drain(context.WithoutCancel(ctx))
	s.stopWorkers()
	s.mu.Lock()
	diskErr, unsynced := s.diskErr, s.synced < s.finished
	s.mu.Unlock()
	switch {
	case err != nil:
	case diskErr == nil:
		err = diskError(s.writeFinalCheckpoint(s.image.Load()))
	case unsynced:
		err = fmt.Errorf("deferred batches may be lost: %w", diskErr)
	}
	state := s.image.Load().State()
	s.image.Load().Evict()
	return state, errors.Join(err, s.release(), s.unlock())
}

// release closes all files.
func (s *Store) release() error {
	var err error
	if s.ring != nil {
		err = s.ring.Close()
	}
	if s.files != nil {
		err = errors.Join(err, s.files.Close())
	}
	return err
}
