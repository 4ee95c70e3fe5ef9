package routing

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// The server that dials opens the dedicated routes of its own list. If two servers have different lists, the other one
// dials the rest, and an account whose route is refused stays in the pool.

// dedicatedGrace is how long a server that dialled this one has to open the dedicated routes.
const dedicatedGrace = 2 * time.Second

// awaitDedicatedLocked dials a server that still lacks a dedicated route after the grace period.
func (r *Router) awaitDedicatedLocked(server *remote) {
	if server.awaiting || !server.pooled || r.closed {
		return
	}
	server.awaiting = true
	r.active.Go(func() {
		if !r.clock.Sleep(r.ctx, dedicatedGrace) {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		server.awaiting = false
		switch missing := r.missingLocked(server); {
		case r.remotes[server.info.ID] != server, len(missing) == 0:
		case slices.Contains(missing, ""): // the pool is still being filled
			r.awaitDedicatedLocked(server)
		default:
			r.dialRemoteLocked(server.info, peerproto.GossipDisabled)
		}
	})
}

// dedicatedRefusedLocked moves an account to the pool of a server, which may be nil, that refuses its dedicated route.
func (r *Router) dedicatedRefusedLocked(server *remote, account string) {
	if server == nil || server.any() == nil || server.dedicated[account] != nil {
		return
	}
	r.log.Warnf("Server %q refuses a dedicated route for account %q, which uses the pool instead; "+
		"give all servers the same cluster.accounts", server.info.Name, account)
	server.refused[account] = true
	r.applyPoliciesLocked(server)
	r.reportMissingRoutesLocked()
}
