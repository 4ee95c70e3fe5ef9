package routing

import (
	"reflect"
	"slices"
	"sync/atomic"
)

// observer is a function registered by Observe.
type observer struct {
	changed   func(server Server, joined bool)
	cancelled atomic.Bool
}

// Observe calls changed when the first route to a server comes up or the last one closes, and at once for the servers
// already known. A server's interest and its other connections follow shortly after it has joined. Calls come in
// order on one goroutine, with no lock held; a call in progress may outlast cancel, but not [Router.Close].
func (r *Router) Observe(changed func(server Server, joined bool)) (cancel func()) {
	o := &observer{changed: changed}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observers = append(r.observers, o)
	for _, server := range r.remotes {
		r.notifyObserverLocked(o, r.describeLocked(server), true)
	}
	return func() {
		o.cancelled.Store(true)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.observers = slices.DeleteFunc(r.observers, func(other *observer) bool { return other == o })
	}
}

func (r *Router) notifyServerLocked(server *remote, joined bool) {
	for _, o := range r.observers {
		r.notifyObserverLocked(o, r.describeLocked(server), joined)
	}
}

func (r *Router) notifyObserverLocked(o *observer, server Server, joined bool) {
	r.notifyLocked(func() {
		if !o.cancelled.Load() {
			o.changed(server, joined)
		}
	})
}

// updateTopologyLocked reports the topology if it has changed, and whether routes are missing.
func (r *Router) updateTopologyLocked() {
	r.reportMissingRoutesLocked()
	t := Topology{Name: r.name}
	for _, server := range r.remotes {
		if !server.info.LameDuck && !r.settings.Load().NoAdvertise {
			t.ClientURLs = append(t.ClientURLs, server.info.ClientURLs...)
			t.WebSocketURLs = append(t.WebSocketURLs, server.info.WebSocketURLs...)
		}
		if !server.info.LameDuck {
			t.LeafURLs = append(t.LeafURLs, server.info.LeafNodeURLs...)
		}
	}
	slices.Sort(t.ClientURLs)
	t.ClientURLs = slices.Compact(t.ClientURLs)
	slices.Sort(t.WebSocketURLs)
	t.WebSocketURLs = slices.Compact(t.WebSocketURLs)
	slices.Sort(t.LeafURLs)
	t.LeafURLs = slices.Compact(t.LeafURLs)
	if r.config.OnTopology != nil && !reflect.DeepEqual(t, r.topology) {
		r.topology = t
		r.notifyLocked(func() { r.config.OnTopology(t) })
	}
}

// notifyLocked queues a notification. A goroutine runs the queue while it is not empty.
func (r *Router) notifyLocked(call func()) {
	if r.closed {
		return
	}
	r.pending = append(r.pending, call)
	if len(r.pending) > 1 {
		return
	}
	r.active.Go(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		for len(r.pending) > 0 {
			next := r.pending[0]
			r.mu.Unlock()
			next()
			r.mu.Lock()
			r.pending = slices.Delete(r.pending, 0, 1)
		}
	})
}
