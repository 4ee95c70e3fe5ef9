package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/storelimit"
	"github.com/trellismq/trellis/plugins/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

// Stores are the stores of a server, as its configuration names them. They are safe for
// concurrent use; Prepare and what comes of it must be called by one goroutine at a time.
type Stores struct {
	drivers Drivers
	clock   clock.Clock
	log     *slog.Logger
	limit   atomic.Int64 // of the plan, for drivers to read at any time

	mu        sync.RWMutex
	plan      *Plan // what is open
	open      map[string]*opened
	catalogue *Catalogue // nil until something is open
}

// opened is a store with what goes on beside it.
type opened struct {
	planned Planned
	store   *Store
	scrub   *scrubber
}

// NewStores makes stores of which none is open until a configuration is prepared and committed.
func NewStores(drivers Drivers, c clock.Clock, log *slog.Logger) *Stores {
	return &Stores{drivers: drivers, clock: c, log: log, plan: new(Plan), open: make(map[string]*opened)}
}

// Why a reload is refused.
var (
	errStoreChanges = errors.New("config reload not supported for the settings of a store")
	errDirChanges   = errors.New("config reload not supported for the directory of the catalogue of stores")
)

// Prepare implements config.Owner: it opens stores that are new. A store whose settings
// changed is refused; which store has which role, and which stores there are, may change.
func (s *Stores) Prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	plan, err := NewPlan(next, s.drivers)
	if err != nil {
		return nil, err
	}
	change := &change{stores: s, plan: plan, fresh: make(map[string]*opened), held: make(map[string][]placed)}
	if s.catalogue != nil && len(plan.Stores) > 0 && plan.dir != s.plan.dir {
		return nil, errDirChanges
	}
	if err := change.openCatalogue(); err != nil {
		return nil, err
	}
	if change.catalogue != nil {
		err = plan.recoverMove(ctx, s.log, change.catalogue)
	}
	if err == nil {
		err = change.keepImplicit(cmp.Or(change.catalogue, s.catalogue))
	}
	if err == nil {
		err = change.add(ctx)
	}
	if err != nil {
		change.Abort()
		return nil, err
	}
	return change, nil
}

// change is a set of stores that is ready.
type change struct {
	stores    *Stores
	plan      *Plan
	fresh     map[string]*opened
	held      map[string][]placed // in the fresh ones
	catalogue *Catalogue          // nil: the one there is
	committed atomic.Bool
}

// limit is the size limit for the stores that this change opens. Once it is committed, they follow later reloads.
func (c *change) limit() int64 {
	if c.committed.Load() {
		return c.stores.limit.Load()
	}
	return c.plan.limit
}

// add opens the stores that are new, and finds out what they hold.
func (c *change) add(ctx context.Context) error {
	ctx = storelimit.With(ctx, c.limit)
	for _, planned := range c.plan.Stores {
		held := c.stores.open[planned.Name]
		switch {
		case held == nil && planned.shared:
		case held == nil:
			catalogue := cmp.Or(c.catalogue, c.stores.catalogue)
			fresh, logs, err := planned.openListed(ctx, c.stores.clock, c.stores.log, catalogue, false)
			if c.plan.clustered && planned.unopenable(err) {
				if err := c.stores.setAsideReplicas(&planned, catalogue, err); err != nil {
					return err
				}
				fresh, logs, err = planned.openListed(ctx, c.stores.clock, c.stores.log, catalogue, false)
			}
			if planned.locked(err) {
				c.stores.log.Warn("The store is offline until its key is configured; its data is unchanged", "store", planned.Name, "error", err)
				continue
			}
			if err != nil {
				return err
			}
			c.fresh[planned.Name] = &opened{planned: planned, store: fresh}
			if err := fresh.Finished(ctx); err != nil {
				return err
			}
			c.held[planned.Name] = logs
		case !held.planned.same(&planned):
			return fmt.Errorf("%v: store %q: %w", planned.Pos, planned.Name, errStoreChanges)
		}
	}
	return nil
}

// locked reports whether a store that serves without being configured cannot be opened for want of its key. The server
// does without it then, as if nothing was stored.
func (p *Planned) locked(err error) bool {
	return p.Pos.IsZero() && (errors.Is(err, ErrSealed) || errors.Is(err, seal.ErrKey))
}

