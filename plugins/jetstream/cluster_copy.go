package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/replication/consensus"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/replication/replica"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/directget"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
)

// localCopy is this server's copy of one assigned stream: a plain stream of the engine while no other server has one,
// and otherwise a replica. This file makes its data follow the assignment; cluster_serve.go serves it to clients.
type localCopy struct {
	cluster    *cluster
	env        *env.Stream
	id         meta.ID
	storage    api.Storage
	assignment atomic.Pointer[meta.Assignment]

	// Written by the reconciling goroutine, of which at most one runs.
	engine       atomic.Pointer[engine.Stream]   // nil until there is data, and while a stored replica is not open
	replica      atomic.Pointer[replica.Replica] // nil for a plain stream
	replicaStore string                          // the store that has a replica, open or not; else empty
	lineage      uint64                          // of the open replica
	advisedEpoch uint64                          // of the last leader that was announced
	hadLeader    bool                            // since the last loss of the quorum
	released     uint64                          // the revision whose order to delete the data was carried out

	// leads is set while this server may serve the stream, and served is its frontend while it does.
	leads  atomic.Bool
	served atomic.Pointer[stream]

	followerBytes atomic.Int64 // the copy's part of JetStream.usage while it is not served
	mirrorCurrent atomic.Bool  // the stream is a mirror that has caught up with its upstream
	refused       atomic.Pointer[refusedConfig]
	pulls         pullHandover

	serviceMu    sync.Mutex // held while the service starts, stops or is reconfigured
	directGets   *directget.Service
	upstreamGets *directget.Service // of a mirror, for the name of its upstream

	mu      sync.Mutex // guards the fields below
	running bool       // the reconciling goroutine exists
	dirty   bool       // it has to run again
	err     error      // of its last run
}

// newLocalCopy takes over the stored data of a stream, if found is not nil.
func newLocalCopy(c *cluster, a *meta.Assignment, found *unassignedStream) *localCopy {
	l := &localCopy{cluster: c, env: c.js.env.ForStream(a.Account, a.Name), id: a.ID, storage: api.FileStorage}
	if a.Memory {
		l.storage = api.MemoryStorage
	}
	if found != nil {
		l.replicaStore = found.replicaStore
		l.engine.Store(found.stream)
	}
	return l
}

// wake reconciles the copy with its assignment in the background.
func (l *localCopy) wake() {
	l.mu.Lock()
	start := !l.running
	l.dirty, l.running = true, true
	l.mu.Unlock()
	if start {
		l.cluster.js.background(l.run)
	}
}

func (l *localCopy) run(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.dirty && ctx.Err() == nil {
		l.dirty = false
		l.mu.Unlock()
		err := l.reconcile(ctx)
		l.mu.Lock()
		if err != nil && l.err == nil && ctx.Err() == nil && !errors.Is(err, errWaiting) {
			l.env.Log.Warn("Failed to apply the assignment of a stream; retrying", "error", err)
		}
		l.err = err
	}
	l.running = false
}

// errWaiting marks a failure that is expected to pass, and is neither logged nor shown to clients.
var errWaiting = errors.New("waiting")

// failure returns why the copy does not follow its assignment, or nil.
func (l *localCopy) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// tick does the periodic work.
func (l *localCopy) tick() {
	if l.failure() != nil || l.assignment.Load().Change != nil || l.leaderName() == "" || l.mustMigrate() ||
		l.othersCanStore() {
		l.wake()
	}
	l.reportPulls()
	l.reportMirrorCurrent()
}

func (l *localCopy) reconcile(ctx context.Context) error {
	switch a := l.assignment.Load(); {
	case !l.cluster.synced.Load():
		return nil
	case a.SharedStore != "":
		return l.reconcileShared(ctx, a)
	default:
		return l.reconcileData(ctx, a)
	}
}

func (l *localCopy) reconcileData(ctx context.Context, a *meta.Assignment) error {
	c := l.cluster
	switch role := a.Role(c.name); {
	case role == meta.Obsolete:
		return l.discard(ctx, a)
	case c.removed.Load():
		l.close(ctx)
		return nil
	case role == meta.Unrelated:
		l.close(ctx)
		if l.engine.Load() != nil || l.replicaStore != "" {
			return errNotAssigned
		}
		c.forget(l, a)
		return nil
	}
	config, err := c.configOf(a)
	if err != nil {
		l.close(ctx)
		return err
	}
	account := c.account(ctx, a.Account)
	if a.Replicated() || l.replicaStore != "" {
		err = l.reconcileReplica(ctx, a, config)
	} else {
		err = l.reconcilePlain(ctx, a, config)
	}
	if err == nil && account == nil {
		return api.ErrNotEnabledForAccount
	}
	return err
}

