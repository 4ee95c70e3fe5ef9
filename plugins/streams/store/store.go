package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/internal/base/turns"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// errRolledBack reports a loss that deferred durability allows, or that a failover has caused.
var errRolledBack = errors.New("completed batches were lost when the store stopped")

// Options configures a Store.
type Options struct {
	Name     string // the store's name in the configuration
	Driver   storage.Driver
	Settings *option.Settings
	Host     host.Host
	// Master is the encryption key. If it is nil, the store is not sealed.
	Master *seal.Master
	// Budget limits the bytes of pending batches. 0 means DefaultBudget.
	Budget int
	Clock  clock.Clock // the default is the system clock
	Log    *slog.Logger

	catalogue *Catalogue
	rebuild   *rebuildOptions // may be nil
	fallback  *seal.Master    // see Planned
}

// DefaultBudget is the default limit on the bytes of a store's pending batches.
const DefaultBudget = 64 << 20

// batchOverhead is the number of bytes that each batch is charged to the budget in addition to its size.
const batchOverhead = 256

// Store wraps an open driver store, and reopens it after failures. It is safe for concurrent use.
type Store struct {
	// These are set while the store is opened, and never replaced afterwards.
	path        string // of its file or directory, if it is configured and has one
	name        string
	description storage.Description
	sealer      *seal.Sealer // nil unless the store is sealed
	master      *seal.Master // likewise
	envelope    []byte       // of a sealed store, as the next start will find it
	budget      int          // the usual limit of pendingBytes
	clock       clock.Clock
	log         *slog.Logger
	inner       storage.Store  // the driver's store
	ahead       *readAhead     // nil unless the driver asks for it
	catalogue   *Catalogue     // updated when logs are created and dropped; may be nil
	remote      storage.Remote // nil unless the driver uses an object store
	heldBytes   *atomic.Int64  // of the batches that wait for their turn; the driver reads it

	ctx            context.Context    // canceled by Close
	recoverySignal chan struct{}      // wakes recoveryLoop
	cancel         context.CancelFunc // cancels ctx
	recoveryDone   chan struct{}      // closed when recoveryLoop returns

	incarnationMu sync.Mutex // guards incarnation, and is taken before submitMu
	incarnation   incarnationDocument

	oldCopyMu sync.Mutex             // held while an old copy is deleted
	marker    atomic.Pointer[marker] // nil unless the store has taken part in a migration
	revealed  atomic.Bool            // new sessions see an old copy

	// submitMu is held while a batch gets its position and is submitted to the driver. It is taken before mu.
	submitMu sync.Mutex

	// mu guards the fields below, except number and drainers.
	mu             sync.Mutex
	changed        sync.Cond             // signals changes to the fields below
	phase          phase                 // after Open, only setPhaseLocked changes it
	cause          error                 // why the store is not online
	since          time.Time             // when the phase began
	returned       chan struct{}         // see Session.Returned; nil until a session waits
	logged         loggedCause           // of the phase offline
	opening        storage.Opening       // the result of the driver's latest Open or Reopen
	fallback       *gaugeFallback        // nil unless a plugin had a gauge when it opened the store
	flushFallback  *flushFallback        // nil if the driver answers a request to flush
	epoch          uint64                // the driver's epoch
	number         uint64                // number of the last batch submitted to the driver; guarded by submitMu
	sessions       map[*Session]struct{} // the open ones
	sessionEpoch   uint64                // the last epoch given to a session
	queue          batchQueue            // first the batches submitted to the driver, then those still waiting
	inFlight       int                   // batches submitted to the driver whose callback has not run
	pendingBytes   int                   // total size of the queued and held batches
	noProgress     bool                  // no batch or sync has succeeded since the last reopen
	reopening      bool                  // an attempt to reopen is in progress
	reopenAttempts uint64                // only rises
	closing        bool                  // Close has begun; never reset
	views          []*view               // one for each open snapshot
	barriers       int                   // snapshots being captured; while there are any, batches stay queued
	draining       bool                  // a drain goroutine is running
	drainers       sync.WaitGroup        // the goroutines that call the driver; Close waits for them
	counts         Counts                // since the store was opened
	batchTime      time.Duration         // a moving average of the driver's time for a batch
	lastBatchTimes [2]time.Duration      // of the latest timed batches
	stall          stallWatch            // detects a driver that neither completes batches nor fails them
	reach          reachWatch            // unused unless the store is shared
	durable        position              // position of the last completed durable batch

	turns turns.Scheduler[*Session, *pendingBatch] // the batches that wait for their turn
}

