package leaf

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
)

const nonceLength = 15

// login is the result of authenticating an accepted connection. Only a re-check changes it.
type login struct {
	attempt        auth.Attempt
	proxySignature string
	identity       atomic.Pointer[auth.Identity] // the latest, whose issuer may differ from that of the login
	rules          *auth.Permissions             // of the identity, or the account's default; see permissionsMu
}

func (m *Manager) accept(socket *netio.Conn) {
	o := m.options.Load().Listener
	config := peer.Config{TLS: o.TLS != nil, AuthTimeout: o.AuthTimeout, InfoFirst: o.Compression.Mode != peerproto.Off}
	l := m.startLink(socket, nil, nil, config)
	if l == nil {
		return
	}
	go func() {
		l.announce()
		if l.greet(socket, o) {
			l.serveAccepted(socket)
		} else {
			l.conn.Abort(peer.TLSHandshake)
		}
	}()
}

// serveAccepted serves a connection that has its greeting, or refuses it if file descriptors are short.
func (l *link) serveAccepted(socket *netio.Conn) {
	if socket.Refused() {
		l.conn.Refuse(peer.TooManyConnections, session.ErrMaxConnections.Text)
	}
	l.conn.Serve()
}

// announce logs an accepted connection and makes its nonce.
func (l *link) announce() {
	l.nonce = rand.Text()[:nonceLength]
	l.conn.Noticef("Leafnode connection created")
}

// greet sends the first INFO and runs the TLS handshake, in the configured order.
func (l *link) greet(socket *netio.Conn, o *Listener) bool {
	t, compression := o.TLS, o.Compression.Mode
	if socket.Refused() { // the remote would take the error for compressed data
		compression = peerproto.Off
	}
	first := t != nil && t.First
	if first && t.Fallback > 0 {
		_, err := socket.Peek(t.Fallback)
		first = err == nil
	}
	if !first {
		l.sendGreeting(compression)
	}
	if t != nil {
		if conn, err := socket.AcceptTLS(t.Config, t.Timeout); !l.secured(conn, err, first) {
			return false
		}
	}
	if first {
		l.sendGreeting(compression)
	}
	return true
}

func (l *link) sendGreeting(mode peerproto.Mode) {
	m := l.manager
	m.mu.Lock()
	info := m.infoLocked(l)
	m.mu.Unlock()
	info.Nonce = l.nonce
	info.Compression = mode
	l.conn.Send(info.Line())
}

// acceptCompression handles the INFO with which the other side asks for compression.
func (l *link) acceptCompression(info *peerproto.LeafInfo) {
	if l.compression != "" {
		l.conn.Fail(peer.AuthFailure, peer.AuthViolation)
		return
	}
	setting := l.ws.compression(l.manager.options.Load().Listener.Compression)
	mode, err := setting.Negotiate(info.Compression)
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return
	}
	l.compression = mode
	setting.Mode = mode
	if mode.Framed() {
		l.conn.StartCompression(setting)
		l.sendGreeting(mode)
	}
}

// Connect implements [peer.Role].
func (l *link) Connect(document []byte) {
	m := l.manager
	connect, err := decode[peerproto.LeafConnect](document)
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid CONNECT: %v", err))
		return
	}
	l.caller.Store(&caller{session.Abridged(connect.Name), session.Abridged(connect.Version)})
	check, established := m.sessions.BeginLeafLogin(l)
	g := l.authenticate(check, connect)
	if g == nil || !l.checkConnect(connect) {
		return
	}
	b := l.bind(connect, g)
	if b == nil || l.protectForeignCluster(b) {
		return
	}
	if l.compression == "" {
		l.compression = peerproto.NotSupported
		if connect.Compression == peerproto.Off {
			l.compression = peerproto.Off
		}
	}
	l.evictDuplicate(b)
	user := withRights(effectivePermissions(g.rules))
	l.establish(b, func() {
		info := m.infoLocked(l)
		info.Accepted = true
		info.BoundAccount = b.Account.Name()
		info.BoundToSystem = m.sessions.Dispatcher().IsSystem(b.Account.Account)
		info.Extended = b.extended
		info.SharesAPI = m.options.Load().JetStream.shares(b.Account.Name())
		info.Import = announcedLists(user.Subscribe)
		info.Export = announcedLists(user.Publish)
		if user.Responses != nil { // the lists would keep the other side from responding
			info.Export = nil
		}
		l.conn.Send(info.Line())
	})
	l.armExpiry(g.identity.Load())
	established()
}

