package leaf

import (
	"bytes"
	"fmt"
	"net/url"
	"reflect"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
)

// minAnswerTimeout is the least time that the other side has for a step of the handshake.
const minAnswerTimeout = 2 * time.Second

// answerTimeout limits each step of the handshake that has no option of its own.
func (r *Remote) answerTimeout() time.Duration { return max(r.InfoTimeout, minAnswerTimeout) }

// negotiation is the state of a solicited connection's handshake.
type negotiation struct {
	remote      *Remote
	url         *url.URL
	account     *delivery.Account
	credentials credentials
	greeting    *peerproto.LeafInfo // the first INFO
	connected   bool                // CONNECT was sent
	extend      bool                // it asked to extend the JetStream domain
	// imports and exports are the permissions that the other side has granted.
	imports, exports *peerproto.Subjects
}

// solicit runs the handshake on a dialled socket, and then serves it.
func (l *link) solicit(socket *netio.Conn) {
	l.conn.Noticef("Leafnode connection created for account: %s", l.negotiation.account.Name())
	if l.ws == nil && !l.readGreeting(socket) { // over WebSocket, the INFO arrives through hubInfo
		l.conn.Abort(peer.ReadError)
		return
	}
	l.expectAnswer()
	l.requestCompression()
	l.conn.Serve()
}

// expectAnswer starts the timeout for the next step of the handshake, in place of that for the last one.
func (l *link) expectAnswer() {
	l.manager.clock.Arm(&l.expiry, l.negotiation.remote.answerTimeout(), func(time.Time) {
		if l.state.Load() == nil {
			l.conn.Fail(peer.Stale, "Stale Leaf Node Connection - Closing")
		}
	})
}

// readGreeting reads the first INFO and runs the TLS handshake, in the configured order.
func (l *link) readGreeting(socket *netio.Conn) bool {
	n := l.negotiation
	t := n.remote.TLS
	if t != nil && t.First {
		return l.connectTLS(socket, true) // the INFO arrives through hubInfo
	}
	line, err := socket.ReadLine(n.remote.InfoTimeout, l.manager.options.Load().Limits.MaxControlLine)
	if err != nil {
		if !l.conn.Closed() {
			l.conn.Errorf("No INFO from %s: %v; if it expects TLS first, set handshake_first", n.url.Host, err)
		}
		return false
	}
	document, isInfo := bytes.CutPrefix(line, []byte("INFO"))
	info, err := decode[peerproto.LeafInfo](document)
	if !isInfo || err != nil {
		l.conn.Errorf("Expected INFO from %s, got %.32q", n.url.Host, line)
		l.conn.Close(peer.ProtocolViolation)
		return false
	}
	if !l.checkGreeting(info) {
		return false
	}
	if t != nil || info.TLSRequired || n.url.Scheme == "tls" {
		return l.connectTLS(socket, false)
	}
	return socket.EndNegotiation() == nil
}

func (l *link) checkGreeting(info *peerproto.LeafInfo) bool {
	if info.ConnectionID == 0 || !info.AnswersConnect && info.LeafNodeURLs == nil {
		l.conn.Errorf("attempted to connect to wrong port: %s does not accept leaf nodes", l.negotiation.url.Host)
		l.conn.Close(peer.WrongPort)
		return false
	}
	if err := checkClusterName(info.Cluster); err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return false
	}
	if info.TrueDomain != nil {
		info.Domain = *info.TrueDomain
	}
	l.negotiation.greeting = info
	return true
}

func (l *link) connectTLS(socket *netio.Conn, first bool) bool {
	conn, err := l.dialer.connectTLS(socket, l.negotiation.remote, l.negotiation.url)
	return l.secured(conn, err, first)
}

// requestCompression continues after the first INFO: with an INFO of its own if compression is possible, and otherwise
// with CONNECT.
func (l *link) requestCompression() {
	n := l.negotiation
	if n.greeting == nil {
		return
	}
	setting := l.ws.compression(n.remote.Compression)
	mode, err := setting.Negotiate(n.greeting.Compression)
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return
	}
	l.compression = mode
	setting.Mode = mode
	if !mode.Framed() {
		l.sendConnect()
		return
	}
	l.expectAnswer()
	l.conn.Send((&peerproto.LeafInfo{Compression: mode, ConnectionID: l.ID()}).Line())
	l.conn.StartCompression(setting)
}

