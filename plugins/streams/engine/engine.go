package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/checkpoint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Options configures an engine.
type Options struct {
	Stores Stores
	Clock  clock.Clock  // default: the system clock
	Log    *slog.Logger // default: no logging
	// ReplicasAsStreams loads the stored replicas like unreplicated streams. It is for tools whose Stores discard
	// writes: a change would make a replica differ from its group.
	ReplicasAsStreams bool
	// NoExpiry keeps messages past their age limit and TTL. It is for tools that must find what they have stored. The
	// messages expire when the stores are next opened without it.
	NoExpiry bool
	// Tiering may be nil, which lets a store move the messages of any stream.
	Tiering TieringPolicy

	// For tests:
	indexCache         *pagecache.Cache // replaces the one that the context of Open carries
	checkpointTuning   checkpoint.Tuning
	treatAllPersistent bool
}

// Memory limits of the caches of all streams together, in bytes.
const (
	tailBudget  = 64 << 20 // includes the messages that live consumers retain
	valueBudget = 32 << 20
)

// Engine owns the streams of a server. It is safe for concurrent use.
type Engine struct {
	stores             Stores
	clock              *timebase.Clock
	wheel              *clock.Wheel
	log                *slog.Logger
	checkpointTuning   checkpoint.Tuning
	treatAllPersistent bool
	replicasAsStreams  bool
	noExpiry           bool
	tiering            TieringPolicy

	tailBudget, valueBudget cache.Budget
	indexCache              *pagecache.Cache
	budgets                 *budget.Table      // from the context of Open; may be nil
	marks                   *highwater.Tracker // likewise
	batchPool               sync.Pool          // of *writeBatch
	reloadTurns             sync.Map           // by the name of a store that has failed: a channel with room for maxReloads

	ctx    context.Context // cancelled by Close
	cancel context.CancelFunc
	tasks  wait.Group // background goroutines

	completers *commit.Workers // among the tasks

	// Set by Open, and changed by a StoreReload:
	recovered []*Stream // by creation time, and then those of returned stores
	offline   atomic.Pointer[offlineStreams]

	arrivals  arrivals
	abandoned sync.Map // of *abandonedStream, by ID

	notedErasures sync.Map // has the names of stores; see noteErasureLocked

	mu      sync.Mutex
	streams map[layout.StreamID]*Stream // not replicated
	// replicas holds the attached replicas, and storedReplicas also those that are only in a store.
	replicas       map[layout.StreamID]*Replica
	storedReplicas map[layout.StreamID]StoredReplica
	staleReplicas  map[layout.StreamID]string // see StaleReplica
}

// Open returns an engine with the streams that exist in its stores. Each of them starts serving when it is adopted.
func Open(ctx context.Context, o Options) (*Engine, error) {
	e := &Engine{
		stores: o.Stores, log: cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		checkpointTuning:   cmp.Or(o.checkpointTuning, checkpoint.DefaultTuning),
		treatAllPersistent: o.treatAllPersistent,
		replicasAsStreams:  o.ReplicasAsStreams,
		noExpiry:           o.NoExpiry,
		tiering:            o.Tiering,
		streams:            make(map[layout.StreamID]*Stream),
		replicas:           make(map[layout.StreamID]*Replica),
		storedReplicas:     make(map[layout.StreamID]StoredReplica),
		staleReplicas:      make(map[layout.StreamID]string),
	}
	e.clock = timebase.Of(cmp.Or(o.Clock, clock.System()))
	e.indexCache = cmp.Or(o.indexCache, pagecache.From(ctx))
	e.budgets = budget.From[*budget.Table](ctx)
	e.marks = highwater.From(ctx)
	e.wheel = clock.NewWheel(e.clock)
	e.tailBudget.Limit, e.valueBudget.Limit = tailBudget, valueBudget
	e.tailBudget.Server, e.valueBudget.Server = e.budgets.Server(), e.budgets.Server()
	e.ctx, e.cancel = context.WithCancel(context.Background())
	e.completers = commit.NewWorkers(e.tasks.Go, e.ctx.Done())
	if err := e.discover(ctx); err != nil {
		return nil, errors.Join(err, e.Close(ctx))
	}
	if e.marks != nil {
		e.marks.Sample = e.sampleMarks
		e.marks.Probe = e.probeStreams
	}
	jumped := e.clock.Jumped()
	e.tasks.Go(func() { e.watchClock(jumped) })
	return e, nil
}

// Recovered returns the streams that Open found in the stores, oldest first. See also Replicas.
func (e *Engine) Recovered() []*Stream { return e.recovered }

// Streams returns the current streams that are not replicated, in no particular order.
func (e *Engine) Streams() []*Stream {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.streams))
}

// Find returns the stream with an ID if Streams has it, and the store of its replica if Replicas has one.
func (e *Engine) Find(id [15]byte) (plain *Stream, replicaStore string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.streams[id], e.storedReplicas[id].Store
}

// StreamsOfKind returns the current streams of one protocol, replicated or not, in no particular order.
func (e *Engine) StreamsOfKind(kind string) []*Stream {
	return slices.DeleteFunc(e.allStreams(), func(s *Stream) bool { return s.name.Kind != kind })
}

func (e *Engine) allStreams() []*Stream {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := slices.Collect(maps.Values(e.streams))
	for _, r := range e.replicas {
		all = append(all, r.stream)
	}
	return all
}

// OpenSession starts a session of a store, for state that is kept beside a stream. The caller closes it.
func (e *Engine) OpenSession(ctx context.Context, store string) (Session, error) {
	return e.stores.Open(ctx, store)
}

// Volatile reports whether a store exists and loses its contents when the process ends.
func (e *Engine) Volatile(ctx context.Context, store string) bool {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return false
	}
	_ = storeio.Close(ctx, session) // nothing was written
	return session.Description.Capabilities&storage.Persistent == 0
}

// Close waits until all changes are durable and shuts the engine down. Its streams must not be used afterwards.
func (e *Engine) Close(ctx context.Context) error {
	e.mu.Lock()
	all := slices.Collect(maps.Values(e.streams))
	clear(e.streams)
	replicas := slices.Collect(maps.Values(e.replicas))
	e.mu.Unlock()
	var errs []error
	for _, r := range replicas {
		errs = append(errs, r.Detach(ctx))
	}
	errs = append(errs, closeEach(all, func(s *Stream) error {
		s.catchUpCheckpoints(ctx)
		return s.writer.close(ctx)
	}))
	e.wheel.Close()
	e.cancel()
	e.tasks.Wait()
	for _, s := range all {
		s.saveMark()
		s.evictPages()
		s.releaseCharges()
		errs = append(errs, s.store.close(ctx))
	}
	return errors.Join(errs...)
}

// wallTime returns the wall time in Unix nanoseconds.
func (e *Engine) wallTime() int64 { return e.clock.Wall().UnixNano() }