// phase is the state of a Store.
type phase uint8

const (
	online     phase = iota
	recovering       // the driver has stopped; batches are accepted and queued
	offline          // reopening has failed; batches are refused
	closed
)

// String returns the phase's name in monitoring.
func (p phase) String() string {
	return [...]string{"online", "recovering", "offline", "closed"}[p]
}

// Counts holds a store's counters since it was opened.
type Counts struct {
	Batches, Records, Bytes uint64 // applied; Bytes is measured by Batch.Size
	Refused                 uint64 // refused batches
	Reopened                uint64 // times that the driver's store was reopened
	Damaged                 uint64 // reads that found damage
}

// Open opens a store with a driver.
func Open(ctx context.Context, o Options) (*Store, error) {
	heldBytes := new(atomic.Int64)
	openCtx := storage.WithSpace(ctx, storage.Space{Backlog: heldBytes.Load})
	inner, opening, err := openDriver(openCtx, o.Driver, o.Settings, o.Host)
	if err == nil && inner == nil {
		err = errors.New("the driver's Open returned neither a Store nor an error")
	}
	if err != nil {
		return nil, fmt.Errorf("store %q: %w", o.Name, err)
	}
	running, cancel := context.WithCancel(context.Background())
	s := &Store{
		name: o.Name, description: o.Driver.Describe(), budget: o.Budget,
		clock: o.Clock, log: o.Log, inner: inner, catalogue: o.catalogue, remote: opening.Remote,
		ctx: running, recoverySignal: make(chan struct{}, 1), cancel: cancel, recoveryDone: make(chan struct{}),
		opening: opening, epoch: opening.Epoch, sessions: make(map[*Session]struct{}),
		sessionEpoch: opening.Epoch * sessionEpochs, durable: positionOf(opening.Previous), heldBytes: heldBytes,
	}
	if s.budget == 0 {
		s.budget = DefaultBudget
	}
	if s.clock == nil {
		s.clock = clock.System()
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.changed.L = &s.mu
	err = s.initSealer(ctx, o.Master)
	if errors.Is(err, ErrSealed) && o.fallback != nil {
		err = s.initSealer(ctx, o.fallback)
	}
	if err == nil && o.rebuild != nil {
		err = s.makeRebuildable(ctx, o.rebuild)
	}
	if err != nil {
		cancel()
		_, closeErr := inner.Close(ctx)
		return nil, fmt.Errorf("store %q: %w", o.Name, errors.Join(err, closeErr))
	}
	if opening.ReadAhead && s.remote == nil && readsAhead { // a store with an object store has its own
		s.ahead = &readAhead{Reader: s.inner, ctx: running, clock: s.clock, memory: pagecache.From(ctx).Server}
	}
	s.since = s.clock.Now()
	s.logOpening(opening)
	s.recordEpoch(opening)
	if opening.Unwritable != nil {
		s.phase = offline
		s.cause = opening.Unwritable
	}
	if opening.Unwritable != nil && !readonly.Requested(ctx) {
		s.recoverySignal <- struct{}{}
	}
	s.watchBackgroundWrites()
	go s.recoveryLoop(running)
	return s, nil
}

// logOpening logs the problems that the driver found when it opened the store.
func (s *Store) logOpening(opening storage.Opening) {
	for i := range opening.Damage {
		s.log.Error("Storage is damaged", "store", s.name, "error", &storage.DamageError{Damage: opening.Damage[i]},
			"acknowledged", opening.Damage[i].Acknowledged)
	}
	if opening.Unwritable != nil && !errors.Is(opening.Unwritable, readonly.ErrRequested) {
		s.log.Error("Storage is read-only", "store", s.name, "error", opening.Unwritable)
	}
}

// Name returns the store's name in the configuration.
func (s *Store) Name() string { return s.name }

// Path returns the store's file or directory, or "" if its driver has none. Internal use: only the server's moves
// between stores need it.
func (s *Store) Path() string { return s.path }

// Description returns the driver's description. For a sealed store, the limits are reduced by the overhead of sealing.
func (s *Store) Description() storage.Description { return s.description }

// Sealed reports whether the store is encrypted.
func (s *Store) Sealed() bool { return s.sealer != nil }

// Master returns the store's configured key, or nil unless the store is sealed.
func (s *Store) Master() *seal.Master { return s.master }

// Status is a store's state, for monitoring.
type Status struct {
	Name, Driver string
	Class        storage.Class
	Sealed       bool
	Phase        string // online, stalled, recovering, offline or closed
	Cause        error  // why the store is not online
	Since        time.Time
	Epoch        uint64
	Waiting      int // bytes of pending batches
	Counts       Counts
	BatchTime    time.Duration    // how long the driver has recently taken for a batch; 0 before the first
	Damage       []storage.Damage // found when the store was opened
	Remote       storage.Remote   // nil unless the driver uses an object store
	// Only [Stores.Statuses] sets these.
	Roles []Role
	Logs  int
	Scrub Scrub
}

// Unwritable reports whether the store refuses new messages, because it is offline or low on space.
func (s *Store) Unwritable() bool {
	s.mu.Lock()
	failed, gauge := s.phase == offline, s.opening.Gauge
	s.mu.Unlock()
	return failed || gauge.Crowded()
}

// Status returns the store's current state.
func (s *Store) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := Status{
		Name: s.name, Driver: s.description.Name, Class: s.opening.Class, Sealed: s.Sealed(),
		Phase: s.phase.String(), Cause: s.cause, Since: s.since, Epoch: s.epoch,
		Waiting: s.pendingBytes, Counts: s.counts, BatchTime: s.batchTime, Damage: s.opening.Damage, Remote: s.remote,
	}
	if s.phase == online && s.stall.stalled() {
		status.Phase = "stalled"
		status.Cause = errStalled
	}
	if status.Cause == nil {
		status.Cause = s.rebuildObstacle()
	}
	return status
}

