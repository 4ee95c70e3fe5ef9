package routing

import (
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/mesh/dial"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// gossipLocked tells the other servers about a new route, so that they dial its server too.
func (r *Router) gossipLocked(rt *route) {
	d := rt.dialer
	if d != nil && !d.explicit && d.poolLost {
		d = nil // the route may take the place of the other side's configured one, so it counts as accepted
	}
	if rt.info.GossipMode == peerproto.GossipDisabled ||
		d != nil && !d.explicit && d.gossip != peerproto.GossipOverride {
		return
	}
	info := *rt.info
	info.Nonce = ""
	info.Account = rt.account
	info.Cluster = r.name
	info.Dynamic = r.dynamic
	for _, other := range r.remotes {
		if other == rt.remote || rt.account != "" && !other.pooled {
			continue
		}
		_, configured := r.dialledLocked(other)
		switch {
		case d != nil && d.explicit, d == nil && configured:
			info.GossipMode = peerproto.GossipOverride
		case d == nil:
			info.GossipMode = peerproto.GossipDisabled
		default:
			info.GossipMode = peerproto.GossipDefault
		}
		other.any().conn.Send(info.Line())
	}
}

// notePoolLossLocked makes the dialers of a server that has no pool left gossip about their next routes.
func (r *Router) notePoolLossLocked(server *remote) {
	if server.hasPool() {
		return
	}
	for d := range r.dialers {
		if d.remoteID == server.info.ID {
			d.poolLost = true
		}
	}
}

// learnLocked handles gossip about a server.
func (r *Router) learnLocked(info *peerproto.Info) {
	if info.ID == r.config.ServerID || info.ID == "" {
		return
	}
	server := r.remotes[info.ID]
	// nats-server dials the pool and each dedicated route separately, so it may have opened a dedicated one alone.
	lacksPool := server == nil || !server.hasPool()
	if lacksPool || info.Account != "" && slices.Contains(r.missingLocked(server), info.Account) {
		r.dialRemoteLocked(info, info.GossipMode)
	}
}

// dialRemoteLocked starts an implicit route to a server, unless a dialer already has its ID or its address.
func (r *Router) dialRemoteLocked(info *peerproto.Info, gossip peerproto.GossipMode) {
	u, err := url.Parse(info.IP)
	if err != nil || u.Hostname() == "" {
		r.log.Errorf("Ignoring server %q, whose route address %q is invalid", info.ID, info.IP)
		return
	}
	listed := net.JoinHostPort(info.Host, strconv.Itoa(info.Port))
	for d := range r.dialers {
		if d.remoteID == info.ID ||
			d.explicit && (strings.EqualFold(d.url.Host, u.Host) || strings.EqualFold(d.url.Host, listed)) {
			return
		}
	}
	r.startDialerLocked(&dialer{
		url: u, remoteID: info.ID, gossip: gossip, sendCredentials: info.AuthRequired, connector: dial.Patient(),
	})
}

// dialledLocked reports whether a dialer keeps the routes to a server up, and whether it is a configured one.
func (r *Router) dialledLocked(server *remote) (solicited, configured bool) {
	for d := range r.dialers {
		if d.remoteID == server.info.ID {
			solicited = true
			configured = configured || d.explicit
		}
	}
	return solicited, configured
}
