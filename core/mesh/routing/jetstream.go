package routing

import (
	"net/url"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// withoutJetStream returns route permissions that also deny the JetStream API and acknowledgements. Trellis and
// nats-server keep separate sets of streams, so such a message would otherwise act on a stream or consumer of the same
// name on both sides.
func withoutJetStream(p *auth.Permissions, domain string) *auth.Permissions {
	denied := []string{"$JS.API.>", "$JS.ACK.>", "$JSC.>", "$SYS.JSC.>", "$NRG.>", "$TRL.>"}
	if api := "$JS." + domain + ".API.>"; subject.ValidSubscription(api) {
		denied = append(denied, api)
	}
	var isolated auth.Permissions
	if p != nil {
		isolated = *p
	}
	isolated.Publish.Deny = slices.Concat(isolated.Publish.Deny, denied)
	isolated.Subscribe.Deny = slices.Concat(isolated.Subscribe.Deny, denied)
	return &isolated
}

// ForeignPermissions returns the permissions for a connection to a nats-server that has no others.
func ForeignPermissions(domain string) *account.Permissions {
	p, _ := account.Compile(withoutJetStream(nil, domain)) // its subjects are valid
	return p
}

// Configured returns the sorted names of the other servers that the configured routes lead to, and the number of those
// routes that have no connection. Before Listen, that is all of them.
func (r *Router) Configured() (servers []string, unanswered int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listener == nil {
		return nil, len(r.settings.Load().Routes)
	}
	for d := range r.dialers { // one that has reached this server has ended
		if server := r.remoteAtLocked(d); d.explicit && server != nil {
			servers = append(servers, server.info.Name)
		} else if d.explicit {
			unanswered++
		}
	}
	slices.Sort(servers)
	return slices.Compact(servers), unanswered
}

// Connecting reports whether a route is open, but none has completed its handshake.
func (r *Router) Connecting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.routes) > 0 && len(r.remotes) == 0
}

// Dialing reports whether a configured route is in its first attempt to connect.
func (r *Router) Dialing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range r.dialers {
		if d.explicit && !d.attempted.Load() {
			return true
		}
	}
	return false
}

// remoteAtLocked returns the connected server that a dialer leads to, or nil. A server that has connected from its side
// is known by its route address, a retry before the dialer reaches it.
func (r *Router) remoteAtLocked(d *dialer) *remote {
	if server := r.remotes[d.remoteID]; server != nil {
		return server
	}
	for _, server := range r.remotes {
		if u, err := url.Parse(server.info.IP); err == nil && strings.EqualFold(u.Host, d.url.Host) {
			return server
		}
	}
	return nil
}