// Close waits for the pending batches and closes the store. Its sessions accept no more batches. If ctx ends first, the
// remaining batches fail.
func (s *Store) Close(ctx context.Context) (storage.State, error) {
	s.closeIncarnation(ctx)
	s.mu.Lock()
	if s.closing {
		s.mu.Unlock()
		return storage.State{}, storage.ErrClosed
	}
	s.closing = true
	for session := range s.sessions {
		session.closed = true
	}
	waitErr := s.waitLocked(ctx, func() bool { return s.queue.len() == 0 })
	s.setPhaseLocked(closed, storage.ErrClosed)
	s.mu.Unlock()
	s.cancel()
	<-s.recoveryDone
	s.drainers.Wait()
	s.awaitSubmission() // a submission to the driver may still use its batch
	s.ahead.close()
	state, err := s.inner.Close(ctx)
	var left []batchFailure
	s.mu.Lock()
	for _, pb := range s.queue.all() {
		left = append(left, pb.abandoned(storage.ErrClosed))
		s.releaseLocked(pb)
	}
	s.queue.replace(nil)
	s.mu.Unlock()
	s.reportFailures(left)
	return state, errors.Join(waitErr, err)
}

// setPhaseLocked changes the phase, unless the store is closed.
func (s *Store) setPhaseLocked(p phase, cause error) {
	if s.phase == closed {
		return
	}
	if p != offline || s.phase != offline { // a new cause is no new outage
		s.since = s.clock.Now()
	}
	s.phase = p
	s.cause = cause
	if p == online && s.returned != nil {
		close(s.returned)
		s.returned = nil
	}
	s.passTurnsLocked()
	s.changed.Broadcast()
}

// waitLocked waits until holds returns true or ctx ends. It calls holds with mu held, and releases mu while it waits.
func (s *Store) waitLocked(ctx context.Context, holds func() bool) error {
	if holds() {
		return nil
	}
	stop := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})
	defer stop()
	for !holds() {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("waiting for store %q: %w", s.name, err)
		}
		s.changed.Wait()
	}
	return nil
}
