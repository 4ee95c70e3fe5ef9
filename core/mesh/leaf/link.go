package leaf

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Texts of -ERR that the other side acts on.
const (
	textLoop       = "Loop detected"
	textSameName   = "remote leafnode has same cluster name"
	textMinVersion = "connection rejected since minimum version required is"
)

// Pauses before a remote is dialled again after those errors.
const (
	misconfiguredPause = 30 * time.Second
	minVersionPause    = 5 * time.Second
)

// gatewayReplies are the replies that a server with gateways wants back from its leaf nodes.
const gatewayReplies = "_GR_.>"

// link is one leaf node connection. It implements [peer.LeafRole] and [session.Leaf].
type link struct {
	manager        *Manager
	conn           *peer.Conn
	dialer         *dialer    // nil if the connection was accepted
	ws             *webSocket // nil on plain TCP
	ownCluster     string     // the name that the handshake gave
	masksDomain    bool       // its INFO masks the JetStream domain
	maxControlLine int        // which a reload does not change
	expiry         clock.Timer

	// These belong to the goroutine that reads, until state is set.
	nonce           string
	negotiation     *negotiation // of a solicited connection
	compression     peerproto.Mode
	limitLogged     bool
	deniedLogged    bool
	secondHubLogged bool

	tls     atomic.Pointer[tlsSession]
	caller  atomic.Pointer[caller]  // nil until an accepted connection has sent CONNECT
	state   atomic.Pointer[binding] // nil during the handshake
	maxSubs atomic.Int64            // negative for no limit
	pause   atomic.Int64            // nanoseconds to add before the next dial
	ended   atomic.Pointer[ending]

	publisher atomic.Pointer[transform.Identity] // nil until a transform reads it

	holds holdState

	permissionsMu sync.Mutex // orders the changes of the user's permissions, and guards login.rules

	limitsMu  sync.Mutex       // keeps the announcements of limits in the order of their changes
	announced peerproto.Limits // guarded by limitsMu
}

type tlsSession struct {
	state tls.ConnectionState
	first bool
}

// caller is what the other side says of itself. It identifies a connection that is refused.
type caller struct{ name, version string }

type ending struct {
	at     time.Time
	reason peer.Reason
}

// binding is the result of a handshake. Only its gate changes.
type binding struct {
	delivery.LeafLink
	remote       peer.Remote
	version      string
	domain       string
	trellis      bool // the other side is a Trellis server
	extended     bool // the connection extends the JetStream domain
	compression  peerproto.Mode
	loopSubject  string
	gate         currentGate
	login        *login // nil for a solicited connection
	hasJetStream bool   // the account had it on this server at the handshake
}

// startLink registers a new connection. It returns nil if the manager is closed.
func (m *Manager) startLink(socket *netio.Conn, ws *webSocket, d *dialer, config peer.Config) *link {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		socket.Close()
		return nil
	}
	l := &link{manager: m, ws: ws, dialer: d, ownCluster: m.clusterNameLocked(), masksDomain: m.maskDomain.Load()}
	config.Limits = m.options.Load().Limits
	config.Type = ws.connectionType()
	l.maxControlLine = config.Limits.MaxControlLine
	if ws != nil {
		ws.SetOwner(l)
		if ws.TLS() != nil {
			l.tls.Store(&tlsSession{state: ws.TLS().ConnectionState()})
		}
	}
	l.conn = m.host.NewLeafConn(socket, l, config)
	m.links[l] = struct{}{}
	m.active.Add(1)
	return l
}

// secured records the result of a TLS handshake, and reports whether it succeeded.
func (l *link) secured(conn *tls.Conn, err error, first bool) bool {
	if err != nil {
		l.conn.LogHandshakeError("leafnode", err)
		l.conn.Close(peer.TLSHandshake)
		return false
	}
	l.tls.Store(&tlsSession{conn.ConnectionState(), first})
	return true
}

