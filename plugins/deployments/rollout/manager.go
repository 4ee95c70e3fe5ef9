package rollout

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/sdk/storage"
)

// Candidate is a version of a transform with its module.
type Candidate struct {
	Owner, Name string
	Version     *api.Version
	Module      []byte // nil for a compiled-in driver
	Signatures  []signature.Signature
	// Committed says that the version has been accepted before, so its owner's budget must not refuse it.
	Committed bool
	// Returns says that an automatic rollback or a restore brings the version back. It may be older than the checks of
	// masks, and refusing it would leave its messages to a failing version, or to none.
	Returns bool
}

// Runtime runs transforms on one server. It is safe for concurrent use.
type Runtime interface {
	// Authorize checks a version against the server's policy. others counts the owner's other transforms.
	Authorize(c *Candidate, others int) error
	// Open opens a version, which has no effect until it is installed.
	Open(ctx context.Context, c *Candidate) (Instance, error)
	// OpenUnavailable returns a placeholder that fails on the messages of a version which cannot be opened.
	OpenUnavailable(ctx context.Context, c *Candidate, cause error) (Instance, error)
	// Remove stops the transform with a key, if it runs.
	Remove(key string)
}

// Instance is an open version.
type Instance interface {
	// Install replaces the running version of the transform atomically.
	Install()
	// Close releases the instance. If it is installed, it runs on until it is replaced.
	Close()
	// IsOutdated reports whether the server's policy would now give the version other limits than it has.
	IsOutdated() bool
	ModuleVersion() string
	Verdicts() observe.Verdicts
	StartShadow(ctx context.Context) (stop func() *observe.ShadowReport, err error)
	// BeginProbation samples the instance's messages, until EndProbation or Close. Compare runs previous on them.
	BeginProbation(previous Instance)
	EndProbation()
	Compare(ctx context.Context) (observe.Comparison, error)
}

// Cluster is a server's place in a cluster.
type Cluster struct {
	Meta      *meta.Cluster
	Transport *transport.Transport
	Topology  func() meta.Topology
	// Routed returns the routed servers that are not in another JetStream domain.
	Routed func() []RoutedServer
	// Advertise, if set, gets the key of a transform that this server runs, or "". Confirmed is set while a meta leader
	// vouches for it. It must not block.
	Advertise func(key string, confirmed bool)
	// Connecting, if set, reports whether the first route is being established.
	Connecting func() bool
	// Dialing reports whether a configured route is in its first attempt to connect. Only Discover needs it.
	Dialing func() bool
}

// RoutedServer is a server to which there is a route.
type RoutedServer struct {
	Name string
	// Lacks names a module that deployments need and its program lacks, or is empty.
	Lacks string
}

// RollbackPolicy says when a version is rolled back automatically: if it fails on Share of its messages within Window.
type RollbackPolicy struct {
	Window time.Duration
	Share  float64
}

// Options describe a [Manager]. Only Cluster, Batch and Erased are optional.
type Options struct {
	Server  string
	Cluster *Cluster
	// Stores returns the open stores that may hold deployments, with the preferred one first.
	Stores         func() []Store
	Runtime        Runtime
	RollbackPolicy func() RollbackPolicy
	// Announce is called for each change that this server has coordinated, and for each alert.
	Announce func(*api.Event)
	// Batch calls change, and lets its installations and removals take effect together when that returns.
	Batch func(change func())
	// Erased is called when the histories of an owner are deleted. Calls may repeat.
	Erased func(owner string)
	Log    *slog.Logger
}

// Manager runs the deployments of one server. It is safe for concurrent use.
type Manager struct {
	Options
	store    localStore
	steps    *transport.Method[stepRequest, stepResponse] // nil on a single server
	unfollow func()
	// returning is set if the server knew its cluster when it started, unlike a new or wiped one.
	returning bool
	// unconfirmed is set while the server serves clients with records that no meta leader has vouched for.
	unconfirmed atomic.Bool
	// catchUps counts the running calls of CatchUp, during which the server has no clients.
	catchUps atomic.Int32

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	// wake makes maintain repair the entries, and scheduled only makes it look at its timers. installed wakes watch.
	wake, scheduled, installed chan struct{}
	// applied wakes keepModules.
	applied chan struct{}
	// applying is a lock that is held while entries change, and while modules are collected.
	applying chan struct{}
	copies   sharedCopies
	staying  sync.Map // a key to its *stayingVersion
	// advertising orders the calls of Cluster.Advertise.
	advertising sync.Mutex

	mu           sync.Mutex
	entries      map[string]*entry       // by key
	reservations map[string]*reservation // by key
	coordinated  map[string]*upload      // by the ID of a change in progress
	// collectAt is when unused modules are next deleted, or zero.
	collectAt time.Time
	// spared holds the modules that a change with an unknown outcome may need, and until when they are kept.
	spared map[storage.LogID]time.Time
}