// authenticate checks the credentials. If they are wrong, it closes the connection and returns nil.
func (l *link) authenticate(check *lease.Check, c *peerproto.LeafConnect) *login {
	g := &login{proxySignature: c.ProxySignature, attempt: auth.Attempt{
		ID: l.ID(), Type: l.ws.connectionType(), Remote: l.conn.Addr(), Nonce: []byte(l.nonce),
		Name: c.Name, Version: c.Version,
		User: c.User, Password: c.Password, Token: c.Token, NKey: c.NKey, Signature: c.Signature, JWT: c.JWT,
	}}
	if s, t := l.tls.Load(), l.manager.options.Load().Listener.TLS; s != nil {
		g.attempt.TLS = &auth.TLSState{MapUser: t != nil && t.MapUser, Version: s.state.Version,
			Cipher: s.state.CipherSuite}
		if len(s.state.VerifiedChains) > 0 {
			g.attempt.TLS.PeerCertificates = s.state.VerifiedChains[0]
		}
	}
	if w := l.ws; w != nil {
		if g.attempt.TLS != nil && w.mapUser { // verify_and_map applies if either block has it
			g.attempt.TLS.MapUser = true
		}
		if l.manager.options.Load().Listener.Authenticate == nil {
			w.login.ApplyDefaultUser(&g.attempt)
		}
	}
	id, _ := l.identify(check, &g.attempt, g.proxySignature) // only a recheck gets an error
	if id == nil {
		return nil
	}
	g.identity.Store(id)
	return g
}

// identify returns who an attempt is, with the name of its account. Otherwise it closes the connection, except that
// it returns the error of an outage during a recheck.
func (l *link) identify(check *lease.Check, a *auth.Attempt, proxySignature string) (*auth.Identity, error) {
	sessions, o := l.manager.sessions, l.manager.options.Load().Listener
	authenticate := o.Authenticate
	if authenticate == nil && !sessions.AuthRequired() && l.ws != nil && l.ws.login != nil {
		authenticate = l.ws.login.Authenticate
	}
	verdict, err := sessions.AuthenticateLeaf(check, a, proxySignature, authenticate)
	if o.ProxyRequired && a.Proxy == "" && verdict.Outcome == auth.Accept {
		verdict = auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyRequired}
	}
	survivesOutage := outage.Is(err) && a.Before != nil
	if (err == nil || survivesOutage) && verdict.Outcome == auth.Accept && verdict.Identity != nil {
		id := *verdict.Identity
		if o.Authenticate == nil && (!sessions.AuthRequired() || a.Default && id.Account == "") {
			id.Account = o.Account
		}
		id.Account = cmp.Or(id.Account, account.Default)
		return &id, err
	}
	if l.conn.Closed() {
		return nil, nil
	}
	if survivesOutage {
		return nil, err
	}
	if err != nil {
		l.conn.Errorf("authentication failed: %v", err)
	}
	reason, text := sessions.LeafAuthFailed(l, a, verdict, l.conn.Errorf), peer.AuthViolation
	session.LogRefusal(verdict, l.conn.Noticef)
	if verdict.Reason == auth.Revoked && a.Before != nil {
		reason = session.CredentialsRevoked
		text = session.ErrUserRevoked.Text
	}
	if outage.Is(err) {
		reason = session.AuthUnavailable
		text = session.ErrAuthUnavailable.Text
	}
	l.conn.Refuse(peer.Reason(reason), text)
	return nil, nil
}

// checkConnect refuses wrong callers, cluster names and versions.
func (l *link) checkConnect(c *peerproto.LeafConnect) bool {
	m := l.manager
	minimum := m.options.Load().Listener.MinVersion
	switch err := checkClusterName(c.Cluster); {
	case c.Lang != "":
		l.conn.Fail(peer.WrongPort, "attempted to connect to leaf node port")
	case err != nil:
		l.conn.Fail(peer.ProtocolViolation, err.Error())
	case c.Cluster != "" && c.Cluster == l.ownCluster:
		l.conn.Fail(peer.SameClusterName, textSameName)
	case c.Gateway != "":
		l.conn.Fail(peer.WrongGateway, fmt.Sprintf("Rejecting connection from gateway %q on the leafnode port",
			c.Gateway))
	case minimum != "" && versionBelow(c.Version, minimum):
		m.mu.Lock()
		info := m.infoLocked(l)
		m.mu.Unlock()
		info.Accepted = true // without it, nats-server ignores the error
		l.conn.Send(info.Line())
		l.conn.Fail(peer.MinimumVersion, fmt.Sprintf("%s %q", textMinVersion, minimum))
	default:
		return true
	}
	return false
}