// reconcilePlain serves a stream that has no other copy.
func (l *localCopy) reconcilePlain(ctx context.Context, a *meta.Assignment, config *api.StreamConfig) error {
	js := l.cluster.js
	if l.engine.Load() == nil {
		if err := l.checkStore(); err != nil {
			return err
		}
		settings := js.engineSettings(config)
		settings.Created, settings.Store = a.Created, cmp.Or(a.SharedStore, settings.Store)
		e, err := js.Engine.CreateWithID(ctx, a.ID, l.engineName(), settings, a.Config, intake.Offline{})
		if err != nil {
			return err
		}
		l.engine.Store(e)
	}
	l.leads.Store(true)
	if err := l.syncService(); err != nil || a.Change == nil {
		return err
	}
	return l.reportConverged(ctx, a)
}

func (l *localCopy) engineName() engine.Name {
	return engine.Name{Kind: frontendKind, Account: l.env.Account, Stream: l.env.Name}
}

// checkStore refuses to create a stream whose data lies in a store that is not configured.
func (l *localCopy) checkStore() error {
	js := l.cluster.js
	for _, s := range js.noStore[l.env.Account] {
		if s.Name.Stream == l.env.Name {
			return storeMissingError(s.Store)
		}
	}
	if store, ok := js.Engine.OfflineEncrypted(l.engineName()); ok {
		return storeMissingError(store)
	}
	return nil
}

// reconcileReplica runs a replica, and steers its group to the assigned members.
func (l *localCopy) reconcileReplica(ctx context.Context, a *meta.Assignment, config *api.StreamConfig) error {
	r := l.replica.Load()
	if r == nil {
		var err error
		if r, err = l.openReplica(ctx, a, config); err != nil {
			return err
		}
		defer r.Start()
	}
	if l.lineage < a.Lineage { // the group has shrunk to this server, which ends it
		return l.localize(ctx, r)
	}
	r.Group().SetHolders(a.Holders())
	r.Group().SetMembers(a.Members)
	status := r.Group().Status()
	l.cluster.js.noteStoreError(a.Name, status.Err)
	err := l.syncService()
	if l.noteStatus(&status); err != nil || !status.Leading {
		return err
	}
	switch {
	case status.Settled && a.Change != nil:
		return l.reportConverged(ctx, a)
	case l.cluster.leaving.Load() || l.cluster.js.account(a.Account) == nil || l.mustMigrate() || l.othersCanStore():
		l.handOver(ctx)
	}
	return nil
}

// openReplica opens the stored replica, creates one, or converts the plain stream. The caller starts it.
func (l *localCopy) openReplica(
	ctx context.Context, a *meta.Assignment, config *api.StreamConfig,
) (*replica.Replica, error) {
	if store, stale := l.cluster.js.Engine.StaleReplica(a.ID); stale {
		return nil, storeMissingError(store)
	}
	options, plain := l.replicaOptions(a), l.engine.Load()
	options.Settings = l.cluster.js.engineSettings(config)
	switch {
	case l.replicaStore != "":
		options.Settings.Store = l.replicaStore
		if !a.Replicated() && a.Change == nil && a.Lineage > 0 { // it needs the log of its ended group to become local
			options.Lineage--
		}
	case plain != nil && a.Origin() != l.cluster.name:
		return nil, errors.New("this server has an unreplicated copy that the stream's group does not descend from")
	case plain != nil:
		options.Settings.Store = plain.Settings().Store
	}
	if options.Incarnation = l.cluster.Incarnation(options.Settings.Store); options.Incarnation == 0 {
		return nil, fmt.Errorf("store %q takes no replicas", options.Settings.Store)
	}
	self := consensus.Member{Server: l.cluster.name, Incarnation: options.Incarnation}
	if options.Bootstrap = a.BootstrapFor(self); plain != nil {
		options.Bootstrap = []consensus.Member{self}
		l.stop()
	}
	r, err := replica.Open(ctx, options)
	if err != nil {
		l.findData()
		return nil, err
	}
	l.replicaStore, l.lineage = options.Settings.Store, options.Lineage
	l.replica.Store(r)
	l.engine.Store(r.Stream())
	l.countAsFollower()
	return r, nil
}

