package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// Stores manages the configured stores of a server. It is safe for concurrent use, but calls to Prepare and to the
// Change that it returns must not overlap.
type Stores struct {
	drivers Drivers
	clock   clock.Clock
	log     *slog.Logger
	limit   atomic.Int64 // the plan's limit, which drivers may read at any time
	cache   *pagecache.Cache

	mu        sync.RWMutex
	plan      *Plan // the committed plan
	open      map[string]*managedStore
	catalogue *Catalogue // nil while the plan has no stores
	// closed is the catalogue after Close. A stream whose store has stalled can outlast that, and still consult it.
	closed *Catalogue
}

// managedStore is an open store with its plan and its scrubber.
type managedStore struct {
	planned Planned
	store   *Store
	scrub   *scrubber
}

// NewStores returns an empty Stores. It opens stores when a configuration is prepared.
func NewStores(drivers Drivers, c clock.Clock, log *slog.Logger) *Stores {
	return &Stores{
		drivers: drivers, clock: c, log: log, cache: pagecache.New(pagecache.DefaultLimit),
		plan: new(Plan), open: make(map[string]*managedStore),
	}
}

// IndexCache returns the cache of index pages that the stores share with the stream engine. Internal use: only the
// server needs it.
func (s *Stores) IndexCache() *pagecache.Cache { return s.cache }

// Errors that refuse a reload.
var (
	errStoreChanges = errors.New("config reload not supported for the settings of a store")
	errDirChanges   = errors.New("config reload not supported for the directory of the catalogue of stores")
)

// Prepare implements config.Owner. It opens the new stores. A reload may add and remove stores and reassign roles, but
// must not change a store's settings, except for its credentials and its plugin.
func (s *Stores) Prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	return s.PrepareInUse(ctx, next, noUsers{})
}

// PrepareInUse is Prepare for stores that may have live data, and refuses to close those that do. Internal use: only
// the server needs it.
func (s *Stores) PrepareInUse(ctx context.Context, next *config.Options, users storeUsers) (config.Change, error) {
	plan, err := NewPlan(next, s.drivers)
	if err != nil {
		return nil, err
	}
	ctx = withRole(ctx, claim.Server)
	change := &change{
		stores: s, plan: plan, users: users,
		opened: make(map[string]*managedStore), logs: make(map[string][]labeledLog),
	}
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
		err = change.checkLiveData(ctx)
	}
	if err == nil {
		err = change.openNew(ctx)
	}
	if err == nil {
		err = change.checkOldCopies(cmp.Or(change.catalogue, s.catalogue))
	}
	if err == nil {
		err = change.updateKept(ctx)
	}
	if err != nil {
		change.Abort()
		return nil, err
	}
	return change, nil
}

// change is a prepared configuration, whose new stores are open but not yet in use.
type change struct {
	stores      *Stores
	plan        *Plan
	users       storeUsers
	opened      map[string]*managedStore // the stores that this change has opened
	logs        map[string][]labeledLog  // the logs in those stores
	catalogue   *Catalogue               // set only if this change has opened the catalogue
	kept        []keptStore              // the stores that stay open
	edited      []*Store                 // the shared stores that must be closed to get their new settings
	credentials []func()                 // each gives an open store its new credentials
	committed   atomic.Bool
}

// limit is the size limit for the stores that this change opens. Once it is committed, they follow later reloads.
func (c *change) limit() int64 {
	if c.committed.Load() {
		return c.stores.limit.Load()
	}
	return c.plan.limit
}

