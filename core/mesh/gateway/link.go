package gateway

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/core/netio"
)

// link is one connection to another cluster. It implements the handshake as a [peer.Role].
type link struct {
	manager  *Manager
	conn     *peer.Conn
	attempt  *attempt      // nil for an inbound connection
	done     chan struct{} // closed with the connection
	delivery delivery.GatewayLink

	// The remaining fields are guarded by Manager.mu.
	cluster  string // empty until the CONNECT of an inbound connection is accepted
	tlsState *tls.ConnectionState
	tlsErr   error
	info     *peerproto.Info // non-nil once registered
	policy   peer.Policy
	target   *delivery.Target // of a registered outbound connection
	rtt      time.Duration    // 0 until the first PONG
	accounts map[string]bool  // whose interest an outbound connection has received; false while it is incomplete
}

// attempt describes the dialling of an outbound connection.
type attempt struct {
	remote     *remote
	user       *url.Userinfo // nil for Options.Credentials
	serverName string        // that the certificate must have
}

// startLink serves a new connection. It returns nil if the manager is closed.
func (m *Manager) startLink(socket *netio.Conn, a *attempt) *link {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		socket.Close()
		return nil
	}
	o, l := m.options.Load(), &link{manager: m, attempt: a, done: make(chan struct{})}
	if a != nil {
		l.cluster = a.remote.name
		l.accounts = make(map[string]bool)
		l.delivery.Cluster = l.cluster
		l.delivery.ReplyPrefix = m.replyPrefix
	}
	t := l.tls(o)
	l.conn = m.host.NewConn(socket, l, peer.Config{
		Kind: delivery.KindGateway, Solicited: a != nil, TLS: t != nil, Limits: o.Limits, AuthTimeout: o.AuthTimeout,
	})
	m.links[l] = struct{}{}
	m.active.Add(1)
	go l.serve(socket, t)
	return l
}

// tls returns the TLS settings of the connection, or nil.
func (l *link) tls(o *Options) *routing.TLS {
	if l.attempt != nil {
		return o.tlsFor(l.attempt.remote.name)
	}
	return o.TLS
}

func (l *link) serve(socket *netio.Conn, t *routing.TLS) {
	m := l.manager
	if l.attempt != nil {
		l.conn.Noticef("Creating outbound gateway connection to %q", l.attempt.remote.name)
	} else {
		l.conn.Noticef("Processing inbound gateway connection")
	}
	if t != nil {
		if err := l.handshakeTLS(socket, t); err != nil {
			l.conn.LogHandshakeError("gateway", err)
			l.conn.Abort(peer.TLSHandshake)
			return
		}
	}
	if l.attempt == nil {
		m.mu.Lock()
		l.conn.Send(m.infoLocked().Line())
		m.mu.Unlock()
	}
	l.conn.Serve()
}

func (l *link) handshakeTLS(socket *netio.Conn, t *routing.TLS) (err error) {
	var conn *tls.Conn
	if l.attempt == nil {
		conn, err = socket.AcceptTLS(t.Config, t.Timeout)
	} else {
		config := t.Config.Clone()
		config.ServerName = l.attempt.serverName
		conn, err = socket.ConnectTLS(config, t.Timeout)
	}
	l.manager.mu.Lock()
	defer l.manager.mu.Unlock()
	current := l.tls(l.manager.options.Load())
	if err == nil && current != nil && !current.Trusts(new(conn.ConnectionState())) {
		err = routing.ErrUnpinned
	}
	l.tlsErr = err
	if err == nil {
		l.tlsState = new(conn.ConnectionState())
	}
	return err
}

