package meta

import (
	"cmp"
	"context"
	"maps"
	"slices"
)

// watcher is a goroutine that is told of changes.
type watcher struct {
	wake    chan struct{}
	pending map[ID]*Assignment // nil for an observer; guarded by Cluster.mu
}

func signal(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// Watch calls changed for every assignment and tombstone, and then for each change, in the order of revisions. Changes
// of a stream that wait together are delivered as the last one. A tombstone that has gone is delivered once more
// without Obsolete, and those that make this server obsolete are repeated when [Cluster.Current] becomes true.
//
// Calls come on one goroutine and may block. cancel waits for the call in progress, and so must not be called by it.
func (c *Cluster) Watch(changed func(*Assignment)) (cancel func()) {
	w := &watcher{wake: make(chan struct{}, 1), pending: make(map[ID]*Assignment)}
	return c.runWatcher(w, func(ctx context.Context) {
		c.mu.Lock()
		batch := slices.Collect(maps.Values(w.pending))
		clear(w.pending)
		c.mu.Unlock()
		slices.SortFunc(batch, func(a, b *Assignment) int {
			return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(rank(a.Deleted), rank(b.Deleted)))
		})
		for _, a := range batch {
			if ctx.Err() == nil {
				changed(a)
			}
		}
	})
}

// Observe calls changed once, and then whenever the leader, the servers, the owners of shared stores, the
// deployments, Current or Removed have changed. It is like Watch otherwise.
func (c *Cluster) Observe(changed func()) (cancel func()) {
	return c.runWatcher(&watcher{wake: make(chan struct{}, 1)}, func(context.Context) { changed() })
}

func (c *Cluster) runWatcher(w *watcher, deliver func(context.Context)) (cancel func()) {
	c.mu.Lock()
	c.watchers[w] = struct{}{}
	if w.pending != nil {
		maps.Copy(w.pending, c.state.streams)
	}
	c.mu.Unlock()
	signal(w.wake)
	ctx, stop := context.WithCancel(c.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-w.wake:
				deliver(ctx)
			case <-ctx.Done():
				return
			}
		}
	}()
	return func() {
		stop()
		<-done
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watchers, w)
	}
}

func (c *Cluster) publishLocked(a *Assignment) {
	c.recountLocked(a.ID)
	for w := range c.watchers {
		if w.pending != nil {
			w.pending[a.ID] = a
			signal(w.wake)
		}
	}
}

func (c *Cluster) notifyObserversLocked() {
	for w := range c.watchers {
		if w.pending == nil {
			signal(w.wake)
		}
	}
}

// changedLocked wakes everything that depends on the state.
func (c *Cluster) changedLocked() {
	c.wakeWaitersLocked()
	signal(c.wake)
}

// wakeWaitersLocked makes the calls of await check their conditions.
func (c *Cluster) wakeWaitersLocked() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// await waits for a condition, which is checked with mu held.
func (c *Cluster) await(ctx context.Context, holds func() bool) error {
	for {
		c.mu.Lock()
		done, changed := holds(), c.changed
		c.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
	}
}
