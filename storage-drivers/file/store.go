package file

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/storelimit"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/tuning"
	"github.com/trellismq/trellis/storage-drivers/file/journal"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// The names in a store's directory.
const (
	lockName    = "lock"
	journalDir  = "journal"
	segmentsDir = "segments"
)

// Store is one open directory.
//
// Whoever has the role commits: writes the journal, applies, and calls back. One goroutine at a time has it: a caller of
// Sync who finds it free, or the committer. Only the holder touches the ring's writing side.
type Store struct {
	config
	disk   disk.Disk
	log    *slog.Logger
	unlock func() error
	gauge  gauge

	limiter    limiter
	thresholds tuning.Thresholds

	id      [16]byte
	slots   *checkpoint.Slots
	files   *segment.Files
	ring    *journal.Ring
	serial  uint64 // of the last checkpoint; of the keeper, or of whoever opens
	newest  uint64 // the highest serial that this store has tried to write; the same owner
	image   atomic.Pointer[image.Image]
	placing *segment.Rows   // placed records on their way; of whoever has the role
	loose   []*segment.File // with placed records that are not durable; of whoever has the role
	behind  atomic.Int64    // bytes of the placed records that came after the last checkpoint

	committing func() // commitHere, for those who lend their goroutine

	kick    chan struct{} // to the committer: there is work
	request chan struct{} // to the keeper: make a checkpoint
	halt    func()        // ends the goroutines; nil if there are none
	running sync.WaitGroup

	keeperEnded    chan struct{} // closed when the keeper of this epoch has ended
	rotationWanted atomic.Bool   // whoever has the role is to rotate the journal
	rotated        atomic.Bool   // that was done, and no checkpoint has followed

	mu       sync.Mutex
	fitted   sizes // changed only by the holder of the role, who may read it without mu
	front    *front
	open     *group // what is being gathered
	current  *group // what is being committed; of whoever has the role, nil otherwise
	spare    *group
	role     bool
	epoch    uint64
	number   uint64 // of the last batch taken
	waiting  int    // bytes of the batches taken and not done
	finished uint64 // identity of the last group that is done
	synced   uint64 // identity of the last group that is as durable as the class says
	stopped  error  // why nothing is taken
	broken   error  // the disk failed: nothing is written before Reopen
	paused   bool
	closing  bool

	syncWanted *syncRequest // for the holder of the role; nil if there is none
}

func newStore(ctx context.Context, c config, d disk.Disk, log *slog.Logger) *Store {
	s := &Store{
		config: c, disk: d, log: log,
		kick: make(chan struct{}, 1), request: make(chan struct{}, 1),
		open: &group{id: 1}, spare: &group{}, thresholds: tuning.From(ctx),
		limiter: limiter{limit: storelimit.From(ctx), progress: make(chan struct{}, 1)},
	}
	s.fitted = s.budget(nil).sizes
	s.committing = s.commitHere
	return s
}

// stoppedBy is what Submit answers after a cause.
func stoppedBy(cause error) error {
	if cause == nil || errors.Is(cause, storage.ErrStopped) {
		return cause
	}
	return fmt.Errorf("%w: %w", storage.ErrStopped, cause)
}

// fail stops the store after an error of the disk.
func (s *Store) fail(err error) {
	s.mu.Lock()
	if s.broken == nil {
		s.broken = diskError(err)
		s.log.Error("Storage stopped after a disk error", "store", s.disk.Place(""), "error", err)
	}
	if s.stopped == nil {
		s.stopped = stoppedBy(s.broken)
	}
	s.mu.Unlock()
	s.ring.Fail(err)
	s.image.Load().Stop()
}

// failure is the disk error that has stopped the store, or nil.
func (s *Store) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.broken
}

// diskError gives an error of the disk its meaning.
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
	return s.look(func(im *image.Image) error { return im.Read(q, f) })
}

// look reads the image, and once more if another one has taken its place meanwhile: files that were gone or overwritten then are no damage.
func (s *Store) look(read func(*image.Image) error) error {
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
	err = s.look(func(im *image.Image) error {
		slice, err = im.Check(ctx, cursor, budget)
		return err
	})
	return slice, err
}

// class is what a durable batch survives.
func (s *Store) class() storage.Class {
	if s.always {
		return storage.SurvivesPower
	}
	return storage.SurvivesProcess
}

// Close implements [storage.Store]. It takes as long as the disk takes: a context that ends does not cut it short, as what was
// taken would be left undone.
func (s *Store) Close(ctx context.Context) (storage.State, error) {
	s.mu.Lock()
	s.closing = true
	s.mu.Unlock()
	err := s.settle(context.WithoutCancel(ctx))
	s.rest()
	s.mu.Lock()
	broken, loose := s.broken, s.synced < s.finished
	s.mu.Unlock()
	switch {
	case err != nil:
	case broken == nil:
		err = diskError(s.saveClosed(s.image.Load()))
	case loose:
		err = fmt.Errorf("deferred batches may be lost: %w", broken)
	}
	state := s.image.Load().State()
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