// openCatalogue opens the catalogue, if it is the first time that something is stored. It comes before the stores: a
// server that is started twice must not take them away from the first.
func (c *change) openCatalogue() error {
	if c.stores.catalogue != nil || len(c.plan.Stores) == 0 {
		return nil
	}
	fresh, err := OpenCatalogue(c.plan.dir)
	if errors.Is(err, ErrCatalogue) {
		c.stores.log.Error("Rebuilding the catalogue of logs from the stores", "error", err)
	} else if err != nil {
		return err
	}
	c.catalogue = fresh
	return nil
}

// placed is a log as the catalogue knows it.
type placed struct {
	id    storage.LogID
	label string
}

// identities lists all logs of a store.
func (s *Store) identities(ctx context.Context) ([]placed, error) {
	var all []placed
	err := storage.EachLog(ctx, s.inner, func(l *storage.LogInfo) error {
		all = append(all, placed{l.ID, l.Label})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing the logs of store %q: %w", s.name, err)
	}
	return all, nil
}

// learn makes the catalogue say of a store that was opened what it holds.
func (s *Stores) learn(store *Store, held []placed) error {
	name := store.name
	known := make(map[storage.LogID]bool)
	for _, id := range s.catalogue.In(name) {
		known[id] = true
	}
	for _, l := range held {
		delete(known, l.id)
		where, placed := s.catalogue.Where(l.id)
		if adopted := where == Implicit && name == s.plan.adopter; placed && where != name && !adopted {
			s.log.Warn("A log exists in two stores", "log", l.id, "used", where, "left", name)
			continue
		}
		if err := s.catalogue.Place(l.id, name, l.label); err != nil {
			return err
		}
	}
	for id := range known { // placed, and never created
		if err := s.catalogue.Forget(id); err != nil {
			return err
		}
	}
	if !store.persistent() {
		return nil
	}
	if len(known) > 0 {
		s.log.Info("Forgetting logs whose creation or deletion was interrupted", "store", name, "logs", len(known))
	}
	return s.catalogue.confirm(name, held)
}

// Commit implements config.Change.
func (c *change) Commit() {
	s := c.stores
	s.mu.Lock()
	if c.catalogue != nil {
		s.catalogue = c.catalogue
	}
	var gone []*opened
	for name, held := range s.open {
		if c.plan.find(name) == nil {
			gone = append(gone, held)
			delete(s.open, name)
		}
	}
	for name, held := range c.fresh {
		held.scrub = startScrubber(held.store, held.planned.Scrub)
		s.open[name] = held
	}
	volatile := s.open[c.plan.Of(Default)]
	if volatile != nil && (volatile.store.persistent() || c.plan.Of(Default) == s.plan.Of(Default)) {
		volatile = nil
	}
	s.plan = c.plan
	s.limit.Store(c.plan.limit)
	c.committed.Store(true)
	var idle *Catalogue
	if len(c.plan.Stores) == 0 {
		idle = s.catalogue
		s.catalogue = nil
	}
	s.mu.Unlock()
	for name, held := range c.fresh {
		s.announce(held)
		if err := s.learn(held.store, c.held[name]); err != nil {
			s.log.Error("The catalogue of logs could not be written", "error", err)
		}
	}
	for _, name := range s.Shared() {
		if s.Store(name) == nil {
			s.forgetShared(name)
		}
	}
	c.held = nil // the stores keep c for its limit
	if volatile != nil {
		s.log.Warn("The default store is volatile: new streams with file storage are lost at the next restart",
			"store", volatile.planned.Name)
	}
	for _, held := range gone {
		s.retire(context.Background(), held)
		if held.planned.shared {
			s.forgetShared(held.planned.Name)
		}
		s.log.Info("Storage closed", "store", held.planned.Name)
	}
	if idle != nil {
		s.shutCatalogue(idle)
	}
	for name, logs := range s.Missing() {
		log := s.log.With("store", name, "logs", logs)
		if name != Implicit && c.plan.Of(Default) == Implicit {
			log = log.With("remedy", "configure the store again; to do without it, then stop the server and run: "+
				c.plan.migrateCommand(name, Implicit))
		}
		log.Warn("Logs are offline: their store is not configured")
	}
	s.reportImplicit()
}

// announce tells of a store that was opened.
func (s *Stores) announce(held *opened) {
	status := held.store.Status()
	s.log.Info("Storage opened", "store", status.Name, "driver", status.Driver, "survives", status.Class.String(), "sealed", status.Sealed)
}

// Abort implements config.Change.
func (c *change) Abort() {
	for _, held := range c.fresh {
		c.stores.shut(context.Background(), held)
	}
	if c.catalogue != nil {
		_ = c.catalogue.Close() // nothing waits in it
	}
}

// shut closes a store, and reports whether that went well.
func (s *Stores) shut(ctx context.Context, held *opened) bool {
	if held.scrub != nil {
		held.scrub.stop()
	}
	_, err := held.store.Close(ctx)
	if err != nil {
		s.log.Error("Storage was not closed properly", "store", held.planned.Name, "error", err)
	}
	return err == nil
}

// retire closes a store that was in use, and leaves the catalogue with what it holds from then on.
func (s *Stores) retire(ctx context.Context, held *opened) {
	if held.planned.shared {
		s.shut(ctx, held)
		return
	}
	store, catalogue := held.store, held.store.catalogue
	var logs []placed
	err := store.Status().Cause
	if store.persistent() && err == nil {
		logs, err = store.identities(ctx)
	}
	if closed := s.shut(ctx, held); store.persistent() && (err != nil || !closed) {
		return // the next start finds out
	}
	err = catalogue.confirm(store.name, logs)
	for id, p := range catalogue.entries() {
		if p.store == store.name && p.state != logConfirmed {
			err = cmp.Or(err, catalogue.Forget(id))
		}
	}
	if err != nil {
		s.log.Error("The catalogue of logs could not be written", "error", err)
	}
}

// Store returns the store of a name, or nil.
func (s *Stores) Store(name string) *Store {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if held := s.open[name]; held != nil {
		return held.store
	}
	return nil
}

// Locked tells whether the server does without a store for want of its key.
func (s *Stores) Locked(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	planned := s.plan.find(name)
	return s.open[name] == nil && planned != nil && !planned.shared
}

// Of returns the store that has a role, or nil if nothing is stored.
func (s *Stores) Of(r Role) *Store {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if held := s.open[s.plan.Of(r)]; held != nil {
		return held.store
	}
	return nil
}

// Catalogue says where logs lie; nil if nothing is stored.
func (s *Stores) Catalogue() *Catalogue {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.catalogue
}

// Statuses tells how the stores are, by name.
func (s *Stores) Statuses() []Status {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []Status
	for _, held := range s.open {
		status := held.store.Status()
		status.Roles = s.rolesOf(status.Name)
		if held.scrub != nil {
			status.Scrub = held.scrub.progress()
		}
		if s.catalogue != nil {
			status.Logs = len(s.catalogue.In(status.Name))
		}
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// rolesOf lists what a store is used for.
func (s *Stores) rolesOf(name string) []Role {
	var all []Role
	for _, r := range Roles() {
		if s.plan.Of(r) == name {
			all = append(all, r)
		}
	}
	return all
}

// Missing counts the logs that lie in stores which the configuration does not name.
func (s *Stores) Missing() map[string]int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.catalogue == nil {
		return nil
	}
	counts := s.catalogue.Stores()
	for name := range s.open {
		delete(counts, name)
	}
	return counts
}

// Close closes all stores.
func (s *Stores) Close(ctx context.Context) {
	s.mu.Lock()
	all := s.open
	s.open = make(map[string]*opened)
	catalogue := s.catalogue
	s.catalogue = nil
	s.mu.Unlock()
	for _, held := range all {
		s.retire(ctx, held)
	}
	if catalogue != nil {
		s.shutCatalogue(catalogue)
	}
}

func (s *Stores) shutCatalogue(c *Catalogue) {
	if err := c.Close(); err != nil {
		s.log.Error("The catalogue of logs was not closed properly", "error", err)
	}
}