func (l *localCopy) replicaOptions(a *meta.Assignment) replica.Options {
	js := l.cluster.js
	setLeads := func(leads bool) func(*replica.Replica) {
		return func(*replica.Replica) {
			l.leads.Store(leads)
			_ = l.syncService() // reconciling tries again, and reports the error
			l.wake()
		}
	}
	return replica.Options{
		Engine: js.Engine, Node: l.cluster.Node, Logger: js.Log, ID: consensus.GroupID(a.ID), Name: l.engineName(),
		Created: a.Created, Config: a.Config, Lineage: a.Lineage, Frontend: (*replicaFrontend)(l), Quota: l.quota,
		OnLead: setLeads(true), OnResign: setLeads(false), OnChange: func(*replica.Replica) { l.wake() },
	}
}

// findData asks the engine what it has of the stream, after a replica was closed or could not be opened.
func (l *localCopy) findData() {
	e := l.cluster.js.Engine
	l.replica.Store(nil)
	l.engine.Store(nil)
	l.setFollowerBytes(0)
	l.replicaStore = ""
	for _, stored := range e.Replicas() {
		if stored.ID == l.id {
			l.replicaStore = stored.Store
			return
		}
	}
	for _, plain := range e.Streams() {
		if plain.ID() == l.id {
			l.engine.Store(plain)
		}
	}
}

func (l *localCopy) reportConverged(ctx context.Context, a *meta.Assignment) error {
	if _, err := l.cluster.Meta.Converged(ctx, a.ID, a.Members); err != nil {
		return fmt.Errorf("%w for the meta group: %w", errWaiting, err)
	}
	return nil
}

// localize turns the last replica of a stream into a plain stream.
func (l *localCopy) localize(ctx context.Context, r *replica.Replica) error {
	alone := []string{l.cluster.name}
	r.Group().SetHolders(alone)
	r.Group().SetMembers(alone)
	_, err := r.Localize(ctx)
	if errors.Is(err, replica.ErrNotAlone) {
		return fmt.Errorf("%w: %w", errWaiting, err)
	}
	l.stop()
	l.findData()
	if err == nil {
		l.wake()
	}
	return err
}

// discard deletes the data, because the stream was deleted or has left this server.
func (l *localCopy) discard(ctx context.Context, a *meta.Assignment) error {
	c := l.cluster
	l.stop()
	if !c.Meta.Current() {
		return fmt.Errorf("%w for the meta group", errWaiting)
	}
	if err := l.deleteData(ctx, a); err != nil {
		return err
	}
	if revision := a.Obsolete[c.name]; l.released != revision {
		l.released = revision
		c.Meta.Release(a.ID)
	}
	if !slices.Contains(a.Members, c.name) {
		c.forget(l, a)
	}
	return nil
}

func (l *localCopy) deleteData(ctx context.Context, a *meta.Assignment) (err error) {
	r := l.replica.Load()
	if r == nil && l.replicaStore != "" {
		options := l.replicaOptions(a)
		options.Settings.Store, options.Incarnation = l.replicaStore, l.cluster.Incarnation(l.replicaStore)
		if r, err = replica.Open(ctx, options); err != nil {
			return err
		}
	}
	switch plain := l.engine.Load(); {
	case r != nil && a.Deleted:
		err = r.Delete(ctx)
	case r != nil:
		err = r.Leave(ctx)
	case plain != nil:
		plain.Adopt(intake.Offline{})
		if err = plain.Delete(ctx); err == nil {
			l.engine.Store(nil)
		}
		return err
	default:
		return nil
	}
	l.stop()
	l.findData()
	return err
}

// close stops serving and replicating. The data stays.
func (l *localCopy) close(ctx context.Context) {
	r := l.replica.Load()
	if r != nil {
		if err := r.Close(ctx); err != nil {
			l.env.Log.Warn("Failed to close a replica", "error", err)
		}
	}
	if l.stop(); r != nil {
		l.replica.Store(nil)
		l.engine.Store(nil)
		l.setFollowerBytes(0)
	}
}
