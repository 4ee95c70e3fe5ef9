package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// This file has the actions that create, convert and delete a copy's data. They run on the reconciling goroutine.

func (c *Copy) create(ctx context.Context, a *meta.Assignment) error {
	settings, err := c.service.Settings(a, false)
	if err != nil {
		return err
	}
	if c.storeChanged.Load() { // since this round began, so Settings no longer refuses the stream
		return errStoreReturned
	}
	if a.Restarting {
		if err := c.prepareRestart(ctx, a); err != nil {
			return err
		}
	}
	settings.Created = a.Created
	settings.Store = cmp.Or(a.SharedStore, settings.Store)
	if a.EntersSharedStore() {
		settings.Store = c.stagingStore(a)
	}
	plain, err := c.controller.options.Engine.CreateWithID(ctx, a.ID, c.name, settings, a.Config, Offline{})
	if err != nil {
		return err
	}
	c.stream.Store(plain)
	return nil
}

// storedState reads the state of a replica that is not open.
func (c *Copy) storedState(ctx context.Context) (LocalState, error) {
	session, err := c.controller.options.Engine.OpenSession(ctx, c.replicaStore)
	if err != nil {
		return LocalState{}, err
	}
	lineage, found, err := consensus.StoredLineage(ctx, session.Store, consensus.GroupID(c.id))
	_, closing := session.Close(ctx)
	if !found {
		return LocalState{Data: Bare}, errors.Join(err, closing)
	}
	return LocalState{Data: Stored, Lineage: lineage}, closing
}

// newReplicaStore returns the store for a new replica. During a move, a group that has never had a leader may need one
// in the former store: from a founder, which is known by that store's incarnation, or from a leaving server that lacks
// the wanted store. A replica that was set aside is replaced in its own store: an empty one elsewhere would hide it if
// the operator put the store back.
func (c *Copy) newReplicaStore(action Action, a *meta.Assignment, wanted string) string {
	owner := c.controller
	if store := owner.options.Engine.SetAsideFrom(c.id); store != "" && owner.options.Incarnation(store) != 0 {
		return store
	}
	if a.EntersSharedStore() {
		return c.stagingStore(a)
	}
	former := *a
	former.Store = a.StoreOn(owner.server)
	if former.Store == a.Store {
		return wanted
	}
	settings, err := c.service.Settings(&former, true)
	if err != nil {
		return wanted
	}
	self := consensus.Member{Server: owner.server, Incarnation: owner.options.Incarnation(settings.Store)}
	founds := action == Found && a.BootstrapFor(self) != nil
	leaves := slices.Contains(a.Leaving, owner.server) && owner.options.Incarnation(wanted) == 0
	if founds || leaves {
		return settings.Store
	}
	return wanted
}

// stagingStore returns the local store for a stream that is on its way to a shared one: the store that it has named so
// far, or else the usual one.
func (c *Copy) stagingStore(a *meta.Assignment) string {
	if former := a.FormerStore(); former != "" && c.controller.options.Incarnation(former) != 0 {
		return former
	}
	unnamed := *a
	unnamed.Store = ""
	settings, _ := c.service.Settings(&unnamed, true) // without a store, the caller fails
	return settings.Store
}

// openReplica opens the stored replica, creates one, or converts the plain stream. The next action starts it.
func (c *Copy) openReplica(ctx context.Context, action Action, a *meta.Assignment, have LocalState) error {
	settings, err := c.service.Settings(a, true)
	if err != nil {
		return err
	}
	if have.Data == NoData {
		if err := c.checkReplaceable(ctx, a); err != nil {
			return err
		}
	}
	if c.storeChanged.Load() {
		return errStoreReturned
	}
	switch have.Data {
	case Plain:
		if err := c.Stream().StopMove(ctx); err != nil { // it goes on as a replica's
			return err
		}
		settings.Store = c.Stream().Settings().Store
	case Bare, Stored:
		settings.Store = c.replicaStore
	case NoData:
		settings.Store = c.newReplicaStore(action, a, settings.Store)
	}
	options := c.replicaOptions(a, settings)
	if options.Incarnation == 0 {
		return fmt.Errorf("store %q is not configured, or takes no replicas", settings.Store)
	}
	self := consensus.Member{Server: c.controller.server, Incarnation: options.Incarnation}
	switch {
	case action == Found && have.Data == Plain:
		options.Bootstrap = []consensus.Member{self}
	case action == Found:
		options.Bootstrap = a.BootstrapFor(self)
	case action == Offer:
		options.HasData = true
	case action == Open:
		options.Lineage = have.Lineage
	}
	if graceful, ok := c.service.(Graceful); ok {
		options.Transfer = graceful.TransferTo
	}
	reopened := c.quiesce(ctx)
	defer reopened()
	c.suspend()
	c.leading.Store(false)
	r, err := replica.Open(ctx, options)
	if err != nil {
		c.noteUnusedLog(settings.Store)
		c.findData()
		return err
	}
	c.freshness.recent.Store(false)
	c.replicaStore = settings.Store
	c.lineage.Store(options.Lineage)
	c.replica.Store(r)
	c.stream.Store(r.Stream())
	c.service.Sync()
	return nil
}