// upload is the module that came with a change, if any.
type upload struct {
	digest string
	module []byte
}

// entry is a record as this server runs it. It is immutable.
type entry struct {
	*committed
	instance Instance // nil after a removal, or while a placeholder runs
	problem  error    // why the entry is not installed, or not stored
}

// Open installs the stored deployments, and begins to follow the cluster. It does not wait for other servers.
func Open(ctx context.Context, o Options) (*Manager, error) {
	m := &Manager{
		Options: o, wake: make(chan struct{}, 1), installed: make(chan struct{}, 1), applying: make(chan struct{}, 1),
		scheduled: make(chan struct{}, 1), applied: make(chan struct{}, 1),
		entries: make(map[string]*entry), reservations: make(map[string]*reservation),
		coordinated: make(map[string]*upload), spared: make(map[storage.LogID]time.Time), unfollow: func() {},
	}
	if m.Batch == nil {
		m.Batch = func(change func()) { change() }
	}
	if m.Erased == nil {
		m.Erased = func(string) {}
	}
	m.store.candidates = o.Stores
	stored, err := m.store.records(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the deployments: %w", err)
	}
	copies, err := readCopies(ctx, o.Stores(), stored)
	if err != nil {
		return nil, fmt.Errorf("reading the deployments: %w", err)
	}
	if len(stored) > 0 {
		m.Relocate(ctx)
	}
	for _, id := range m.store.modules(ctx) {
		m.spared[id] = time.Now().Add(orphanTime)
		m.collectAt = time.Now()
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.Batch(func() {
		for _, c := range stored {
			if err := m.apply(ctx, c, true); err != nil {
				m.Log.Error("A deployed transform cannot be loaded", "transform", c.Key(), "error", err)
			}
		}
	})
	if o.Cluster == nil {
		m.Batch(func() { m.restoreCopies(ctx, copies) })
		m.copies.databases = true
		m.UpdateDatabases(ctx)
	} else {
		m.returning = m.knowsCluster()
		m.steps = transport.NewMethod(o.Cluster.Transport, stepMethod, transport.JSON, m.handleStep)
		m.Batch(func() { _, _ = m.follow(ctx, false) }) // maintain tries again
		m.advertise()
		m.steps.Serve()
		o.Cluster.Transport.Handle(fetchMethod, m.handleFetch)
		m.unfollow = o.Cluster.Meta.Observe(func() { signal(m.wake) })
		m.tasks.Go(m.keepModules)
	}
	m.tasks.Go(m.maintain)
	m.tasks.Go(m.watch)
	return m, nil
}

// Close ends all changes in progress. The installed transforms run on, because messages may still arrive.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	if m.Cluster != nil {
		m.steps.Stop()
		m.Cluster.Transport.Handle(fetchMethod, nil)
	}
	m.unfollow()
	m.tasks.Wait()
	for _, r := range m.reserved() {
		m.release(r.key, r.id, false)
	}
	for _, e := range m.snapshot() {
		if e.instance != nil {
			e.instance.Close()
		}
	}
}

// enter registers an operation for Close to wait for. The returned context also ends with Close.
func (m *Manager) enter(ctx context.Context) (_ context.Context, leave func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, nil, &api.Error{Code: api.Unavailable, Server: m.Server, Description: "it is shutting down"}
	}
	m.tasks.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(m.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
		m.tasks.Done()
	}, nil
}

// Records returns the records that this server runs, ordered by key.
func (m *Manager) Records() (all []*Record) {
	for _, e := range m.snapshot() {
		all = append(all, &e.Record)
	}
	return all
}

// Unloaded returns, by key, why the transforms that have only a placeholder cannot be loaded.
func (m *Manager) Unloaded() map[string]error {
	reasons := make(map[string]error)
	for _, e := range m.snapshot() {
		hasPlaceholder := e.Current() != nil && e.instance == nil
		if hasPlaceholder && e.problem != nil && !errors.Is(e.problem, errLoading) {
			reasons[e.Key()] = e.problem
		}
	}
	return reasons
}

// snapshot returns the entries, ordered by key.
func (m *Manager) snapshot() (all []*entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(m.entries)) {
		all = append(all, m.entries[key])
	}
	return all
}

func (m *Manager) entry(key string) *entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[key]
}

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// whileApplying runs do with the applying lock, unless ctx ends first.
func (m *Manager) whileApplying(ctx context.Context, do func() error) error {
	select {
	case m.applying <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-m.applying }()
	defer m.advertise()
	if m.catchUps.Load() == 0 { // an entry confirms its change, which must therefore be in effect for clients
		return do()
	}
	var err error
	m.Batch(func() { err = do() })
	return err
}
