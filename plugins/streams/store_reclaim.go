package streams

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// reclaimInterval is the time between two attempts to get a store back. Each asks its owner whether that still runs.
const reclaimInterval = 3 * time.Second

// storeReclaimer loads a store again that another process has taken over, once that process has ended.
type storeReclaimer struct {
	*storeReloader
	stop func()
	// reasons has what was last logged about each store. It belongs to run.
	reasons map[string]string
}

func storeReclaimComponent(reloader *storeReloader) module.Component {
	r := &storeReclaimer{storeReloader: reloader, stop: func() {}}
	return module.Component{
		Name: "lost stores", NeedsStreams: true,
		Enabled: func(o *config.Options) bool { return o.Storage != nil && reloader.UsesEngine(o) },
		Start:   r.start,
		Stop:    func(context.Context) { r.stop() },
	}
}

func (r *storeReclaimer) start(context.Context, *config.Options) error {
	ctx, cancel := context.WithCancel(r.Context)
	done := make(chan struct{})
	r.reasons = make(map[string]string)
	go func() {
		defer close(done)
		r.run(ctx)
	}()
	r.stop = func() {
		cancel()
		<-done
	}
	return nil
}

func (r *storeReclaimer) run(ctx context.Context) {
	for wait.Sleep(ctx, reclaimInterval) {
		for _, name := range r.localStores() {
			if r.isReclaimable(name) {
				r.reclaim(ctx, name)
			}
		}
	}
}

// isReclaimable reports whether a store was taken over, and all that it holds can be loaded while the server runs.
// NATS Streaming ends when it has lost its store.
func (r *storeReclaimer) isReclaimable(name string) bool {
	open := r.Stores().Store(name)
	if open == nil || !errors.Is(open.Status().Cause, storage.ErrFenced) || r.Engine() == nil {
		return false
	}
	held := engine.StoreReload{Engine: r.Engine(), Store: name}.Held()
	return r.Options().Streaming == nil || !slices.ContainsFunc(held, isStreaming)
}

func (r *storeReclaimer) reclaim(ctx context.Context, name string) {
	err := store.Reclaim(ctx, r.Stores(), name, r)
	switch {
	case err == nil:
		delete(r.reasons, name)
	case ctx.Err() == nil && r.reasons[name] != err.Error():
		r.reasons[name] = err.Error()
		r.Log.Warn("Waiting to get the store back", "store", name, "reason", err)
	}
}

// StoreClosed takes the streams of the fenced store offline.
func (r *storeReclaimer) StoreClosed(name string) { r.unload(name) }

// StoreOpened serves the streams as the other process has left them.
func (r *storeReclaimer) StoreOpened(name string) {
	if err := r.LoadDeploymentsOf(r.Context, name); err != nil {
		r.Log.Error("Streams stay offline until a restart", "store", name, "error", err)
		return
	}
	r.unloaded = append(r.unloaded, name)
	r.loadReturned()
}
