package routing

import (
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/sdk/auth"
)

// remote is another server with at least one registered route. It is guarded by Router.mu.
type remote struct {
	info      *peerproto.Info // of its latest route, with IP filled in
	pooled    bool            // both sides use a pool
	pool      []*route        // nil for a free slot; one slot without pooling
	dedicated map[string]*route
	// requested holds the accounts for which the remote has asked for a dedicated route. The value is true until
	// that route first exists.
	requested map[string]bool
	// asked holds the accounts for which this server has asked for a dedicated route that has not existed since.
	asked map[string]bool
	// refused holds the accounts for which the remote has refused a dedicated route. The pool carries them.
	refused map[string]bool
	// retiring holds the routes that have given up their slots, and are still open.
	retiring []*route
	// layout, move, selector and markerArrived are used only if the server replaces routes; see replace.go.
	layout        layout
	move          *move // from layout, or nil
	selector      delivery.RouteSelector
	markerArrived chan struct{} // closed when a route brings a marker or closes; nil while none is awaited
	// awaiting is set while the remote has time to open the missing dedicated routes.
	awaiting bool
	// gatewayReported is set once the log says that the remote has gateways and this server has none.
	gatewayReported bool
}

// routes yields the registered routes, the pool first and the retiring ones last.
func (server *remote) routes() iter.Seq[*route] {
	return func(yield func(*route) bool) {
		for _, rt := range server.pool {
			if rt != nil && !yield(rt) {
				return
			}
		}
		for _, rt := range server.dedicated {
			if !yield(rt) {
				return
			}
		}
		for _, rt := range server.retiring {
			if !yield(rt) {
				return
			}
		}
	}
}

// any returns one route, or nil if there is none left.
func (server *remote) any() *route {
	for rt := range server.routes() {
		return rt
	}
	return nil
}

// hasPool reports whether at least one route of the pool is registered and open.
func (server *remote) hasPool() bool {
	return slices.ContainsFunc(server.pool, func(rt *route) bool { return rt != nil && !rt.conn.Closed() })
}

// registerLocked completes the handshake of a route, or closes it.
func (r *Router) registerLocked(rt *route, info *peerproto.Info) {
	s := r.settings.Load()
	if info.IP == "" {
		info.IP = routeURL(info.Host, info.Port)
		if addr := rt.conn.Addr(); addr.IsValid() {
			info.IP = routeURL(addr.Addr().String(), info.Port)
		}
	}
	rt.info = info
	if rt.dialer != nil {
		rt.dialer.remoteID = info.ID
	} else {
		rt.account = info.Account
	}
	if info.PoolSize > 0 {
		rt.poolSize = s.PoolSize
	}
	server, known := r.remotes[info.ID]
	if !known {
		server = &remote{
			dedicated: make(map[string]*route), requested: make(map[string]bool), refused: make(map[string]bool),
			asked: make(map[string]bool),
		}
	}
	if reason, text := r.checkSlotLocked(rt, server); text != "" {
		rt.conn.Fail(reason, text)
		return
	}
	firstOfPool := !server.hasPool()
	if !r.takeSlotLocked(rt, server) {
		rt.conn.Debugf("Detected duplicate remote route %q", info.ID)
		rt.conn.Close(peer.DuplicateRoute)
		return
	}
	rt.remote = server
	r.remotes[info.ID] = server
	server.info = info
	server.pooled = rt.poolSize > 0
	r.establishLocked(rt)
	if rt.account != "" || firstOfPool {
		r.gossipLocked(rt)
	}
	if !known {
		r.forgetLostLocked(info)
		r.notifyServerLocked(server, true)
		r.awaitDedicatedLocked(server)
	}
	if rt.announced != r.deployed { // it has changed during the handshake
		r.announceDeployedLocked(rt)
	}
	r.recheckDeployedLocked(server)
	r.updateTopologyLocked()
}

// checkSlotLocked returns the error text if the route asks for a slot that does not exist.
func (r *Router) checkSlotLocked(rt *route, server *remote) (peer.Reason, string) {
	info, text := rt.info, ""
	_, requested := server.requested[rt.account]
	switch allowed := requested || slices.Contains(r.settings.Load().Accounts, rt.account); {
	case rt.account != "" && !allowed && !r.config.Dispatcher.HasAccount(rt.account):
		return peer.MissingAccount, fmt.Sprintf("Unable to lookup account %q: account missing", rt.account)
	case rt.account != "" && rt.poolSize == 0:
		text = fmt.Sprintf("Not possible to have a dedicated route for account %q between those servers", rt.account)
	case rt.account != "" && !allowed:
		text = fmt.Sprintf("No route for account %q", rt.account)
	case rt.poolSize == 0:
	case info.PoolSize > maxPoolSize:
		text = fmt.Sprintf("Route pool size %d exceeds the maximum of %d", info.PoolSize, maxPoolSize)
	case rt.dialer != nil && info.PoolIndex != 0:
		text = fmt.Sprintf("Route pool index should not be set but is set to %d", info.PoolIndex)
	case info.PoolIndex < 0 || info.PoolIndex >= max(rt.poolSize, info.PoolSize):
		text = fmt.Sprintf("Invalid route pool index: %d - pool size is %d", info.PoolIndex, info.PoolSize)
	}
	return peer.ProtocolViolation, text
}