// Connect implements [peer.Role].
func (l *link) Connect(document []byte) {
	m := l.manager
	var connect peerproto.Connect
	err := json.Unmarshal(document, &connect)
	m.mu.Lock()
	o, state := m.options.Load(), l.tlsState
	m.mu.Unlock()
	switch {
	case err != nil:
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid CONNECT: %v", err))
	case connect.Gateway == "":
		l.conn.Fail(peer.WrongPort, "attempted to connect to gateway port")
	case o.Authenticate != nil && !o.Authenticate(connect.User, connect.Password, state):
		l.conn.Errorf("authentication error - User %q", connect.User)
		l.conn.Refuse(peer.AuthFailure, peer.AuthViolation)
	case connect.Gateway == m.name:
		l.conn.Fail(peer.WrongGateway, fmt.Sprintf("Connection to gateway %q from its own cluster rejected", m.name))
	case o.RejectUnknown && o.configured(connect.Gateway) == nil:
		l.conn.Errorf("Rejecting connection from gateway %q", connect.Gateway)
		l.conn.Refuse(peer.WrongGateway, fmt.Sprintf("Connection to gateway %q rejected", m.name))
	default:
		m.mu.Lock()
		defer m.mu.Unlock()
		l.cluster = connect.Gateway
	}
}

// Info implements [peer.Role].
func (l *link) Info(document []byte) {
	info := new(peerproto.Info)
	if err := json.Unmarshal(document, info); err != nil {
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid INFO: %v", err))
		return
	}
	m := l.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case l.conn.Closed():
	case l.info == nil:
		if l.checkIdentityLocked(info) {
			l.registerLocked(info)
		}
	case l.attempt == nil: // a solicitor has nothing else to say
		l.updateJetStreamLocked(info)
	case info.GatewayCommand == peerproto.GatewayGossip:
		m.learnLocked(info.Gateway, info.GatewayURLs)
	case info.GatewayCommand == peerproto.GatewayInterestStart:
		l.recordAccountLocked(info, "start")
	case info.GatewayCommand == peerproto.GatewayInterestComplete:
		l.recordAccountLocked(info, "complete")
	case info.GatewayCommand != 0:
		l.conn.Errorf("Ignoring the unknown gateway command %d", info.GatewayCommand)
	default:
		l.attempt.remote.replaceAddressesLocked(info.GatewayURLs)
		l.updateJetStreamLocked(info)
	}
}

// announceJetStreamLocked tells the other server that a reload has turned JetStream on or off. Without the extension,
// that takes a new handshake.
func (l *link) announceJetStreamLocked() {
	if l.info == nil || !l.info.Extensions.UpdatesJetStream {
		l.conn.Close(peer.RouteRemoved)
		return
	}
	l.conn.Send(l.manager.infoLocked().Line())
}

// updateJetStreamLocked applies a later INFO, if the other server describes itself in it.
func (l *link) updateJetStreamLocked(info *peerproto.Info) {
	isSame := info.Replicates == l.info.Replicates && info.Domain == l.info.Domain
	if isSame || info.ID != l.info.ID || !info.Extensions.UpdatesJetStream {
		return
	}
	l.info.Replicates = info.Replicates
	l.info.Domain = info.Domain
	l.conn.Target().Peer().Replicates.Store(info.Replicates)
	if observer := l.manager.observer; observer != nil {
		observer(info.ID)
	}
}

// checkIdentityLocked checks the INFO of the handshake, and closes the connection if it is not acceptable.
func (l *link) checkIdentityLocked(info *peerproto.Info) bool {
	m := l.manager
	switch {
	case info.Gateway == "" && l.attempt != nil:
		l.conn.Fail(peer.WrongPort, fmt.Sprintf("Attempt to connect to gateway %q using wrong port", l.cluster))
	case info.Gateway != l.cluster && l.attempt != nil:
		l.conn.Fail(peer.WrongGateway, fmt.Sprintf("Connection from %q rejected, wanted to connect to %q, this is %q",
			m.name, l.cluster, info.Gateway))
	case info.Gateway != l.cluster:
		l.conn.Fail(peer.WrongGateway,
			fmt.Sprintf("INFO names gateway %q, but CONNECT named %q", info.Gateway, l.cluster))
	case info.ID == "":
		l.conn.Fail(peer.ProtocolViolation, "invalid INFO: server_id is missing")
	case !info.InterestOnly || !info.ReplyPrefixes:
		l.conn.Fail(peer.MinimumVersion, fmt.Sprintf(
			"Gateway %q does not announce interest-only mode; optimistic mode is not supported, upgrade it", l.cluster))
	case m.hasServerNamed(info.Name):
		l.conn.Errorf("Remote server has a duplicate name: %q", info.Name)
		l.conn.Close(peer.DuplicateServerName)
	default:
		return true
	}
	return false
}

