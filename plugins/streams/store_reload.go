package streams

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// storeReloader keeps the engine's streams in step with the stores that reloads close and open. The control lock
// guards its fields.
type storeReloader struct {
	streamhost.Host
	unloaded []string // the open stores whose streams the engine has yet to load
	notes    []string // of the latest reload
}

// prepare prepares the change of the stores.
func (r *storeReloader) prepare(ctx context.Context, next *config.Options) (config.Change, error) {
	r.notes = nil
	c := &storeChange{storeReloader: r, next: next}
	var err error
	c.stores, err = r.Stores().PrepareInUse(ctx, next, c)
	if err != nil {
		c.unblock()
		return nil, err
	}
	return c, nil
}

// eraseImplicit closes and deletes the implicit store if its data has moved to a sealed one. It takes the control lock.
func (r *storeReloader) eraseImplicit(ctx context.Context) {
	_ = r.WhileServing(ctx, func() error { // it fails only if the server stops, which erases the store too
		c := &storeChange{storeReloader: r, next: r.Options()}
		c.stores = r.Stores().PrepareErasure(c)
		if c.stores == nil {
			c.unblock()
		} else {
			c.Commit()
		}
		return nil
	})
}

// localStores returns the names of the open stores. It leaves out the shared ones, whose owner loads their streams.
func (r *storeReloader) localStores() []string {
	shared := r.Stores().Shared()
	isShared := func(name string) bool { return slices.Contains(shared, name) }
	return slices.DeleteFunc(streamhost.NewStoreSet(r.Stores()).Names(), isShared)
}

// unload takes the streams of a closed store offline.
func (r *storeReloader) unload(name string) {
	ctx, cancel := context.WithTimeout(r.Context, wiring.StopTimeout)
	defer cancel()
	engine.StoreReload{Engine: r.Engine(), Store: name}.Unload(ctx, func(streams []*engine.Stream) {
		if js, runs := module.Find[streamhost.StoreFollower](r.Contract()); runs {
			js.StoreClosed(ctx, name, streams)
		}
	})
}

// loadReturned serves the streams of the stores that reloads have opened.
func (r *storeReloader) loadReturned() {
	pending := r.unloaded
	r.unloaded = nil
	for _, name := range pending {
		if r.Stores().Store(name) == nil {
			continue
		}
		if err := r.load(name); err != nil {
			r.Log.Error("Streams stay offline; the next reload tries again", "store", name, "error", err)
			r.Note(fmt.Sprintf("Streams of store %q stay offline; the next reload tries again: %v", name, err))
			r.unloaded = append(r.unloaded, name)
		}
	}
}

func (r *storeReloader) load(name string) error {
	serve := func(streams []*engine.Stream, replicas []engine.StoredReplica) {
		if js, runs := module.Find[streamhost.StoreFollower](r.Contract()); runs {
			js.StoreReturned(name, streams, replicas)
		}
		if count := len(streams) + len(replicas); count > 0 {
			r.Log.Info("Loaded the streams of a store that has returned", "store", name, "streams", count)
		}
	}
	return engine.StoreReload{Engine: r.Engine(), Store: name}.Load(r.Context, serve)
}

// Note adds a line to the output of `trellis config reload`.
func (r *storeReloader) Note(line string) { r.notes = append(r.notes, line) }

// storeChange is a prepared reload of the stores.
type storeChange struct {
	*storeReloader
	next     *config.Options
	stores   config.Change
	unblocks []func() // each lets streams into a store again
}

// served returns the streams in a store whose protocol stays enabled.
func (c *storeChange) served(store string) []engine.Name {
	if c.Engine() == nil || !c.UsesEngine(c.next) {
		return nil
	}
	return slices.DeleteFunc(engine.StoreReload{Engine: c.Engine(), Store: store}.Held(), func(n engine.Name) bool {
		return isJetStream(n) && !configured.JetStream(c.next) || isStreaming(n) && c.next.Streaming == nil
	})
}

// Held names the streams in a store.
func (c *storeChange) Held(store string) string { return describeStreams(c.served(store)) }

// Vacate names what keeps a store from closing.
func (c *storeChange) Vacate(store string, failed bool) string {
	// A reload that is refused anyway must not make the creation of a stream fail, so it blocks nothing.
	if held := c.obstacle(store, failed); held != "" || c.Engine() == nil {
		return held
	}
	c.unblocks = append(c.unblocks, engine.StoreReload{Engine: c.Engine(), Store: store}.Block())
	return c.obstacle(store, failed)
}

func (c *storeChange) obstacle(store string, failed bool) string {
	streams := c.served(store)
	if failed { // only JetStream can run while some of its streams are offline
		streams = slices.DeleteFunc(streams, isJetStream)
	}
	r := c.Replication()
	hasMeta := r != nil && configured.Replicated(c.next) && r.MetaStore.Load() == c.Stores().Store(store)
	if len(streams) == 0 && hasMeta {
		return "the cluster's metadata"
	}
	return describeStreams(streams)
}

// Commit implements config.Change.
func (c *storeChange) Commit() {
	defer c.unblock()
	before := c.localStores()
	c.stores.Commit()
	if c.Engine() == nil { // it loads all stores when it opens
		c.unloaded = nil
		return
	}
	after := c.localStores()
	for _, name := range before {
		if slices.Contains(after, name) {
			continue
		}
		if held := c.Held(name); held != "" {
			c.Note(fmt.Sprintf("Store %q had failed, and is closed. No longer served here: %s", name, held))
		}
		c.unload(name)
	}
	for _, name := range after {
		if !slices.Contains(before, name) {
			c.unloaded = append(c.unloaded, name)
		}
	}
}

// Abort implements config.Change.
func (c *storeChange) Abort() {
	c.stores.Abort()
	c.unblock()
}

func (c *storeChange) unblock() {
	for _, unblock := range c.unblocks {
		unblock()
	}
}
