package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// probeInterval is the time between two reads from a shared store whose driver does not watch it.
const probeInterval = time.Second

// probeKey names a document that never exists, so that its deletion is a write without an effect.
var probeKey = []byte("trellis.probe")

// reachWatch follows whether a shared store answers its owner. It is guarded by Store.mu.
type reachWatch struct {
	reporter silenceReporter
	batches  uint64    // the applied batches at the last call of Store.Silence
	wroteAt  time.Time // when such a call last found more of them

	// The first and the latest of the failed attempts in a row to reopen the store while it answered. See RejectedFor.
	firstRejected, lastRejected time.Time
	awaitsEdit                  bool // see AwaitsEdit
}

// silenceReporter is a driver's store that keeps testing its way to the data.
type silenceReporter interface {
	// Silence returns how long these tests have had no answer. It does not block.
	Silence() time.Duration
}

// watchReach makes Silence report a store that does not answer.
func (s *Store) watchReach() {
	reporter, watchesItself := s.inner.(silenceReporter)
	if !watchesItself {
		p := &prober{store: s}
		s.drainers.Go(func() { p.run(s.ctx) })
		reporter = p
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reach.reporter = reporter
}

// Silence returns how long a shared store has neither answered a test nor applied a batch. A batch counts from the
// first call that sees it. Internal use: only the store's owner in a cluster needs it.
func (s *Store) Silence() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := &s.reach
	if w.reporter == nil {
		return 0
	}
	if w.batches != s.counts.Batches {
		w.batches = s.counts.Batches
		w.wroteAt = time.Now()
	}
	return min(w.reporter.Silence(), time.Since(w.wroteAt))
}

// RejectedFor returns how long a shared store has answered its tests, but has failed each attempt to reopen it, as a
// read-only database does. Internal use: only the store's owner in a cluster needs it.
func (s *Store) RejectedFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.phase != offline {
		return 0
	}
	return s.reach.lastRejected.Sub(s.reach.firstRejected)
}

// AwaitsEdit reports whether a reload has changed a shared store while it was down, for example to the address of a
// restored database. The change applies when the store is opened again, so its owner must close it. Internal use: only
// the store's owner in a cluster needs it.
func (s *Store) AwaitsEdit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reach.awaitsEdit
}

func (s *Store) noteEdit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reach.awaitsEdit = true
}

// mayCloseForEdit reports whether a shared store is down, or is about to be closed anyway.
func (m *managedStore) mayCloseForEdit() bool {
	s := m.store
	s.mu.Lock()
	defer s.mu.Unlock()
	isDown := s.phase == offline && !errors.Is(s.cause, storage.ErrFull)
	return m.planned.shared && (isDown || s.reach.awaitsEdit)
}

// noteFailedReopenLocked is called before the store goes offline, or stays so.
func (s *Store) noteFailedReopenLocked() {
	w := &s.reach
	w.lastRejected = s.clock.Now()
	isAnswering := w.reporter != nil && w.reporter.Silence() < probeInterval
	if s.phase != offline || w.firstRejected.IsZero() || !isAnswering {
		w.firstRejected = w.lastRejected
	}
}

// ProbeWrite writes a batch that changes nothing. Internal use: only the store's owner in a cluster needs it.
func (s *Store) ProbeWrite(ctx context.Context) error {
	return s.writeSynced(ctx, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: probeKey}})
}

// Probe opens a shared store for reading, on new connections, and returns the ID of its data. Unless mayTakeOver is
// set, it refuses to call a driver that might fence the owner. Internal use: only the servers of a cluster need it.
func (s *Stores) Probe(ctx context.Context, name string, mayTakeOver bool) (dataID string, err error) {
	s.mu.RLock()
	planned := s.plan.find(name)
	s.mu.RUnlock()
	if planned == nil || !planned.shared {
		return "", fmt.Errorf("store %q is not a shared store", name)
	}
	if !mayTakeOver && !honoursClaims(planned.Driver.Describe()) {
		return "", storefault.ErrMayTakeOver
	}
	if owned := s.Store(name); owned != nil && owned.supervisedPlugin() != nil {
		// A second process would work even while the one that has the store is frozen.
		if err := owned.supervisedPlugin().AwaitHealthy(ctx); err != nil {
			return "", err
		}
	}
	ctx = readonly.RequestProbe(storage.RequireExisting(ctx))
	opened, err := planned.open(ctx, s.clock, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		return "", err
	}
	defer opened.Close(ctx) // nothing was written
	list, err := opened.documents(ctx, opened.inner, dataIDKey, keyAfter(dataIDKey), 1)
	if err != nil || len(list) == 0 {
		return "", err
	}
	return string(list[0].Value), nil
}

// prober is the silenceReporter for a plugin, which may itself be down.
type prober struct {
	store      *Store
	unanswered atomic.Pointer[time.Time] // when the first read began that has not succeeded; nil if there is none
}

func (p *prober) run(ctx context.Context) {
	s := p.store
	for wait.Sleep(ctx, probeInterval) {
		p.unanswered.CompareAndSwap(nil, new(time.Now()))
		// The range is empty, so a driver that tests its way to the data anyway can answer without a query.
		if _, err := s.inner.Documents(ctx, dataIDKey, dataIDKey, 1); err == nil {
			p.unanswered.Store(nil)
		}
	}
}

func (p *prober) Silence() time.Duration {
	since := p.unanswered.Load()
	if since == nil {
		return 0
	}
	return time.Since(*since)
}
