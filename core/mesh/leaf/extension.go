package leaf

import (
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// A connection extends a JetStream domain if the accepting server offers that in INFO, the dialling one asks for it in
// CONNECT, and both have the same domain. Only Trellis servers offer or ask.

// replicationSubjects cross the system account's connection of an extended domain.
var replicationSubjects = []string{"$TRL.>"}

// streamSubjects cross the other accounts' connections of an extended domain. A stream's servers subscribe to them,
// whereas the rest of the API is answered by the client's own server.
var streamSubjects = []string{"$JS.API.CONSUMER.MSG.NEXT.>", "$JS.API.DIRECT.GET.>", "$KV.>", "$OBJ.>"}

// Extension is a dialling server's part in extending a JetStream domain.
type Extension struct {
	// Wanted is set if the server has joined its hub's JetStream cluster, or waits to do so.
	Wanted bool
	// Obstacle says why it is not wanted. It is empty if the configuration rules extension out.
	Obstacle string
}

func (m *Manager) extension() Extension {
	if m.config.Extension == nil {
		return Extension{}
	}
	return m.config.Extension()
}

func (m *Manager) isSystem(a *account.Account) bool { return m.sessions.Dispatcher().IsSystem(a) }

// asksToExtend reports whether the CONNECT that answers an INFO asks for extension.
func (m *Manager) asksToExtend(hub *peerproto.LeafInfo) bool {
	return hub.Replicates && hub.Domain == m.options.Load().JetStream.Domain && m.extension().Wanted
}

// grantsExtension reports whether an accepted connection extends the domain. Streams belong to accounts by name, so
// both sides must bind the same account.
func (m *Manager) grantsExtension(c *peerproto.LeafConnect, a *account.Account) bool {
	j := &m.options.Load().JetStream
	return c.Extend && j.Clustered && c.Domain == j.Domain &&
		c.System == m.isSystem(a) && (c.System || c.Account == a.Name())
}

// extendedSubjects returns the exceptions to the JetStream deny list of a connection that extends the domain.
func (m *Manager) extendedSubjects(a *account.Account) []string {
	if m.isSystem(a) {
		return replicationSubjects
	}
	return streamSubjects
}

// ExtensionRefused reports whether every remote of the system account has connected without extending the domain.
func (m *Manager) ExtensionRefused(systemAccount string) (refused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for d := range m.dialers {
		if d.remote.Load().Account == systemAccount {
			refused = d.separate.Load()
			if !refused {
				break
			}
		}
	}
	return refused
}

// ReviewExtension closes the solicited connections that extend the domain, if the server no longer wants that.
func (m *Manager) ReviewExtension() {
	if m.extension().Wanted {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.links {
		if b := l.state.Load(); b != nil && b.extended && l.dialer != nil {
			l.conn.Close(peer.PeerClosed)
		}
	}
}

// maskSuffix makes the domain in INFO differ from that of a nats-server.
const maskSuffix = "@trellis"

// protectForeignCluster closes an accepted connection that would damage a nats-server cluster, and reports whether it
// did. Such a server discards its meta group when its system account connects to a hub with the same domain, even the
// empty one, and even with no_extend. INFO precedes CONNECT, so only its next connection can be given another domain.
func (l *link) protectForeignCluster(b *binding) bool {
	m := l.manager
	single := b.Cluster == "" || b.Cluster == b.remote.Name
	if b.trellis || single || l.masksDomain || !m.isSystem(b.Account.Account) ||
		b.domain != m.options.Load().JetStream.Domain {
		return false
	}
	m.maskDomain.Store(true)
	l.conn.Noticef("Asking a nats-server to reconnect, so that it does not try to extend the JetStream domain")
	l.conn.Close(peer.PeerClosed)
	return true
}

// announceDomains logs how a new connection joins or separates the two JetStream systems.
func (l *link) announceDomains(b *binding, o *Options) {
	m, own := l.manager, o.JetStream.Domain
	switch {
	case !o.JetStream.Enabled && b.domain == "":
	case !m.isSystem(b.Account.Account):
		l.conn.Noticef("JetStream using domains: local %q, remote %q", own, b.domain)
	case b.extended:
		l.conn.Noticef("Extending JetStream domain %q as System Account connected between servers", own)
		m.config.Extended()
	case own != b.domain:
		l.conn.Noticef("JetStream not extended, domains differ")
	case own == "" && (l.dialer == nil || m.extension() == Extension{}):
		// Without a domain, extension is not expected unless this server is configured for it.
	case !b.trellis:
		if !m.foreignLogged.Swap(true) {
			l.manager.log.Warnf("JetStream not extended, server %q is a nats-server, "+
				"whose clustering protocol differs. Each side keeps its own streams; give each its own domain",
				peer.Printable(b.remote.Name))
		}
	case l.dialer == nil:
		l.conn.Noticef("JetStream not extended, the leaf node keeps its own streams")
	default:
		l.explainSeparation()
	}
}

// explainSeparation logs why a solicited connection to a Trellis server of the same domain does not extend it.
func (l *link) explainSeparation() {
	switch e := l.manager.extension(); {
	case !l.negotiation.greeting.Replicates:
		l.manager.log.Warnf("JetStream not extended, the hub does not run clustered JetStream")
	case e.Wanted:
		l.manager.log.Warnf("JetStream not extended, the hub has not bound the connection to its system account")
	case e.Obstacle != "":
		l.manager.log.Warnf("JetStream not extended, %s", e.Obstacle)
	default:
		l.conn.Noticef("JetStream not extended, this server is not configured to extend it; see extension_hint")
	}
}

// DisconnectedAccounts returns the sorted accounts whose stream leaders should move to other servers, because a remote
// with Migrate has been unreachable for its delay.
func (m *Manager) DisconnectedAccounts() (accounts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for d := range m.dialers {
		r, since := d.remote.Load(), d.failingSince.Load()
		if r.Migrate && since != nil && m.clock.Now().Sub(*since) >= r.MigrateDelay {
			accounts = append(accounts, r.Account)
		}
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}