// openNew opens the stores that are not open yet, and lists their logs.
func (c *change) openNew(ctx context.Context) error {
	ctx = storage.WithSpace(ctx, storage.Space{Limit: c.limit})
	ctx = pagecache.With(ctx, c.stores.cache)
	for _, planned := range c.plan.Stores {
		if err := c.checkTablesAreFree(ctx, &planned); err != nil {
			return err
		}
		managed := c.stores.open[planned.Name]
		switch {
		case managed == nil && planned.shared:
		case managed == nil:
			fresh, logs, err := c.open(ctx, &planned)
			implicitIsTaken := planned.Name == Implicit && errors.Is(err, storage.ErrLocked)
			if implicitIsTaken && c.plan.movesFromTemporaryDir() {
				c.stores.log.Warn("Another server uses the default store directory, so nothing moves from it",
					"dir", planned.path())
				c.plan = c.plan.excludeImplicit()
				continue
			}
			if planned.lacksKey(err) {
				c.stores.log.Warn("The store is offline until its key is configured; its data is unchanged",
					"store", planned.Name, "error", err)
				continue
			}
			if err != nil {
				return c.plan.explainUnsealed(err, &planned)
			}
			c.opened[planned.Name] = &managedStore{planned: planned, store: fresh}
			if err := fresh.Finished(ctx); err != nil {
				return err
			}
			if fresh.Successor() == "" {
				c.logs[planned.Name] = logs
			}
		default:
			err := c.checkKept(managed, &planned)
			if err != nil {
				err = c.editByClosing(managed, &planned, err)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// lacksKey reports whether err means that the key of a built-in store is missing or wrong. The server then runs without
// that store.
func (p *Planned) lacksKey(err error) bool {
	return p.Pos.IsZero() && (errors.Is(err, ErrSealed) || errors.Is(err, seal.ErrKey))
}

// openCatalogue opens the catalogue when the first store is configured. It runs before any store is opened, so that a
// server that is started twice cannot take the stores from the first instance.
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

// labeledLog is a log's ID and label.
type labeledLog struct {
	id    storage.LogID
	label string
}

// allLogs lists all logs of the store.
func (s *Store) allLogs(ctx context.Context) ([]labeledLog, error) {
	var all []labeledLog
	err := storage.EachLog(ctx, s.inner, func(l *storage.LogInfo) error {
		if isTieredManifest(l.ID) {
			return errUnwrapped
		}
		all = append(all, labeledLog{l.ID, l.Label})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing the logs of store %q: %w", s.name, err)
	}
	return all, nil
}

// reconcileCatalogue updates the catalogue to match the logs of a store that was just opened.
func (s *Stores) reconcileCatalogue(store *Store, held []labeledLog) error {
	name := store.name
	known := make(map[storage.LogID]bool)
	for _, id := range s.catalogue.In(name) {
		known[id] = true
	}
	entries := s.catalogue.entries()
	for _, l := range held {
		delete(known, l.id)
		where, listed := s.catalogue.Where(l.id)
		adopted := where == Implicit && name == s.plan.adopter
		if listed && where != name && !adopted {
			s.log.Warn("A log exists in two stores", "log", l.id, "used", where, "left", name)
			continue
		}
		label := l.label
		if entry := entries[l.id]; entry.store == name && path.Base(entry.label) == path.Base(label) {
			label = entry.label // after a change of the stream's account, only the catalogue has the new one
		}
		if err := s.catalogue.Place(l.id, name, label); err != nil {
			return err
		}
	}
	for id := range known { // listed, but not in the store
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
	var gone []*managedStore
	for name, managed := range s.open {
		if c.plan.find(name) == nil {
			gone = append(gone, managed)
			delete(s.open, name)
		}
	}
	for name, managed := range c.opened {
		managed.scrub = startScrubber(managed.store, managed.planned.Scrub)
		s.open[name] = managed
	}
	volatile := s.open[c.plan.Of(Default)]
	if volatile != nil && (volatile.store.persistent() || c.plan.Of(Default) == s.plan.Of(Default)) {
		volatile = nil
	}
	before := s.plan
	s.plan = c.plan
	s.limit.Store(c.plan.limit)
	s.cache.SetLimit(cmp.Or(c.plan.indexCache, pagecache.DefaultLimit))
	c.committed.Store(true)
	var idle *Catalogue
	if len(c.plan.Stores) == 0 {
		idle = s.catalogue
		s.catalogue = nil
	}
	s.mu.Unlock()
	for _, commit := range c.credentials {
		commit()
	}
	for _, store := range c.edited {
		store.noteEdit()
	}
	for name, managed := range c.opened {
		s.logOpened(managed)
		if err := s.reconcileCatalogue(managed.store, c.logs[name]); err != nil {
			s.log.Error("The catalogue of logs could not be written", "error", err)
		}
	}
	if c.catalogue != nil {
		_ = c.catalogue.Forget(incompleteMarker) // if it stays, no store is set aside
		s.recordWorkdir()
	}
	for _, name := range s.Shared() {
		if s.Store(name) == nil {
			s.forgetShared(name)
		}
	}
	if volatile != nil {
		s.log.Warn("The default store is volatile: new streams with file storage are lost at the next restart",
			"store", volatile.planned.Name)
	}
	for _, managed := range gone {
		s.closeRemoved(managed)
	}
	if idle != nil {
		s.closeCatalogue(idle)
	}
	s.eraseImplicit(context.Background(), s.catalogue)
	c.reportMissing()
	c.logs = nil // the stores keep c for its limit
	c.reportLeftBehind(before)
	s.reportImpliedDefault(before)
	s.reportImplicit()
	s.reportReplicaStore()
}

// reportMissing logs the stores that hold logs and are not open.
func (c *change) reportMissing() {
	for name, logs := range c.stores.Missing() {
		log := c.stores.log.With("store", name, "logs", logs)
		switch renamed := c.renamedStore(name); {
		case c.stores.Locked(name):
			log.Warn("Logs are offline: the encryption key of their store is missing or wrong")
			continue
		case name == Implicit:
		case renamed != nil && renamed.written != nil:
			old := *renamed
			old.Name = name
			log = log.With("remedy", fmt.Sprintf("if you have renamed it to %q, stop the server. %s",
				renamed.Name, renameAdvice(c.plan, &old, renamed)))
		case c.plan.Of(Default) == Implicit:
			log = log.With("remedy", "configure the store again; to do without it, then stop the server and run: "+
				c.plan.migrateCommand(name, Implicit))
		}
		log.Warn("Logs are offline: their store is not configured")
	}
}

// logOpened logs that a store was opened.
func (s *Stores) logOpened(managed *managedStore) {
	status := managed.store.Status()
	s.log.Info("Storage opened", "store", status.Name, "driver", status.Driver,
		"survives", status.Class.String(), "sealed", status.Sealed)
	managed.logLacks()
	if current := managed.store.Successor(); current != "" {
		s.log.Warn("The store holds an old copy from a migration, which is not served. Its first write deletes that; "+
			"to keep it, take the store out of the configuration", "store", status.Name, "current", current)
	}
}

// Abort implements config.Change.
func (c *change) Abort() {
	c.revertPlugins()
	for _, managed := range c.opened {
		c.stores.closeStore(context.Background(), managed)
	}
	if c.catalogue != nil {
		_ = c.catalogue.Close() // it has no unsynced writes that matter
	}
}

// closeStore closes a store, and reports whether that succeeded.
func (s *Stores) closeStore(ctx context.Context, managed *managedStore) bool {
	if managed.scrub != nil {
		managed.scrub.stop()
	}
	_, err := managed.store.Close(ctx)
	if err != nil {
		s.log.Error("Storage was not closed properly", "store", managed.planned.Name, "error", err)
	}
	return err == nil
}

// closeAndRecord closes a store that was in use, and updates the catalogue with the logs that remain in it.
func (s *Stores) closeAndRecord(ctx context.Context, managed *managedStore) {
	if managed.planned.shared {
		s.closeStore(ctx, managed)
		return
	}
	store, catalogue := managed.store, managed.store.catalogue
	var logs []labeledLog
	err := store.Status().Cause
	if store.persistent() && err == nil {
		logs, err = store.allLogs(ctx)
	}
	if closed := s.closeStore(ctx, managed); store.persistent() && (err != nil || !closed) {
		return // the next start reconciles the catalogue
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

// Store returns the open store with the given name, or nil.
func (s *Stores) Store(name string) *Store {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if managed := s.open[name]; managed != nil {
		return managed.store
	}
	return nil
}

// Locked reports whether the server runs without a store because its key is missing or wrong.
func (s *Stores) Locked(name string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	planned := s.plan.find(name)
	return s.open[name] == nil && planned != nil && !planned.shared
}

// Of returns the store that has a role, or nil if it is not open.
func (s *Stores) Of(r Role) *Store {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if managed := s.open[s.plan.Of(r)]; managed != nil {
		return managed.store
	}
	return nil
}

// Catalogue returns the catalogue, or nil if there are no stores.
func (s *Stores) Catalogue() *Catalogue {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return cmp.Or(s.catalogue, s.closed)
}

// Statuses returns the status of every open store, sorted by name.
func (s *Stores) Statuses() []Status {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []Status
	for _, managed := range s.open {
		status := managed.store.Status()
		status.Roles = s.rolesOf(status.Name)
		if managed.scrub != nil {
			status.Scrub = managed.scrub.progress()
		}
		if s.catalogue != nil {
			status.Logs = s.catalogue.Stores()[status.Name]
		}
		all = append(all, status)
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// rolesOf returns the roles of a store.
func (s *Stores) rolesOf(name string) []Role {
	var all []Role
	for _, r := range Roles() {
		if s.plan.Of(r) == name {
			all = append(all, r)
		}
	}
	return all
}

// Missing returns, by store name, the number of catalogued logs in stores that are not open.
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
	s.open = make(map[string]*managedStore)
	catalogue := s.catalogue
	s.catalogue = nil
	s.closed = catalogue
	s.mu.Unlock()
	var closing sync.WaitGroup // so that a stalled store keeps no other open
	for _, managed := range all {
		closing.Go(func() { s.closeAndRecord(ctx, managed) })
	}
	closing.Wait()
	if all[Implicit] != nil {
		s.eraseImplicit(ctx, catalogue)
	}
	if catalogue != nil {
		s.closeCatalogue(catalogue)
	}
}

func (s *Stores) closeCatalogue(c *Catalogue) {
	if err := c.Close(); err != nil {
		s.log.Error("The catalogue of logs was not closed properly", "error", err)
	}
}
