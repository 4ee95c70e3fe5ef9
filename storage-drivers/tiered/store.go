package tiered

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// store is an open tiered store. The lock order is submitMu, mu, the cache's lock.
type store struct {
	tuning
	keep       keep
	objectSize int64
	limits     storage.Limits
	movable    func(storage.LogID) bool
	maxFile    func() int64
	basePrefix string // from the configuration; empty or with a final slash
	place      string // see placeOf
	mount      string // see mountOf
	cloneGrace time.Duration
	syncDelay  time.Duration // see localStore.syncDelay
	host       host.Host
	log        *slog.Logger

	local  storage.Store
	bucket *bucket
	cache  *cache

	fetchContext  context.Context // of downloads, which may outlive the read that began them
	cancelFetches context.CancelFunc
	fetches       wait.Group
	fetchSlots    chan struct{} // bounds the concurrent downloads

	wake       chan struct{}
	stopWorker func()       // nil while no worker runs
	allowance  atomic.Int64 // bytes that may be written before the worker looks for records to upload
	room       serverRoom

	onStop atomic.Pointer[func(error)] // see OnStop; may be nil

	submitMu sync.Mutex // held while a batch is submitted to the local store, and guards writer
	writer   writer

	mu        sync.Mutex // guards the fields below, and all that they point to
	inventory *inventory
	pending   []change // submitted to the local store and not yet applied to inventory, in order
	layout    uint64   // counts the changes after which a reader may have looked in the wrong place
	backlog   uint64
	blocked   error
	gates     map[storage.LogID]storage.UploadGate // nil for a log that stays local
}

func newStore(d *Driver, settings *option.Settings, h host.Host, maxFile func() int64) *store {
	s := &store{
		tuning: d.tuning, keep: keepOption.Get(settings), objectSize: objectSizeOption.Get(settings),
		limits: d.description.Limits, movable: d.Movable, maxFile: maxFile, host: h, log: h.Log(),
		cache: newCache(cacheOption.Get(settings)), fetchSlots: make(chan struct{}, maxFetches),
		wake: make(chan struct{}, 1), cloneGrace: cloneGraceOption.Get(settings),
		gates: make(map[storage.LogID]storage.UploadGate),
	}
	s.fetchContext, s.cancelFetches = context.WithCancel(context.Background())
	return s
}

// keepSize returns the bytes of movable records that stay local, or 0 if there is no such limit. It leaves room below
// max_file, where streams would refuse messages.
func (s *store) keepSize() int64 { return lowest(s.keep.size, s.maxFile()/2) }

// resume completes the result of the local store's Open or Reopen, and starts the worker.
func (s *store) resume(ctx context.Context, opening *storage.Opening) {
	opening.Previous = s.hostState(opening.Previous, s.adjustment(ctx))
	for i := range opening.Damage {
		hideLog(&opening.Damage[i])
	}
	if opening.Unwritable != nil {
		return
	}
	if owner, objects := s.owner(); objects > 0 && owner.Place != s.place {
		s.wakeWorker() // a copy needs its lease before the original deletes anything
	}
	running, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	s.allowance.Store(0)
	s.stopWorker = func() {
		cancel()
		<-ended
		s.stopWorker = nil
	}
	go func() {
		defer close(ended)
		newWorker(s).run(running)
	}()
}

func (s *store) pause() {
	if s.stopWorker != nil {
		s.stopWorker()
	}
}

func (s *store) wakeWorker() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// adjustment is the difference between the local store's totals and those that the host sees.
type adjustment struct {
	hiddenLogs     uint64
	hidden, remote format.Totals
}

// adjustment measures a store in which no batch is in flight. What cannot be read counts as far as it is known.
func (s *store) adjustment(ctx context.Context) (a adjustment) {
	for _, id := range hiddenLogs {
		if state, err := s.localState(ctx, id); err == nil {
			a.hiddenLogs++
			a.hidden.Add(format.Totals{Count: state.Count, Bytes: state.Bytes})
		}
	}
	s.countAll(ctx)
	a.remote.Count, a.remote.Bytes = s.Held()
	return a
}

// hostState converts a state of the local store.
func (s *store) hostState(state storage.State, a adjustment) storage.State {
	s.mu.Lock()
	last := hostPosition(&s.inventory.head, format.Position{Epoch: state.Epoch, Number: state.Number})
	s.mu.Unlock()
	state.Epoch = last.Epoch
	state.Number = last.Number
	state.Logs -= a.hiddenLogs
	state.Records += a.remote.Count - a.hidden.Count
	state.Bytes += a.remote.Bytes - a.hidden.Bytes
	return state
}

// localState returns the state of a log in the local store.
func (s *store) localState(ctx context.Context, id storage.LogID) (storage.LogState, error) {
	list, err := s.local.Logs(ctx, id, 1)
	if err != nil {
		return storage.LogState{}, err
	}
	if len(list) == 0 || list[0].ID != id {
		return storage.LogState{}, fmt.Errorf("%w: %v", storage.ErrNoLog, id)
	}
	return list[0].LogState, nil
}

// Sync implements [storage.Store].
func (s *store) Sync(ctx context.Context) error { return s.local.Sync(ctx) }

// Documents implements [storage.Store].
func (s *store) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	return s.local.Documents(ctx, from, to, n)
}

// OnStop makes the worker call stopped whenever it finds that the store needs Reopen. A host that is not writing would
// not notice that. No call is in progress while Reopen reopens the local store, or after Close.
func (s *store) OnStop(stopped func(cause error)) { s.onStop.Store(&stopped) }

// Reopen implements [storage.Store].
func (s *store) Reopen(ctx context.Context) (storage.Opening, error) {
	s.pause()
	opening, err := s.local.Reopen(ctx)
	if err == nil {
		err = s.load(ctx, &opening)
	}
	if err != nil {
		s.submitMu.Lock()
		defer s.submitMu.Unlock()
		s.writer.stopped = fmt.Errorf("%w: %w", storage.ErrStopped, err)
		return storage.Opening{}, err
	}
	s.resume(ctx, &opening)
	return opening, nil
}

// Close implements [storage.Store]. It abandons the uploads in progress.
func (s *store) Close(ctx context.Context) (storage.State, error) {
	s.pause()
	s.cancelFetches()
	_ = s.local.Sync(ctx) // Close reports what is not durable
	a := s.adjustment(ctx)
	s.fetches.Wait()
	state, err := s.local.Close(ctx)
	return s.hostState(state, a), errors.Join(err, s.bucket.driver.Close())
}

// Held implements [storage.Remote].
func (s *store) Held() (records, bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.inventory.live.Count, s.inventory.live.Bytes
}

// HeldIn is Held for one log.
func (s *store) HeldIn(log storage.LogID) (records, bytes uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.inventory.logs[log]; l != nil {
		return l.live.Count, l.live.Bytes
	}
	return 0, 0
}

// Status implements [storage.Remote].
func (s *store) Status() storage.RemoteStatus {
	status := s.bucket.status()
	status.CacheBytes = uint64(s.cache.size())
	s.mu.Lock()
	defer s.mu.Unlock()
	status.Prefix = s.inventory.head.Prefix
	status.Backlog = s.backlog
	status.Blocked = s.blocked
	now := time.Now()
	for _, o := range s.inventory.objects {
		if o.deleted {
			continue
		}
		status.Objects++
		status.ObjectBytes += o.Size
		if o.Erase {
			status.Erasing++
		}
		if o.Prefix != status.Prefix {
			status.Borrowed++
		}
		if s.inventory.isRetained(o, now) {
			status.Retained++
		}
	}
	return status
}
