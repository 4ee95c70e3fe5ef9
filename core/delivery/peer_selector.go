package delivery

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"
)

// While an account moves from one route to another, both carry the other server's interest. A [RouteSelector] then
// decides which of them gets the messages. A source changes over between two batches, so everything that it has sent on
// the old route is older than what it sends on the new one.

// batchPollInterval is how often AwaitRouteEpoch looks whether the batches that use the old routes have ended.
const batchPollInterval = time.Millisecond

// RouteFunc returns the route for an account's messages, or nil for the one that has brought the interest.
type RouteFunc func(account string) *Target

// RouteSelector chooses among the routes to one server. The zero value makes no choice.
type RouteSelector struct {
	selection atomic.Pointer[routeSelection]
}

// routeSelection is immutable.
type routeSelection struct {
	current  RouteFunc
	previous RouteFunc // for the batches that began before epoch
	epoch    uint64
}

// SetRoutes changes the choice for the batches that begin from now on. It returns their epoch.
func (d *Dispatcher) SetRoutes(r *RouteSelector, routes RouteFunc) (epoch uint64) {
	d.routeEpochMu.Lock()
	defer d.routeEpochMu.Unlock()
	next := &routeSelection{current: routes, previous: routes, epoch: d.routeEpoch.Load() + 1}
	if old := r.selection.Load(); old != nil {
		next.previous = old.current
	}
	r.selection.Store(next)
	d.routeEpoch.Store(next.epoch)
	return next.epoch
}

// AwaitRouteEpoch returns when all batches that began before an epoch have written their output, or ctx has ended.
func (d *Dispatcher) AwaitRouteEpoch(ctx context.Context, epoch uint64) {
	d.sweeper.mu.Lock()
	sources := slices.Collect(maps.Keys(d.sweeper.sources))
	d.sweeper.mu.Unlock()
	for {
		sources = slices.DeleteFunc(sources, func(guard *cacheGuard) bool { return guard.hasReached(epoch) })
		if len(sources) == 0 || !d.config.Clock.Sleep(ctx, batchPollInterval) {
			return
		}
	}
}

// hasReached reports whether the source is not in a batch that began before epoch. Any goroutine may call it.
func (cg *cacheGuard) hasReached(epoch uint64) bool {
	if cg.routeEpoch.Load() >= epoch {
		return true
	}
	idle := cg.inUse.TryLock()
	if idle {
		cg.unlock()
	}
	return idle
}

// followRouteEpoch applies the changes of all selectors at the start of a batch.
func (cg *cacheGuard) followRouteEpoch() {
	if epoch := cg.from.dispatcher.routeEpoch.Load(); epoch != cg.routeEpoch.Load() {
		cg.routeEpoch.Store(epoch)
		cg.batch.invalidate()
	}
}

// targetFor returns the connection on which the source sends the messages for a subscription.
func (cg *cacheGuard) targetFor(sub *Subscription) *Target {
	p := sub.target.peer
	if p == nil || p.Routes == nil {
		return sub.target
	}
	if cg.batch.inBatch && !cg.swept { // its first batch, which AwaitRouteEpoch has to wait for too
		cg.setSwept(true)
		cg.routeEpoch.Store(cg.from.dispatcher.routeEpoch.Load())
	}
	selection := p.Routes.selection.Load()
	if selection == nil {
		return sub.target
	}
	routes := selection.current
	if cg.routeEpoch.Load() < selection.epoch {
		routes = selection.previous
	}
	if t := routes(sub.account.name); t != nil {
		return t
	}
	return sub.target
}