func (c *Copy) replicaOptions(a *meta.Assignment, settings engine.Settings) replica.Options {
	o := &c.controller.options
	setLeading := func(leading bool) func(*replica.Replica) {
		return func(*replica.Replica) {
			c.leading.Store(leading)
			c.service.Sync()
			c.Wake()
		}
	}
	var quota func() consensus.Quota
	if limited, ok := c.service.(Limited); ok {
		quota = limited.Quota
	}
	awaitsData := func() bool { return o.AwaitsData != nil && o.AwaitsData(c.Assignment(), settings.Store) }
	return replica.Options{
		Engine: o.Engine, Node: o.Node, Logger: o.Log, ID: consensus.GroupID(a.ID), Name: c.name, Created: a.Created,
		Settings: settings, Config: a.Config, Incarnation: o.Incarnation(settings.Store), Lineage: a.Lineage,
		LogBytes: o.LogBytes, CheckInterval: o.CheckInterval, Frontend: c.service, Quota: quota, Latest: c.latest,
		OnLead: setLeading(true), OnResign: setLeading(false), OnChange: func(*replica.Replica) { c.Wake() },
		AwaitsData: awaitsData,
	}
}

// latest implements replica.Options.Latest.
func (c *Copy) latest() (engine.Settings, []byte, error) {
	a := c.Assignment()
	settings, err := c.service.Settings(a, true)
	return settings, a.Config, err
}

// findData asks the engine what it has of the stream, after a replica was closed or could not be opened.
func (c *Copy) findData() {
	defer c.service.Sync()
	e := c.controller.options.Engine
	c.replica.Store(nil)
	c.stream.Store(nil)
	c.replicaStore = ""
	plain, replicaStore := e.Find(c.id)
	if replicaStore != "" {
		c.replicaStore = replicaStore
		return
	}
	c.stream.Store(plain)
}

// localize turns the last replica of a stream into a plain stream.
func (c *Copy) localize(ctx context.Context) error {
	reopened := c.quiesce(ctx)
	defer reopened()
	_, err := c.Replica().Localize(ctx)
	if errors.Is(err, replica.ErrNotAlone) {
		return fmt.Errorf("%w: %w", ErrWaiting, err)
	}
	c.suspend()
	c.findData()
	return err
}

// deleteData deletes the data, because the stream was deleted or has left this server.
func (c *Copy) deleteData(ctx context.Context, a *meta.Assignment, have LocalState) (err error) {
	c.suspend()
	c.leading.Store(false)
	if err := c.controller.keepForked(ctx, c.stray(), a); err != nil {
		return err
	}
	r := c.Replica()
	switch have.Data {
	case Plain:
		plain := c.Stream()
		plain.Adopt(Offline{})
		if err := plain.StopMove(ctx); err != nil {
			return err
		}
		if err := plain.Delete(ctx); err != nil {
			return err
		}
		c.stream.Store(nil)
		return nil
	case Bare, Stored:
		options := c.replicaOptions(a, engine.Settings{Store: c.replicaStore})
		options.Lineage = have.Lineage
		options.Obsolete = true
		r, err = replica.Open(ctx, options)
		if err != nil {
			return err
		}
	}
	if a.Deleted {
		err = r.Delete(ctx)
	} else {
		err = r.Leave(ctx)
	}
	c.findData()
	return err
}

// close stops serving and replicating. The data stays.
func (c *Copy) close(ctx context.Context) {
	c.endMove(ctx)
	r := c.Replica()
	if r == nil {
		c.suspend()
		return
	}
	if err := r.Close(ctx); err != nil {
		c.log.Warn("Failed to close a replica", "error", err)
	}
	c.suspend()
	c.replica.Store(nil)
	c.stream.Store(nil)
	c.service.Sync()
}

// errOffline refuses the messages of a stream that is not served.
var errOffline = errors.New("the stream is offline")

// Offline is the engine's frontend for a stream that is not served. It rejects messages and ignores events.
type Offline struct{}

func (Offline) Admit(_, _ int64) error                 { return errOffline }
func (Offline) Shrunk(int64)                           {}
func (Offline) Settled([]*engine.Batch)                {}
func (Offline) Marker(_, _ []byte) ([]byte, bool)      { return nil, false }
func (Offline) Ready(*engine.Consumer, *runqueue.Turn) {}
func (Offline) Happened(engine.Event)                  {}