// takeSlotLocked stores the route in the pool or as a dedicated one. It reports false for a duplicate.
func (r *Router) takeSlotLocked(rt *route, server *remote) bool {
	if rt.account != "" {
		if !r.displaceLocked(server.dedicated[rt.account], rt) {
			return false
		}
		server.dedicated[rt.account] = rt
		return true
	}
	size := 1
	if rt.poolSize > 0 {
		size = max(rt.poolSize, rt.info.PoolSize)
	}
	for _, old := range server.pool {
		if old == nil || len(server.pool) == size && old.poolSize == rt.poolSize {
			continue
		}
		r.removeLocked(old) // a pool size was reloaded
		if old.ownSide == inService {
			old.remote = nil
			server.pool[old.index] = nil
		}
	}
	if len(server.pool) != size {
		server.pool = make([]*route, size)
	}
	switch {
	case rt.dialer != nil:
		rt.index = slices.IndexFunc(server.pool, func(old *route) bool { return old == nil || old.conn.Closed() })
	case rt.poolSize > 0:
		rt.index = rt.info.PoolIndex
	}
	if rt.index < 0 || !r.displaceLocked(server.pool[rt.index], rt) {
		return false
	}
	server.pool[rt.index] = rt
	return true
}

// displaceLocked reports whether rt may take the slot of old, which may be nil. When two servers dial each other at
// once, each sees the other's connection second; only the one with the higher ID gives way.
func (r *Router) displaceLocked(old, rt *route) bool {
	if old == nil {
		return true
	}
	crossed := rt.dialer == nil && old.dialer != nil && !old.confirmed
	if !old.conn.Closed() && (!crossed || r.config.ServerID < rt.info.ID) {
		return false
	}
	old.conn.Close(peer.DuplicateRoute)
	old.remote.signalMarker()
	old.remote = nil
	return true
}

// establishLocked starts the exchange of interest on a registered route.
func (r *Router) establishLocked(rt *route) {
	info := rt.info
	rt.imports = importRules(info.Import)
	if rt.dialer != nil {
		rt.sendInfoLocked(rt.compression)
	}
	if rt.account == "" {
		rt.conn.Debugf("Registering remote route %q", info.ID)
	} else {
		rt.conn.Debugf("Registering remote route %q for account %q", info.ID, rt.account)
	}
	var selector *delivery.RouteSelector
	if rt.replacesRoutes() {
		selector = &rt.remote.selector
	}
	rt.conn.Establish(peer.Remote{
		ID: info.ID, Name: info.Name, Account: rt.account, Headers: info.Headers && r.settings.Load().Headers,
		Tracing: info.Proto >= peerproto.VersionTracing, LeafSupport: info.LeafSupport, Extensions: info.Extensions,
		Limits: info.Limits, JetStream: info.JetStream, Replicates: info.Replicates, Routes: selector,
	})
	delete(rt.remote.asked, rt.account)
	if _, requested := rt.remote.requested[rt.account]; requested {
		rt.remote.requested[rt.account] = false
		r.applyPoliciesLocked(rt.remote)
	} else if rt.remote.refused[rt.account] {
		delete(rt.remote.refused, rt.account)
		r.applyPoliciesLocked(rt.remote)
	} else {
		rt.conn.SetPolicy(r.policyLocked(rt))
		r.updateLayoutLocked(rt.remote)
	}
	rt.conn.Debugf("Sent local subscriptions to route")
	if rt.dialer != nil {
		rt.conn.Ping()
	}
}

