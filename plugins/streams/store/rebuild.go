package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// Delays between attempts to rebuild a database. Writes wait during each.
const (
	firstRebuildDelay = time.Second
	maxRebuildDelay   = 10 * time.Minute
)

// rebuildable is the driver's store for a SQLite database in a cluster. Rows on a malformed page can be neither read
// nor deleted, so no replica can be repaired in place. Its Reopen therefore copies the readable streams to a new
// database, and sets the old one aside.
type rebuildable struct {
	*rebuildOptions
	owner    *Store
	envelope []storage.Document                  // of a sealed store; the database may lose it
	obstacle atomic.Pointer[diagnosis.Condition] // why the last rebuild has failed, or nil

	gauge atomic.Pointer[storage.Gauge] // of current

	swapMu  sync.RWMutex   // held for reading during each call of current
	driver  storage.Driver // a reload can replace its plugin
	current storage.Store  // nil after it was closed, until its successor is open

	mu        sync.Mutex // guards the fields below
	damage    error      // why the next Reopen rebuilds the database, or nil
	notBefore time.Time
	backoff   wait.Backoff
}

var errRebuilding = errors.New("the database is being replaced")

// use calls the driver's store, and schedules a rebuild if that finds the database malformed.
func use[T any](r *rebuildable, call func(storage.Store) (T, error)) (result T, err error) {
	err = stoppedBy(errRebuilding)
	r.swapMu.RLock()
	if r.current != nil {
		result, err = call(r.current)
	}
	r.swapMu.RUnlock()
	due := r.schedule(err)
	if due {
		r.owner.mu.Lock()
		r.owner.noProgress = false // otherwise an idle store would go offline instead of being reopened
		r.owner.stopLocked(err)
		r.owner.mu.Unlock()
	}
	return result, err
}

// schedule reports whether an error has made a rebuild due.
func (r *rebuildable) schedule(err error) bool {
	if err == nil || !isStoreDamage(err) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.damage != nil || r.owner.clock.Now().Before(r.notBefore) {
		return false
	}
	r.damage = err
	return true
}

func (r *rebuildable) do(call func(storage.Store) error) error {
	_, err := use(r, func(s storage.Store) (struct{}, error) { return struct{}{}, call(s) })
	return err
}

func (r *rebuildable) Submit(b *storage.Batch, done func(error)) error {
	return r.do(func(s storage.Store) error {
		return s.Submit(b, func(err error) {
			r.schedule(err)
			done(err)
		})
	})
}

func (r *rebuildable) Sync(ctx context.Context) error {
	return r.do(func(s storage.Store) error { return s.Sync(ctx) })
}

func (r *rebuildable) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	return r.do(func(s storage.Store) error { return s.Read(ctx, q, f) })
}

func (r *rebuildable) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	return use(r, func(s storage.Store) ([]storage.LogInfo, error) { return s.Logs(ctx, from, n) })
}

func (r *rebuildable) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	return use(r, func(s storage.Store) ([]storage.Document, error) { return s.Documents(ctx, from, to, n) })
}

func (r *rebuildable) Check(ctx context.Context, cursor []byte, budget int64) (storage.CheckSlice, error) {
	return use(r, func(s storage.Store) (storage.CheckSlice, error) { return s.Check(ctx, cursor, budget) })
}

func (r *rebuildable) Close(ctx context.Context) (storage.State, error) {
	return use(r, func(s storage.Store) (storage.State, error) { return s.Close(ctx) })
}

// Reopen is the only method that changes current.
func (r *rebuildable) Reopen(ctx context.Context) (storage.Opening, error) {
	r.mu.Lock()
	damage := r.damage
	r.mu.Unlock()
	if damage != nil {
		defer r.endAttempt()
	}
	if damage == nil && r.current != nil {
		return use(r, func(s storage.Store) (storage.Opening, error) { return s.Reopen(ctx) })
	}
	if r.current != nil {
		if err := r.writeSuccessor(ctx); err != nil {
			r.owner.log.Error("The database is malformed and cannot be rebuilt yet; retrying",
				"store", r.planned.Name, "error", errors.Join(err, removeDatabase(r.planned.successorPath())))
			r.obstacle.Store(new(diagnosis.Wait("a rebuild", "is malformed, and cannot be rebuilt yet: "+err.Error(),
				"Start the servers with the other replicas, and free space for a second copy of the database. "+
					"If a damaged stream has no other replica, stop the server and run `trellis doctor -c FILE`.")))
			return r.current.Reopen(ctx)
		}
	}
	r.obstacle.Store(nil)
	return r.swap(ctx, damage)
}

