package routing

import (
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// SetGateway tells the other servers this one's gateway address, and passes their gossip about other clusters to
// learned, like the calls of [Router.Observe]. It must precede Listen.
func (r *Router) SetGateway(address string, learned func(*peerproto.Info)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gatewayURL = address
	r.gatewayLearned = learned
}

// Broadcast sends a line to every other server of the cluster.
func (r *Router) Broadcast(line []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, server := range r.remotes {
		server.any().conn.Send(line)
	}
}

// Host returns what the routes share.
func (r *Router) Host() *peer.Host { return r.host }

func (r *Router) gatewayGossipLocked(rt *route, info *peerproto.Info) {
	if learned := r.gatewayLearned; learned != nil {
		r.notifyLocked(func() { learned(info) })
	} else if !rt.remote.gatewayReported {
		rt.remote.gatewayReported = true
		rt.conn.Errorf("Received information about gateway %q, but gateway is not configured", info.Gateway)
	}
}