// establish ends the handshake. If the account has room for the connection, accepted is called before any interest is
// sent, with the manager locked.
func (l *link) establish(b *binding, accepted func()) {
	b.hasJetStream = l.manager.config.HasJetStream(b.Account.Name())
	m, name := l.manager, b.Account.Name()
	o := m.options.Load()
	b.Gate = &b.gate
	b.Type = l.ws.connectionType()
	if b.login != nil {
		b.User = b.login.identity.Load().User
	}
	b.compression = l.compression
	b.remote.Headers = b.remote.Headers && o.Headers
	if b.Spoke && o.Clustered {
		b.EntryGroup = entryGroup(l.ownCluster, b, b.gate.Load())
	}
	if b.Spoke && b.remote.Extensions.Holds {
		b.Hub = l
	}
	if !b.Spoke && b.remote.Extensions.Pauses {
		b.Pauser = l
	}
	m.mu.Lock()
	b.loopSubject = m.loopSubjectLocked(l.ownCluster, name)
	l.state.Store(b)
	admitted := !l.conn.Closed() && m.sessions.AddLeaf(l, b.Account.Account)
	if admitted {
		accepted()
	}
	m.mu.Unlock()
	if !admitted {
		l.conn.Fail(peer.TooManyLeafs, account.ErrTooManyConnections.Error())
		return
	}
	l.limitsMu.Lock()
	l.announced = peerproto.Limits{} // a concurrent Review may have sent them before the handshake was over
	l.limitsMu.Unlock()
	l.applyLimits(b)
	subjects := []string{b.loopSubject}
	if o.Gateways {
		subjects = append(subjects, gatewayReplies)
	}
	if (o.JetStream.shares(name) || b.gate.Load().offersAPI) && b.hasJetStream {
		subjects = append(subjects, jetStreamAPI)
	}
	l.conn.EstablishLeaf(b.remote, &b.LeafLink, subjects)
	l.announceDomains(b, o)
	l.warnOfGateways(b, o)
	l.Review()
}

// entryGroup returns the entry group of a connection to the hub. It returns "" if the permissions deny that group a
// subject that they leave to plain subscriptions, as the hub would then never choose an entry server.
func entryGroup(cluster string, b *binding, g *gate) string {
	group := leafshare.EntryGroup(cluster, b.Account.Name(), b.RemoteAccount)
	for _, entry := range g.grantedReceive.lists.Deny {
		if _, queues, scoped := strings.Cut(entry, " "); scoped && subject.Matches(strings.TrimSpace(queues), group) {
			return ""
		}
	}
	return group
}

// Review implements [session.Leaf].
func (l *link) Review() {
	switch b := l.state.Load(); {
	case b == nil:
	case l.manager.sessions.Dispatcher().ActiveAccount(b.Account.Name()) != b.Account:
		l.conn.Close(peer.MissingAccount)
	case !l.isPinned():
		l.conn.Errorf("Closing the leafnode connection, whose certificate is no longer pinned")
		l.conn.Close(peer.TLSHandshake)
	case b.login != nil && !l.manager.sessions.Settings().TrustedProxies.Trusts(b.login.attempt.Proxy):
		l.refuseProxy(&b.login.attempt)
	default:
		if b.login != nil {
			l.reviewPermissions(b)
		}
		l.applyLimits(b)
		l.conn.RefreshImports()
	}
}

// isPinned reports whether the current pinned_certs admit the other side's certificate.
func (l *link) isPinned() bool {
	secured := l.tls.Load()
	if secured == nil {
		return true
	}
	var settings *TLS
	switch listener := l.manager.options.Load().Listener; {
	case l.dialer != nil:
		settings = l.dialer.remote.Load().TLS
	case l.ws != nil:
		return listener.WebSocketPins.admit(&secured.state)
	default:
		settings = listener.TLS
	}
	return settings == nil || settings.Pins.admit(&secured.state)
}

// refuseProxy closes an established connection whose proxy is no longer trusted.
func (l *link) refuseProxy(a *auth.Attempt) {
	if l.conn.Closed() {
		return
	}
	verdict := auth.Verdict{Outcome: auth.Reject, Reason: auth.ProxyNotTrusted}
	reason := l.manager.sessions.LeafAuthFailed(l, a, verdict, l.conn.Errorf)
	l.conn.Refuse(peer.Reason(reason), peer.AuthViolation)
}

func (l *link) reconnectForPermissions() {
	l.conn.Noticef("Closing the leafnode connection, whose permissions have changed")
	l.conn.Close(peer.PeerClosed)
}

// changeCompression applies a reloaded mode. Turning compression on or off takes a new handshake.
func (l *link) changeCompression(old, next peerproto.Compression) {
	old = l.ws.compression(old)
	next = l.ws.compression(next)
	if old.Mode != next.Mode && (!old.Mode.Framed() || !next.Mode.Framed()) {
		l.conn.Close(peer.PeerClosed)
	} else if b := l.state.Load(); b != nil && b.compression.Framed() && next.Mode.Framed() {
		l.conn.SetCompression(next)
	}
}

// Info implements [peer.Role].
func (l *link) Info(document []byte) {
	info, err := decode[peerproto.LeafInfo](document)
	switch {
	case err != nil:
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid INFO: %v", err))
	case info.Hold != nil && l.state.Load() != nil:
		l.receiveHold(info.Hold)
	case info.Pause != nil && l.state.Load() != nil:
		l.receivePause(info.Pause)
	case info.Limits.Valid() && l.state.Load() != nil:
		l.conn.SetPeerLimits(info.Limits)
	case l.dialer != nil:
		l.hubInfo(info)
	case l.state.Load() == nil:
		l.acceptCompression(info)
	}
}

