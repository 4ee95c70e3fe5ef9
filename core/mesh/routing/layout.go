package routing

import (
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/delivery"
)

// layout says on which route this server sends each account's interest and messages to another one. It is immutable.
type layout struct {
	pool      []*route          // nil for a free slot
	dedicated map[string]*route // nil while the account waits for its route
}

// routeFor returns the route of an account, or nil.
func (l layout) routeFor(account string) *route {
	if rt, isDedicated := l.dedicated[account]; isDedicated || len(l.pool) == 0 {
		return rt
	}
	return l.pool[PoolIndex(account, len(l.pool))]
}

// targetFor is a [delivery.RouteFunc].
func (l layout) targetFor(account string) *delivery.Target {
	if rt := l.routeFor(account); rt.isOpen() {
		return rt.conn.Target()
	}
	return nil
}

func (l layout) uses(rt *route) bool {
	return slices.Contains(l.pool, rt) || l.dedicated[rt.account] == rt
}

// gainsIn returns the routes that have an account in another layout which they do not have in l.
func (l layout) gainsIn(next layout) (routes []*route) {
	for _, rt := range next.pool {
		if rt != nil && !slices.Contains(l.pool, rt) {
			routes = append(routes, rt)
		}
	}
	for _, dedicated := range []map[string]*route{l.dedicated, next.dedicated} {
		for name := range dedicated {
			if rt := next.routeFor(name); rt != nil && rt != l.routeFor(name) {
				routes = appendMissing(routes, rt)
			}
		}
	}
	return routes
}

func (l layout) equal(other layout) bool {
	return slices.Equal(l.pool, other.pool) && maps.Equal(l.dedicated, other.dedicated)
}

// isOpen accepts nil.
func (rt *route) isOpen() bool { return rt != nil && !rt.conn.Closed() }

// isReadyLocked reports whether both servers have registered the route, which may be nil.
func (rt *route) isReadyLocked() bool { return rt.isOpen() && (rt.confirmed || rt.dialer == nil) }

// wantedLayoutLocked returns the layout that the registered routes and the options call for. An account that has a
// route does not wait for a dedicated one, but uses the pool until that is ready.
func (r *Router) wantedLayoutLocked(server *remote) layout {
	wanted := layout{pool: slices.Clone(server.pool), dedicated: make(map[string]*route)}
	for _, name := range r.settings.Load().Accounts {
		if server.pooled && !server.refused[name] && !server.layout.routeFor(name).isOpen() {
			wanted.dedicated[name] = nil
		}
	}
	for name, rt := range server.dedicated {
		if current := server.layout.routeFor(name); rt.isReadyLocked() || current == rt || !current.isOpen() {
			wanted.dedicated[name] = rt
		}
	}
	return wanted
}

// move is a change of layout. Accounts leave the open routes in sources for those in destinations.
type move struct {
	to                    layout
	sources, destinations []*route // a destination is nil if its slot is free
}

func (l layout) moveTo(to layout) move {
	m := move{to: to}
	add := func(source *route, destinations ...*route) {
		if !source.isOpen() || slices.Contains(destinations, source) {
			return
		}
		m.sources = appendMissing(m.sources, source)
		m.destinations = appendMissing(m.destinations, destinations...)
	}
	for i, rt := range l.pool {
		if len(l.pool) == len(to.pool) {
			add(rt, to.pool[i])
		} else {
			add(rt, to.pool...)
		}
	}
	for _, dedicated := range []map[string]*route{l.dedicated, to.dedicated} {
		for name := range dedicated {
			add(l.routeFor(name), to.routeFor(name))
		}
	}
	return m
}

// nextMove returns the move to a layout, or to one on the way there. No route is both a source and a destination,
// because the other server stops reading the destinations until it has read the sources.
func (l layout) nextMove(to layout) move {
	m := l.moveTo(to)
	if !slices.ContainsFunc(m.sources, func(rt *route) bool { return slices.Contains(m.destinations, rt) }) {
		return m
	}
	// One account leaves a route of the pool, and another comes to it from its dedicated route. The latter goes last.
	dedicated := maps.Clone(to.dedicated)
	for name, rt := range l.dedicated {
		if _, staysDedicated := dedicated[name]; !staysDedicated {
			dedicated[name] = rt
		}
	}
	return l.moveTo(layout{pool: to.pool, dedicated: dedicated})
}

func appendMissing(list []*route, more ...*route) []*route {
	for _, rt := range more {
		if !slices.Contains(list, rt) {
			list = append(list, rt)
		}
	}
	return list
}