// hasServerNamed reports whether a server of this cluster has the name.
func (m *Manager) hasServerNamed(name string) bool {
	r := m.config.Router
	return name == m.config.ServerName ||
		r != nil && slices.ContainsFunc(r.Servers(), func(s routing.Server) bool { return s.Name == name })
}

// registerLocked completes the handshake.
func (l *link) registerLocked(info *peerproto.Info) {
	m, o := l.manager, l.manager.options.Load()
	other := peer.Remote{
		ID: info.ID, Name: info.Name, Headers: info.Headers && o.Headers,
		Tracing: info.Proto >= peerproto.VersionTracing, Limits: info.Limits, Extensions: info.Extensions,
		JetStream: !info.Trellis, Replicates: info.Replicates, // a nats-server does not tell
	}
	if o.JetStream && !info.Trellis {
		l.policy.Permissions = routing.ForeignPermissions(o.Domain)
		if !m.warnedOfForeign {
			m.warnedOfForeign = true
			m.log.Warnf("Gateway %q runs nats-server, whose JetStream clustering protocol differs. Core messages are "+
				"routed, but its clients and those of Trellis each see only the streams of their own side", l.cluster)
		}
	}
	l.info = info
	if l.attempt == nil {
		l.conn.Noticef("Inbound gateway connection from %q (%s) registered", l.cluster, peer.Printable(info.ID))
		l.conn.Send(m.infoLocked().Line()) // servers may have joined since the greeting
		l.conn.EstablishInbound(other, m.name, l.policy)
		m.learnLocked(l.cluster, info.GatewayURLs)
		for _, r := range m.remotes {
			l.gossipLocked(r)
		}
	} else {
		r := l.attempt.remote
		l.sendConnect(o, info)
		l.conn.Send(m.infoLocked().Line())
		l.target = l.conn.EstablishOutbound(other, &l.delivery, l.policy)
		l.conn.Ping()
		l.conn.Noticef("Outbound gateway connection to %q (%s) registered", l.cluster, peer.Printable(info.ID))
		r.link = l
		r.replaceAddressesLocked(info.GatewayURLs)
		m.outboundChangedLocked()
	}
	if m.observer != nil {
		m.observer(info.ID)
	}
}

func (l *link) sendConnect(o *Options, acceptor *peerproto.Info) {
	connect := peerproto.Connect{ID: l.manager.config.ServerID, Gateway: l.manager.name, TLSRequired: l.tlsState != nil}
	user := l.attempt.user
	if user == nil && acceptor.AuthRequired {
		user = o.Credentials
	}
	connect.User = user.Username()
	connect.Password, _ = user.Password()
	l.conn.Send(connect.Line())
}

// recordAccountLocked notes the start or the end of an account's initial interest, for monitoring.
func (l *link) recordAccountLocked(info *peerproto.Info, phase string) {
	const maxAccounts = 1 << 20
	if len(info.GatewayAccount) == 0 {
		l.conn.Fail(peer.ProtocolViolation,
			fmt.Sprintf("Account absent from receive-all-subscriptions-%s command", phase))
	} else if len(l.accounts) < maxAccounts {
		l.accounts[string(info.GatewayAccount)] = info.GatewayCommand == peerproto.GatewayInterestComplete
	}
}

// Pong implements [peer.Role]. The first PONG on an outbound connection shows that the other side has accepted it.
func (l *link) Pong() {
	m := l.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	confirmed := l.rtt > 0
	l.rtt = l.conn.RTT()
	if l.target == nil {
		return
	}
	m.outboundChangedLocked()
	if !confirmed {
		m.gossipLocked(l.attempt.remote)
	}
}

// Closed implements [peer.Role].
func (l *link) Closed(reason peer.Reason) {
	m := l.manager
	defer m.active.Done()
	m.mu.Lock()
	defer m.mu.Unlock()
	if l.info == nil {
		l.conn.Noticef("Gateway connection closed: %s", reason)
	} else {
		l.conn.Noticef("Gateway connection closed: %s - Remote: %s", reason, peer.Printable(l.info.Name))
	}
	delete(m.links, l)
	if l.target != nil {
		l.attempt.remote.link = nil
		m.outboundChangedLocked()
	}
	close(l.done)
}