// policyLocked returns the accounts and permissions of a registered route.
func (r *Router) policyLocked(rt *route) peer.Policy {
	s := r.settings.Load()
	p := peer.Policy{Permissions: s.permissions, Imports: rt.imports}
	if s.JetStream && rt.info.JetStream {
		p.Permissions = s.foreignPermissions
	}
	switch {
	case rt.replacesRoutes():
		current, next := rt.remote.layout, rt.remote.layout
		if m := rt.remote.move; m != nil {
			next = m.to
		}
		p.Carries = func(name string) bool { return current.routeFor(name) == rt || next.routeFor(name) == rt }
	case rt.account != "":
		p.Carries = func(name string) bool { return name == rt.account }
	case rt.poolSize == 0:
		p.Carries = func(string) bool { return true }
	default:
		dedicated := slices.DeleteFunc(slices.Clone(s.Accounts),
			func(name string) bool { return rt.remote.refused[name] })
		for name, awaited := range rt.remote.requested {
			if awaited || rt.remote.dedicated[name] != nil {
				dedicated = append(dedicated, name)
			}
		}
		size := rt.agreedPoolSize()
		p.Carries = func(name string) bool {
			return PoolIndex(name, size) == rt.index && !slices.Contains(dedicated, name)
		}
	}
	return p
}

// agreedPoolSize returns the size by which both servers spread the accounts over the pool. They must use the same
// connection for an account, or a request could overtake the interest in its reply subject. A peer without LargerPool
// goes by its own size, so this server follows it.
func (rt *route) agreedPoolSize() int {
	if rt.info.Extensions.LargerPool {
		return max(rt.poolSize, rt.info.PoolSize)
	}
	return rt.info.PoolSize
}

func (r *Router) applyPoliciesLocked(server *remote) {
	r.setPoliciesLocked(slices.Collect(server.routes()))
	r.updateLayoutLocked(server)
}

func (r *Router) setPoliciesLocked(routes []*route) {
	for _, rt := range routes {
		if rt != nil && rt.remote != nil {
			rt.conn.SetPolicy(r.policyLocked(rt))
		}
	}
}

func (rt *route) freeSlotLocked() {
	if rt.account != "" {
		delete(rt.remote.dedicated, rt.account)
	} else {
		rt.remote.pool[rt.index] = nil
	}
}

// unregisterLocked frees the slot of a closed route, and wakes the dialers that can fill it.
func (r *Router) unregisterLocked(rt *route) {
	server := rt.remote
	if server == nil {
		return
	}
	if rt.ownSide == inService {
		rt.freeSlotLocked()
	} else {
		server.retiring = slices.DeleteFunc(server.retiring, func(other *route) bool { return other == rt })
	}
	rt.remote = nil
	if rt.account == "" {
		r.notePoolLossLocked(server)
	}
	server.signalMarker()
	r.wakeDialersLocked(server, false)
	if _, requested := server.requested[rt.account]; requested {
		r.setPoliciesLocked(server.pool) // the pool carries the account until the route is back
	}
	r.updateLayoutLocked(server)
	if server.any() != nil {
		r.awaitDedicatedLocked(server)
		r.reportMissingRoutesLocked()
		return
	}
	delete(r.remotes, server.info.ID)
	r.noteLostLocked(server.info, rt.reason)
	r.notifyServerLocked(server, false)
	r.updateTopologyLocked()
	if !server.pooled && r.settings.Load().PoolSize > 0 {
		r.dialRemoteLocked(server.info, peerproto.GossipDefault) // it may come back with a pool
	}
}

// updateLocked applies a later INFO in which the peer describes itself.
func (r *Router) updateLocked(rt *route, info *peerproto.Info) {
	if info.LameDuck {
		rt.remote.info.LameDuck = true
		r.updateTopologyLocked()
	}
	rt.remote.info.Deployed = info.Deployed
	r.recheckDeployedLocked(rt.remote)
	was, is := exportRules(rt.info.Export), exportRules(info.Export)
	if !reflect.DeepEqual(rt.info.Import, info.Import) {
		rt.imports = importRules(info.Import)
		rt.conn.SetPolicy(r.policyLocked(rt))
	}
	rt.info.Import = info.Import
	rt.info.Export = info.Export
	if was != nil { // the peer has dropped the interest that it could not export
		rt.conn.Reannounce(func(subject, queue string) bool {
			return !was.CanSubscribe(subject, queue) && is.CanSubscribe(subject, queue)
		})
	}
}

// exportRules compiles a peer's export permissions. Invalid ones count as none.
func exportRules(export *peerproto.Subjects) *account.Permissions {
	if export == nil {
		return nil
	}
	p, _ := account.Compile(&auth.Permissions{Subscribe: auth.Subjects{Allow: export.Allow, Deny: export.Deny}})
	return p
}

// importRules compiles a peer's import permissions. Invalid ones count as none.
func importRules(imports *peerproto.Subjects) *account.Permissions {
	if imports == nil {
		return nil
	}
	p, _ := account.Compile(&auth.Permissions{Publish: auth.Subjects{Allow: imports.Allow, Deny: imports.Deny}})
	return p
}
