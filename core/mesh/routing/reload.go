package routing

import (
	"net/url"
	"reflect"
	"slices"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/redact"
)

// Prepare validates new options, and returns the function that applies them to a listening router.
func (r *Router) Prepare(o Options) (commit func(), err error) {
	next, err := o.compile()
	if err != nil {
		return nil, err
	}
	return func() {
		for _, recheck := range r.apply(next) {
			recheck()
		}
	}, nil
}

// apply switches to the next settings. It returns the checks of credentials, which must run without the lock.
func (r *Router) apply(next *settings) (rechecks []func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.settings.Load()
	samePermissions := reflect.DeepEqual(old.Permissions, next.Permissions)
	if samePermissions {
		next.permissions = old.permissions
	}
	r.settings.Store(next)
	if next.Name != old.Name {
		r.dynamic = next.Name == ""
		if !r.dynamic && next.Name != r.name {
			r.renameLocked(next.Name, false, nil)
		}
	}
	r.reloadDialersLocked(next.Routes)
	for rt := range r.routes {
		checksItself := old.TLS != nil && rt.tlsState == nil // at the end of its TLS handshake
		switch {
		case !checksItself && next.TLS != nil && !next.TLS.Trusts(rt.tlsState):
			rt.conn.Close(peer.RouteRemoved)
		case rt.needsHandshakeLocked(old, next):
			r.removeLocked(rt)
		}
	}
	update := r.infoLocked().Line()
	for _, server := range r.remotes {
		r.reloadAccountsLocked(server, old, next)
		r.applyPoliciesLocked(server)
	}
	for rt := range r.routes {
		rt.conn.SetLimits(next.Limits)
		if rt.compression.Framed() && next.Compression.Mode.Framed() {
			rt.conn.SetCompression(next.Compression)
		}
		if rt.remote != nil && !samePermissions {
			rt.conn.Send(update)
		}
		if connect, state := rt.connect, rt.tlsState; connect != nil {
			rechecks = append(rechecks, func() { rt.authenticate(next, connect, state) })
		}
	}
	r.updateTopologyLocked()
	return rechecks
}

// needsHandshakeLocked reports whether a reload changes something that the route has negotiated.
func (rt *route) needsHandshakeLocked(old, next *settings) bool {
	was, is := old.Compression.Mode, next.Compression.Mode
	staysDedicated := rt.remote != nil && rt.account != "" && next.PoolSize > 0
	switch {
	case old.PoolSize != next.PoolSize && !staysDedicated, was != is && (!was.Framed() || !is.Framed()):
		return true
	case rt.remote == nil: // the peer may already hold an INFO with the old permissions
		return old.permissions != next.permissions
	}
	return false
}

// reloadDialersLocked starts the added routes, and stops and closes the removed ones.
func (r *Router) reloadDialersLocked(urls []*url.URL) {
	added := slices.Clone(urls)
	for d := range r.dialers {
		if !d.explicit {
			continue
		}
		if i := slices.IndexFunc(added, func(u *url.URL) bool { return u.String() == d.url.String() }); i >= 0 {
			added = slices.Delete(added, i, i+1)
			continue
		}
		d.stop()
		delete(r.dialers, d)
		r.closeRoutesLocked(peer.RouteRemoved, func(rt *route) bool { return rt.dialer == d })
		r.log.Noticef("Removed route %s", redact.URL(d.url.String()))
	}
	for _, u := range added {
		r.startDialerLocked(&dialer{url: u, explicit: true})
	}
}

// reloadAccountsLocked moves the accounts that gain or lose their dedicated route to a server.
func (r *Router) reloadAccountsLocked(server *remote, old, next *settings) {
	if !server.pooled {
		return
	}
	for _, name := range old.Accounts {
		if slices.Contains(next.Accounts, name) {
			continue
		}
		delete(server.requested, name)
		if server.refused[name] {
			delete(server.refused, name)
			continue
		}
		// An older peer that waits for the route keeps the account off its pool. Only a new handshake resets that.
		for _, rt := range slices.Collect(server.routes()) {
			if server.asked[name] && !rt.replacesRoutes() || rt.account == name {
				r.removeLocked(rt)
			}
		}
	}
	for _, name := range next.Accounts {
		if !slices.Contains(old.Accounts, name) && server.dedicated[name] == nil {
			rt := server.any()
			size := rt.agreedPoolSize()
			if i := PoolIndex(name, size); i < len(server.pool) && server.pool[i] != nil {
				rt = server.pool[i] // follows the interest that was sent so far
			}
			request := peerproto.Info{PoolSize: size, Account: name, AccountRequest: requestID(name)}
			rt.conn.Send(request.Line())
			server.asked[name] = true
		}
	}
}

// requestID returns a unique ID that ends with the account, which the peer's answer does not otherwise name.
func requestID(account string) string { return nuid.Next() + account }

// nuidLength is the length of the unique part of a request ID.
const nuidLength = 22

// accountRequestLocked handles a peer's request for a dedicated route, or its answer to one. Unless they replace
// routes, both sides then forget what they exchanged about the account over the pool.
func (r *Router) accountRequestLocked(rt *route, info *peerproto.Info) {
	server, name := rt.remote, info.Account
	answer := name == ""
	if answer {
		name = info.AccountRequest[min(nuidLength, len(info.AccountRequest)):]
		if !slices.Contains(r.settings.Load().Accounts, name) {
			return
		}
	}
	if !answer && rt.agreedPoolSize() != rt.poolSize {
		// A nats-server looks for the interest to forget by this server's own pool size, so that must be withdrawn.
		server.requested[name] = server.dedicated[name] == nil
		r.applyPoliciesLocked(server)
	}
	for _, pooled := range server.pool {
		if pooled != nil && server.pooled && !rt.replacesRoutes() {
			pooled.conn.ForgetAccount(name)
		}
	}
	delete(server.refused, name)
	if answer {
		r.applyPoliciesLocked(server)
		r.wakeDialersLocked(server, true)
		r.dialRemoteLocked(server.info, peerproto.GossipDefault)
		return
	}
	server.requested[name] = server.dedicated[name] == nil
	r.applyPoliciesLocked(server)
	rt.conn.Send((&peerproto.Info{PoolSize: info.PoolSize, AccountRequest: info.AccountRequest}).Line())
}