// Pong implements [peer.Role].
func (l *link) Pong() {}

// Refused implements [peer.LeafRole].
func (l *link) Refused(text string) {
	switch {
	case strings.Contains(text, textLoop):
		l.closeAndPause(peer.ProtocolViolation, misconfiguredPause)
	case strings.Contains(text, textSameName):
		l.closeAndPause(peer.SameClusterName, misconfiguredPause)
	case strings.Contains(text, textMinVersion):
		l.closeAndPause(peer.MinimumVersion, minVersionPause)
	}
}

func (l *link) closeAndPause(reason peer.Reason, pause time.Duration) {
	l.pause.Store(int64(pause))
	l.conn.Close(reason)
}

func (l *link) failLoop(account string) {
	l.pause.Store(int64(misconfiguredPause))
	l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("%s for leafnode account=%q. Delaying attempt to reconnect for %v",
		textLoop, account, misconfiguredPause))
}

// Accepts implements [peer.LeafRole].
func (l *link) Accepts(name, queue string, entries int) bool {
	b, limit := l.state.Load(), l.maxSubs.Load()
	g := b.gate.Load()
	switch {
	case name == b.loopSubject:
		l.failLoop(b.Account.Name())
	case !isControlSubject(name) && !subject.HasWildcard(name) && !g.userReceives.allows(name, queue):
		if !g.isUpdate && !g.userReceives.seemsAllowed(name) {
			l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("Permissions Violation for Subscription to %q", name))
		}
	case limit >= 0 && int64(entries) >= limit:
		if !l.limitLogged {
			l.limitLogged = true
			l.conn.Errorf("%s", session.ErrMaxSubscriptions)
			l.conn.Send(peerproto.ErrLine(session.ErrMaxSubscriptions.Text))
		}
	default:
		l.warnOfSecondHub(b, name)
		return isControlSubject(name) || g.maySendSome(name, queue)
	}
	return false
}

// Announces implements [peer.LeafRole].
func (l *link) Announces(name, queue string) bool {
	return isControlSubject(name) || l.state.Load().gate.Load().mayReceiveSome(name, queue)
}

// UseResponse implements [peer.LeafRole].
func (l *link) UseResponse(name []byte) bool {
	r := l.state.Load().gate.Load().responses
	return r != nil && r.use(string(name))
}

// Denied implements [peer.LeafRole]. A deny list drops the message, because a wildcard subscription may have asked for
// it. The other side knows its user's permissions, so a message outside them ends the connection. With
// allow_responses it does not know them, and a late response is no fault of the connection. Neither is
// a denied acknowledgement, which every leaf node forwards, nor a message that may predate new permissions.
// Nor does the other side know exactly what its user's rights allow.
func (l *link) Denied(name []byte) {
	switch g := l.state.Load().gate.Load(); {
	case g.userSends.allows(string(name), ""):
	case g.userSends.allows(withoutGatewayPrefix(string(name)), ""): // as the other side has judged it
	case g.responses != nil, g.isUpdate, g.holder != nil, isServerReply(string(name)),
		g.userSends.seemsAllowed(string(name)):
		if !l.deniedLogged {
			l.deniedLogged = true
			l.conn.Errorf("Permissions Violation for Publish to %.256q; such messages are dropped", name)
		}
	default:
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("Permissions Violation for Publish to %q", name))
	}
}

// Disconnect implements [session.Leaf].
func (l *link) Disconnect(reason session.Reason) { l.conn.Close(peer.Reason(reason)) }

// Closed implements [peer.Role].
func (l *link) Closed(reason peer.Reason) {
	m := l.manager
	defer m.active.Done()
	m.clock.Stop(&l.expiry)
	l.ended.Store(&ending{m.clock.Now(), reason})
	m.mu.Lock() // waits for an establish in progress
	delete(m.links, l)
	m.mu.Unlock()
	m.sessions.RemoveLeaf(l)
	if b := l.state.Load(); b != nil {
		b.gate.Load().responses.close()
		l.conn.Noticef("Leafnode connection closed: %s - Remote: %s - Account: %s",
			reason, peer.Printable(b.remote.Name), b.Account.Name())
	} else {
		l.conn.Noticef("Leafnode connection closed: %s", reason)
	}
}

// checkClusterName returns an error for a name that could not be sent on a route.
func checkClusterName(name string) error {
	switch {
	case subject.HasSeparator([]byte(name)):
		return errors.New("cluster name cannot contain spaces")
	case name == peerproto.NoOrigin:
		return errors.New("cluster name is reserved")
	case len(name) > maxClusterName:
		return fmt.Errorf("cluster name is longer than %d bytes", maxClusterName)
	}
	return nil
}
