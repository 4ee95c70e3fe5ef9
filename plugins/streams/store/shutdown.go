package store

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/storefault"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxShutdownSilence is how long a shutdown waits for a store that neither passes a probe nor completes a batch.
const maxShutdownSilence = 5 * time.Second

// supervised is a driver's store whose calls wait while its plugin is down.
type supervised interface {
	// AwaitHealthy returns nil when the plugin has passed a health check, or an error when ctx ends.
	AwaitHealthy(ctx context.Context) error
}

// CloseSilent closes the stores whose plugins or databases stay silent for five seconds, so that their pending batches
// fail instead of delaying the exit. It works in the background until finish is called, which probes the stores once
// more. It leaves a store open while mayClose, which is called concurrently, returns false for its name. Internal use:
// only a server that shuts down, or gives a shared store up, needs it.
func (s *Stores) CloseSilent(ctx context.Context, mayClose func(store string) bool) (finish func()) {
	step, endStep := context.WithCancel(ctx)
	var watches sync.WaitGroup
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, managed := range s.open {
		w := silenceWatch{store: managed.store, mayClose: mayClose}
		watches.Go(func() { w.run(ctx, step) })
	}
	return func() {
		endStep()
		watches.Wait()
	}
}

// silenceWatch closes one store if that is silent during a shutdown.
type silenceWatch struct {
	store    *Store
	mayClose func(store string) bool
}

// run probes the store until it has a result from after the end of step, which is a step of the shutdown.
func (w silenceWatch) run(ctx, step context.Context) {
	s := w.store
	if s.supervisedPlugin() == nil && !isContested(s.description) {
		return // nothing can interrupt a call that waits for a local disk
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	defer context.AfterFunc(step, func() {
		if !w.mayClose(s.name) {
			cancel()
		}
	})()
	for isLast := false; !isLast && ctx.Err() == nil; {
		isLast = step.Err() != nil
		batches := s.Status().Counts.Batches
		silence := w.probe(ctx)
		if silence == nil || !w.mayClose(s.name) {
			wait.Sleep(step, probeInterval) // a step that waits for this store gives up at about the same time
		}
		isSilent := silence != nil && ctx.Err() == nil && s.Status().Counts.Batches == batches
		if isSilent && w.mayClose(s.name) {
			w.close(silence)
			return
		}
	}
}

// supervisedPlugin returns nil if the store's driver is not in a process or remote plugin.
func (s *Store) supervisedPlugin() (plugin supervised) {
	inner := s.inner
	if r, isWrapped := inner.(*rebuildable); isWrapped {
		_ = r.do(func(current storage.Store) error { // during a rebuild there is no plugin
			inner = current
			return nil
		})
	}
	plugin, _ = inner.(supervised)
	return plugin
}

// probe returns an error if the store's plugin or database does not answer within maxShutdownSilence.
//
// A plugin with local files gets only a health check, because it may be unable to read during a slow write. A database
// gets a read of an empty range, for which the SQL drivers only test a connection. A read that fails at once, as when
// connections are refused, counts as an answer: the other calls then do not wait either.
func (w silenceWatch) probe(ctx context.Context) error {
	s := w.store
	deadline := time.Now().Add(maxShutdownSilence) // it may pass in a plugin before it ends ctx
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if plugin := s.supervisedPlugin(); plugin != nil {
		if err := plugin.AwaitHealthy(ctx); err != nil {
			return err
		}
	}
	for isContested(s.description) {
		began := time.Now()
		_, err := s.inner.Documents(ctx, dataIDKey, w.endOfRange(), 1)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil, !time.Now().Before(deadline):
			return storefault.ErrUnreachable
		case time.Since(began) < probeInterval:
			return nil
		}
	}
	return nil
}

// endOfRange makes the range of a probe empty, except for a shared store in a plugin. That answers an empty range at
// once, with the result of the prober's earlier reads.
func (w silenceWatch) endOfRange() []byte {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	if _, isPolled := w.store.reach.reporter.(*prober); isPolled {
		return keyAfter(dataIDKey)
	}
	return dataIDKey
}

func (w silenceWatch) close(cause error) {
	s := w.store
	s.log.Warn("The server no longer waits for a store", "store", s.name, "error", cause)
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_, _ = s.Close(ended) // cause is the more useful error
}