// hubInfo handles an INFO on a solicited connection.
func (l *link) hubInfo(info *peerproto.LeafInfo) {
	n := l.negotiation
	switch established := l.state.Load() != nil; {
	case n.greeting == nil:
		if l.checkGreeting(info) {
			l.requestCompression()
		}
	case !n.connected:
		l.sendConnect()
	case !established && info.Accepted:
		l.finishConnect(info)
	case established && info.NewPermissions:
		l.receivePermissions(info)
	case established && (info.Import != nil || info.Export != nil) &&
		!(reflect.DeepEqual(info.Import, n.imports) && reflect.DeepEqual(info.Export, n.exports)):
		l.reconnectForPermissions()
	case established:
		if !l.state.Load().remote.Extensions.Limits {
			l.conn.SetPeerLimits(l.assumedLimits(info.MaxPayload))
		}
		l.dialer.learn(info, n.url)
	}
}

func (l *link) sendConnect() {
	m, n := l.manager, l.negotiation
	o := m.options.Load()
	r := n.remote
	name := n.account.Name()
	connect := &peerproto.LeafConnect{
		Version: m.config.Version, Proto: peerproto.Version, ID: m.config.ServerID, Name: m.config.ServerName,
		Cluster: l.ownCluster, Domain: o.JetStream.Domain, Account: name, Hub: r.Hub, Headers: o.Headers,
		JetStream: m.config.HasJetStream(name), Isolate: r.RequestIsolation, Unwanted: r.DenyImports,
		Compression: l.compression, Trellis: true, Extend: m.asksToExtend(n.greeting),
		Extensions: extensions, SharesAPI: o.JetStream.shares(name),
	}
	connect.System = connect.Extend && m.isSystem(n.account.Account)
	n.extend = connect.Extend
	if err := n.credentials.addTo(connect, n.greeting.Nonce); err != nil {
		l.conn.Errorf("Cannot sign the nonce: %v", err)
		l.conn.Close(peer.AuthFailure)
		return
	}
	n.connected = true
	n.credentials = credentials{}
	l.expectAnswer()
	l.conn.Send(connect.Line())
	if !n.greeting.AnswersConnect {
		l.finishConnect(n.greeting)
	}
}

// finishConnect establishes the connection once the other side has accepted it.
func (l *link) finishConnect(info *peerproto.LeafInfo) {
	m, n := l.manager, l.negotiation
	r, hub := n.remote, n.greeting
	m.clock.Stop(&l.expiry)
	n.imports = info.Import
	n.exports = info.Export
	extended := n.extend && info.Extended
	rules := gateRules{
		imports: info.Import, exports: info.Export, extended: extended, plainEntry: hub.Extensions.PlainEntry,
		offersAPI: r.Hub && mayAskForAPI(hub.JetStream, hub.Trellis, info.SharesAPI),
	}
	if err := rules.denyAsIn(r, info.BoundAccount); err != nil {
		l.conn.Fail(peer.ProtocolViolation, err.Error())
		return
	}
	gate, err := l.newGate(n.account.Account, rules)
	if err != nil {
		l.conn.Fail(peer.ProtocolViolation, fmt.Sprint(err))
		return
	}
	if !r.Hub && m.isHubFor(n.account, hub.Cluster) {
		l.failLoop(n.account.Name())
		return
	}
	l.dialer.learn(info, n.url)
	b := &binding{
		Account: n.account, RemoteAccount: info.BoundAccount, Cluster: hub.Cluster, Spoke: !r.Hub,
		Isolated: r.Isolate || m.options.Load().Isolate,
		remote: peer.Remote{
			ID: hub.ID, Name: hub.Name, Headers: hub.Headers, Tracing: hub.Proto >= peerproto.VersionTracing,
			Extensions: info.Extensions, Limits: l.assumedLimits(hub.MaxPayload), JetStream: hub.JetStream,
		},
		version: hub.Version, domain: hub.Domain, trellis: hub.Trellis, extended: extended,
	}
	b.gate.Store(gate)
	l.establish(b, func() {
		l.dialer.failingSince.Store(nil)
		l.dialer.separate.Store(!extended)
	})
}

// isHubFor reports whether an account has a leaf node in the named cluster.
func (m *Manager) isHubFor(a *delivery.Account, cluster string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for l := range m.links {
		if b := l.state.Load(); b != nil && cluster != "" && b.Account == a && b.Cluster == cluster && !b.Spoke {
			return true
		}
	}
	return false
}