// rebuildObstacle returns why a malformed database is still in use, or nil.
func (s *Store) rebuildObstacle() error {
	if r, ok := s.inner.(*rebuildable); ok {
		if obstacle := r.obstacle.Load(); obstacle != nil {
			return obstacle
		}
	}
	return nil
}

func (r *rebuildable) endAttempt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.damage = nil
	r.notBefore = r.owner.clock.Now().Add(r.backoff.Next())
}

// writeSuccessor copies the readable streams to a new database beside the malformed one.
func (r *rebuildable) writeSuccessor(ctx context.Context) error {
	path := r.planned.successorPath()
	p := planner{drivers: r.drivers, plan: new(Plan)}
	p.builtIn(r.planned.Name, sqliteDriver, textField("file", path), textField("sync", "interval"))
	if err := errors.Join(p.report.Err(), removeDatabase(path)); err != nil {
		return err
	}
	r.swapMu.RLock()
	driver := r.driver
	r.swapMu.RUnlock()
	to, opening, err := openDriver(ctx, driver, p.plan.Stores[0].Settings, r.host())
	if err != nil {
		return err
	}
	copier := salvager{owner: r.owner, from: r.current, to: to, epoch: opening.Epoch, replaceable: r.replaceable}
	err = copier.run(ctx, r.envelope)
	_, closeErr := to.Close(ctx)
	return errors.Join(err, closeErr, os.Remove(path+".lock"))
}

// swap replaces the database with its successor. After an error it can be called again.
func (r *rebuildable) swap(ctx context.Context, damage error) (storage.Opening, error) {
	r.swapMu.Lock()
	defer r.swapMu.Unlock()
	if r.current != nil {
		_, _ = r.current.Close(ctx) // it is malformed, and releases its files in any case
		r.current = nil
	}
	if exists(r.planned.successorPath()) && exists(r.planned.path()) {
		if err := r.planned.setAside(r.owner.clock, r.owner.log, damage); err != nil {
			return storage.Opening{}, err
		}
	}
	if err := r.planned.installSuccessor(); err != nil {
		return storage.Opening{}, err
	}
	next, opening, err := openDriver(storage.RequireExisting(ctx), r.driver, r.planned.Settings, r.host())
	if err != nil {
		return storage.Opening{}, err
	}
	r.current = next
	r.gauge.Store(new(opening.Gauge))
	opening.Previous = storage.State{} // so every session loads its state again
	return opening, nil
}

func (r *rebuildable) host() driverHost {
	return driverHost{r.owner.log.With("store", r.planned.Name), r.owner.clock}
}

// rebuildOptions is what a rebuild needs besides the open store.
type rebuildOptions struct {
	planned     *Planned
	drivers     Drivers
	replaceable storefault.Replaceable
}

// newRebuildOptions returns nil for a store that cannot be rebuilt.
func newRebuildOptions(ctx context.Context, p *Planned, drivers Drivers) *rebuildOptions {
	replaceable := storefault.ReplaceableFrom(ctx)
	if replaceable == nil || p.Driver.Describe().Name != sqliteDriver || p.path() == "" {
		return nil
	}
	return &rebuildOptions{p, drivers, replaceable}
}

// makeRebuildable wraps the driver's store of a Store that is being opened. It fails if the documents cannot be
// listed, because the server could not start with them.
func (s *Store) makeRebuildable(ctx context.Context, o *rebuildOptions) error {
	if _, err := s.CheckDocuments(ctx, func(storage.Damage) {}); err != nil {
		return err
	}
	envelope, err := s.inner.Documents(ctx, envelopeKey, keyAfter(envelopeKey), 1)
	r := &rebuildable{
		rebuildOptions: o, owner: s, envelope: envelope, current: s.inner, driver: o.planned.Driver,
		backoff: wait.Backoff{First: firstRebuildDelay, Limit: maxRebuildDelay},
	}
	s.inner = r
	if s.opening.Gauge != nil {
		r.gauge.Store(new(s.opening.Gauge))
		s.opening.Gauge = func() bool { return r.gauge.Load().Crowded() }
	}
	return err
}

func (p *Planned) successorPath() string { return p.path() + ".rebuilt" }

// installSuccessor ends a rebuild whose old database has been set aside. The successor is complete by then.
func (p *Planned) installSuccessor() error {
	if p.path() == "" || exists(p.path()) || !exists(p.successorPath()) {
		return nil
	}
	if err := fsync.Rename(p.successorPath(), p.path()); err != nil {
		return fmt.Errorf("installing the rebuilt database: %w", err)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// databaseFiles returns the files of a SQLite database, the main one last.
func databaseFiles(path string) []string { return []string{path + "-shm", path + "-wal", path} }

func removeDatabase(path string) error {
	for _, file := range databaseFiles(path) {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