// bind finds the user's account and permissions. If that fails, it closes the connection and returns nil.
func (l *link) bind(c *peerproto.LeafConnect, g *login) *binding {
	m, id := l.manager, g.identity.Load()
	err := m.config.LoadAccount(m.ctx, id.Account)
	var a *delivery.Account
	if err == nil {
		a, err = m.sessions.Dispatcher().Account(id.Account)
	}
	if err != nil {
		l.conn.Errorf("account of the user: %v", err)
		l.conn.Refuse(peer.MissingAccount, session.ErrRegistration.Text)
		return nil
	}
	g.rules, err = session.RulesOf(&g.attempt, id, a.Account)
	if err != nil {
		l.conn.Errorf("permissions of the user: %v", err)
		l.conn.Refuse(peer.AuthFailure, session.ErrAuthorization.Text)
		return nil
	}
	unwanted, err := accounthash.Names{Own: c.Account, LeafRemote: a.Name()}.ReplaceAll(c.Unwanted)
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return nil
	}
	extended := m.grantsExtension(c, a.Account)
	gate, err := l.newGate(a.Account, gateRules{
		user: g.rules, userName: id.User, denyOutbound: unwanted, extended: extended,
		offersAPI: !c.Hub && mayAskForAPI(c.JetStream, c.Trellis, c.SharesAPI),
	})
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return nil
	}
	b := &binding{
		Account: a, RemoteAccount: c.Account, Cluster: c.Cluster, Spoke: c.Hub,
		Isolated: c.Isolate || m.options.Load().Isolate,
		remote: peer.Remote{
			ID: c.ID, Name: c.Name, Headers: c.Headers, Tracing: c.Proto >= peerproto.VersionTracing,
			Extensions: c.Extensions, Limits: l.assumedLimits(0), JetStream: c.JetStream,
		},
		version: c.Version, domain: c.Domain, trellis: c.Trellis, extended: extended, login: g,
	}
	b.gate.Store(gate)
	return b
}

// evictDuplicate closes an earlier connection of the same server and accounts, which has probably lost its network.
// It waits until that connection's interest is gone, which would otherwise look like a loop.
func (l *link) evictDuplicate(b *binding) {
	m := l.manager
	var duplicates []*link
	m.mu.Lock()
	for other := range m.links {
		if o := other.state.Load(); o != nil && other.dialer == nil && b.remote.Name != "" && b.RemoteAccount != "" &&
			o.remote.Name == b.remote.Name && o.Cluster == b.Cluster &&
			o.Account == b.Account && o.RemoteAccount == b.RemoteAccount {
			duplicates = append(duplicates, other)
		}
	}
	m.mu.Unlock()
	for _, other := range duplicates {
		other.conn.Fail(peer.DuplicateLeaf, string(peer.DuplicateLeaf))
		<-other.conn.Released()
	}
}

func (l *link) armExpiry(id *auth.Identity) {
	clock := l.manager.clock
	if id.Expires.IsZero() || l.conn.Closed() {
		clock.Stop(&l.expiry)
		return
	}
	clock.Arm(&l.expiry, id.Expires.Sub(clock.Now()), func(time.Time) {
		l.conn.Refuse(peer.AuthExpired, session.ErrUserExpired.Text)
	})
}

// LeasedIdentity implements [session.Leaf].
func (l *link) LeasedIdentity() *auth.Identity {
	b := l.state.Load()
	if b == nil || b.login == nil || l.conn.Closed() || l.manager.options.Load().Listener.Authenticate != nil {
		return nil
	}
	return b.login.identity.Load()
}

// Recheck implements [session.Leaf].
func (l *link) Recheck(check *lease.Check) error {
	before := l.LeasedIdentity()
	if before == nil {
		return nil
	}
	b := l.state.Load()
	attempt := b.login.attempt
	attempt.Before = before
	attempt.Recheck = true
	id, err := l.identify(check, &attempt, b.login.proxySignature)
	switch {
	case id == nil:
	case id.Account != b.Account.Name() || id.Limits != before.Limits:
		l.reconnectForPermissions()
	default:
		replaced := b.login.identity.CompareAndSwap(before, id)
		if !replaced { // by another re-check, which may have followed older rules
			return l.Recheck(check)
		}
		l.armExpiry(id)
		l.reviewPermissions(b)
	}
	return err
}
