package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/store/seal"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// errRolledBack: a loss that Deferred allows, or that a failover has caused.
var errRolledBack = errors.New("completed batches were lost when the store stopped")

// Options is what a store is opened with.
type Options struct {
	Name     string // as the configuration names it
	Driver   storage.Driver
	Settings *option.Settings
	Host     host.Host
	// Master seals what is stored; nil leaves it as it is.
	Master *seal.Master
	// Budget is how many bytes of batches may be on their way; 0 is DefaultBudget.
	Budget int
	Clock  clock.Clock // default: the machine's
	Log    *slog.Logger

	catalogue *Catalogue
}

// DefaultBudget is the number of bytes that may be on their way in one store.
const DefaultBudget = 64 << 20

// batchOverhead is what a batch counts for in the budget besides its bytes.
const batchOverhead = 256

// Store keeps one driver's store open. It is safe for concurrent use.
type Store struct {
	name        string
	description storage.Description
	sealer      *seal.Sealer
	budget      int
	clock       clock.Clock
	log         *slog.Logger
	inner       storage.Store
	catalogue   *Catalogue // is told when logs are created and dropped; may be nil

	running context.Context    // ends with the store
	recover chan struct{}      // tells the recoverer that the store stopped
	end     context.CancelFunc // ends the recoverer
	ended   chan struct{}      // closed by it

	incarnating sync.Mutex // guards incarnation, and is taken before handing
	incarnation incarnationDocument

	// handing is held while a batch gets its number and is handed to the driver. It
	// is taken before mu.
	handing sync.Mutex

	mu           sync.Mutex
	changed      sync.Cond // of all that follows
	phase        phase
	cause        error     // why it is not online
	since        time.Time // of the phase
	opening      storage.Opening
	epoch        uint64
	number       uint64 // of the last batch handed over; guarded by handing
	sessions     map[*Session]struct{}
	sessionEpoch uint64 // the last one given to a session
	flights      flights
	flying       int  // batches that the driver has not answered for
	bytes        int  // of all flights
	fruitless    bool // nothing was done since the driver's store was taken up again
	trying       bool // the recoverer is at it
	attempts     uint64
	closing      bool
	views        []*view // of snapshots
	barriers     int     // of snapshots that are being taken: nothing is handed over
	releasing    bool    // somebody hands over what has waited for a snapshot
	releasers    sync.WaitGroup
	counts       Counts
	stall        stallWatch
	durable      position // of the last durable batch that is done
}

// phase is whether a store takes batches.
type phase uint8

const (
	online     phase = iota
	recovering       // stopped; batches are taken and wait
	offline          // cannot be written for now; nothing is taken
	closed
)

// String is the phase as monitoring shows it.
func (p phase) String() string {
	return [...]string{"online", "recovering", "offline", "closed"}[p]
}

// Counts is what a store has done since it was opened.
type Counts struct {
	Batches, Records, Bytes uint64 // done; bytes as Batch.Size
	Refused                 uint64 // batches
	Reopened                uint64 // times
	Damaged                 uint64 // reads that met damage
}

// Open opens a store with a driver.
func Open(ctx context.Context, o Options) (*Store, error) {
	inner, opening, err := o.Driver.Open(ctx, o.Settings, o.Host)
	if err != nil {
		return nil, fmt.Errorf("store %q: %w", o.Name, err)
	}
	running, end := context.WithCancel(context.Background())
	s := &Store{
		name: o.Name, description: o.Driver.Describe(), budget: o.Budget,
		clock: o.Clock, log: o.Log, inner: inner, catalogue: o.catalogue,
		running: running, recover: make(chan struct{}, 1), end: end, ended: make(chan struct{}),
		opening: opening, epoch: opening.Epoch, sessions: make(map[*Session]struct{}),
		sessionEpoch: opening.Epoch * sessionEpochs, durable: positionOf(opening.Previous),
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
	if err := s.unlock(ctx, o.Master); err != nil {
		end()
		_, closing := inner.Close(ctx)
		return nil, fmt.Errorf("store %q: %w", o.Name, errors.Join(err, closing))
	}
	s.since = s.clock.Now()
	s.report(opening)
	if opening.Unwritable != nil {
		s.phase = offline
		s.cause = opening.Unwritable
		s.recover <- struct{}{}
	}
	go s.keep(running)
	return s, nil
}

// report logs what an opening found.
func (s *Store) report(opening storage.Opening) {
	for i := range opening.Damage {
		s.log.Error("Storage is damaged", "store", s.name, "error", &storage.DamageError{Damage: opening.Damage[i]},
			"acknowledged", opening.Damage[i].Acknowledged)
	}
	if opening.Unwritable != nil {
		s.log.Error("Storage is read-only", "store", s.name, "error", opening.Unwritable)
	}
}

// Name is the store's name in the configuration.
func (s *Store) Name() string { return s.name }

// Description is what its driver says of itself; the limits are those of the store, which sealing
// makes a little smaller.
func (s *Store) Description() storage.Description { return s.description }

// Sealed tells whether what is stored is sealed.
func (s *Store) Sealed() bool { return s.sealer != nil }

// Status is a store as monitoring shows it.
type Status struct {
	Name, Driver string
	Class        storage.Class
	Sealed       bool
	Phase        string // online, stalled, recovering, offline or closed
	Cause        error  // why it is not online
	Since        time.Time
	Epoch        uint64
	Waiting      int // bytes on their way
	Counts       Counts
	Damage       []storage.Damage // found when it was opened
	// Known only to Stores.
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

// Status tells how the store is.
func (s *Store) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := Status{
		Name: s.name, Driver: s.description.Name, Class: s.opening.Class, Sealed: s.Sealed(),
		Phase: s.phase.String(), Cause: s.cause, Since: s.since, Epoch: s.epoch,
		Waiting: s.bytes, Counts: s.counts, Damage: s.opening.Damage,
	}
	if s.phase == online && s.stall.stalled() {
		status.Phase = "stalled"
		status.Cause = errStalled
	}
	return status
}

// Close ends the store when its batches are done. Sessions fail from now on. If the context ends first, batches that
// wait are failed.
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
	waited := s.waitLocked(ctx, func() bool { return s.flights.len() == 0 })
	s.turnLocked(closed, storage.ErrClosed)
	s.mu.Unlock()
	s.end()
	<-s.ended
	s.releasers.Wait()
	state, err := s.inner.Close(ctx)
	var left []verdict
	s.mu.Lock()
	for _, f := range s.flights.all() {
		left = append(left, verdict{f, storage.ErrClosed})
		s.bytes -= f.size
	}
	s.flights.replace(nil)
	s.mu.Unlock()
	s.fail(left)
	return state, errors.Join(waited, err)
}

// turnLocked begins another phase. A store that is closed stays so.
func (s *Store) turnLocked(p phase, cause error) {
	if s.phase == closed {
		return
	}
	s.phase = p
	s.cause = cause
	s.since = s.clock.Now()
	s.changed.Broadcast()
}

// waitLocked waits until a condition on what mu guards holds.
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
