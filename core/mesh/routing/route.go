package routing

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
)

// nonceLength is the length of the nonce in INFO.
const nonceLength = 15

// route is one connection to another server. It implements the handshake as a [peer.Role].
type route struct {
	router *Router
	conn   *peer.Conn
	dialer *dialer       // nil if the connection was accepted
	done   chan struct{} // closed when the route is confirmed or closed
	nonce  string        // of this server's INFO, which names the route in a [peerproto.RouteChange]

	// The remaining fields are guarded by Router.mu.
	account     string // of a dedicated connection
	connect     *peerproto.Connect
	tlsState    *tls.ConnectionState
	compression peerproto.Mode // empty until negotiated
	offered     offer          // in CONNECT or INFO, even if that was refused
	info        *peerproto.Info
	imports     *account.Permissions // compiled from info, at registration and when it changes
	remote      *remote              // non-nil while registered
	poolSize    int                  // this server's, at registration; 0 if either side does not pool
	index       int                  // in the pool
	confirmed   bool                 // the peer has answered a PING after registration
	announced   peerproto.Deployed   // in the last INFO of the handshake
	renamed     bool                 // the cluster name changed during its life
	reason      peer.Reason

	ownSide, peerSide retirement
	marker            uint64 // the latest that the peer has sent on this route
}

// startRoute serves a new connection. It returns nil if the router is closed.
func (r *Router) startRoute(socket *netio.Conn, d *dialer, account string) *route {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		socket.Close()
		return nil
	}
	s := r.settings.Load()
	config := peer.Config{Kind: delivery.KindRouter, Solicited: d != nil, TLS: s.TLS != nil, Limits: s.Limits}
	if s.Authenticate != nil {
		config.AuthTimeout = s.AuthTimeout
	}
	rt := &route{router: r, dialer: d, account: account, done: make(chan struct{})}
	rt.nonce = rand.Text()[:nonceLength]
	rt.conn = r.host.NewConn(socket, rt, config)
	r.routes[rt] = struct{}{}
	r.active.Add(1)
	go rt.serve(socket, s.TLS)
	return rt
}

func (rt *route) serve(socket *netio.Conn, t *TLS) {
	if t != nil {
		if err := rt.handshakeTLS(socket, t); err != nil {
			rt.conn.LogHandshakeError("route", err)
			if isTLSRefusal(err) {
				rt.conn.CloseFor(peer.TLSHandshake, "TLS handshake error: "+err.Error())
			}
			rt.conn.Abort(peer.TLSHandshake)
			return
		}
	}
	rt.greet()
	rt.conn.Noticef("Route connection created")
	rt.conn.Serve()
}

func (rt *route) handshakeTLS(socket *netio.Conn, t *TLS) error {
	var conn *tls.Conn
	var err error
	if d := rt.dialer; d == nil {
		conn, err = socket.AcceptTLS(t.Config, t.Timeout)
	} else {
		config := t.Config.Clone()
		config.ServerName = d.serverName()
		conn, err = socket.ConnectTLS(config, t.Timeout)
		if errors.As(err, new(x509.HostnameError)) {
			d.nameMismatches.Add(1)
		}
	}
	if err != nil {
		return err
	}
	state := conn.ConnectionState()
	rt.conn.Debugf("TLS version %s, cipher suite %s", tls.VersionName(state.Version),
		tls.CipherSuiteName(state.CipherSuite))
	rt.router.mu.Lock()
	defer rt.router.mu.Unlock()
	if current := rt.router.settings.Load().TLS; current != nil && !current.Trusts(&state) {
		return ErrUnpinned
	}
	rt.tlsState = &state
	return nil
}

// greet sends INFO on an accepted connection, and CONNECT on a solicited one, whose INFO waits for the peer's.
func (rt *route) greet() {
	r := rt.router
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.settings.Load()
	if rt.dialer == nil {
		rt.sendInfoLocked(s.Compression.Mode)
		return
	}
	connect := peerproto.Connect{
		Echo: true, TLSRequired: s.TLS != nil, Headers: s.Headers, ID: r.config.ServerID,
		Cluster: r.name, Dynamic: r.dynamic, LeafSupport: leafSupport,
	}
	user := rt.dialer.url.User
	if rt.dialer.sendCredentials {
		user = s.Credentials
	}
	connect.User = user.Username()
	connect.Password, _ = user.Password()
	rt.conn.Send(connect.Line())
	rt.conn.Debugf("Route connect msg sent")
}

// sendInfoLocked sends an INFO of the handshake.
func (rt *route) sendInfoLocked(compression peerproto.Mode) {
	info := rt.router.infoLocked()
	info.Nonce = rt.nonce
	info.Compression = compression
	info.Account = rt.account
	if rt.dialer != nil {
		info.PoolIndex = rt.index
		info.GossipMode = rt.dialer.gossip
	}
	rt.announced = info.Deployed
	rt.conn.Send(info.Line())
}

// Connect implements [peer.Role].
func (rt *route) Connect(document []byte) {
	connect := new(peerproto.Connect)
	switch err := json.Unmarshal(document, connect); {
	case err != nil:
		rt.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid CONNECT: %v", err))
		return
	case connect.Lang != "":
		rt.conn.Fail(peer.WrongPort, "attempted to connect to route port")
		return
	case connect.Gateway != "":
		rt.conn.Fail(peer.WrongGateway,
			fmt.Sprintf("Rejecting connection from gateway %q on the Route port", connect.Gateway))
		return
	}
	r := rt.router
	r.mu.Lock()
	rt.connect = connect // from now on, a reload checks it too
	rt.offered.id = connect.ID
	s, state := r.settings.Load(), rt.tlsState
	r.mu.Unlock()
	if !rt.authenticate(s, connect, state) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case connect.Cluster == peerproto.NoOrigin:
		rt.conn.Fail(peer.ClusterNameConflict,
			fmt.Sprintf("Rejecting connection, cluster name %q is reserved", connect.Cluster))
	case !r.adoptNameLocked(rt, connect.Cluster, connect.Dynamic):
		rt.conn.Fail(peer.ClusterNameConflict,
			fmt.Sprintf("Rejecting connection, cluster name %q does not match %q", connect.Cluster, r.name))
	}
}

// authenticate checks the credentials of an accepted route, and closes it if they are wrong. It may block.
func (rt *route) authenticate(s *settings, connect *peerproto.Connect, state *tls.ConnectionState) bool {
	if s.Authenticate == nil || s.Authenticate(connect.User, connect.Password, state) {
		return true
	}
	rt.conn.Errorf("authentication error - User %q", connect.User)
	rt.conn.Refuse(peer.AuthFailure, peer.AuthViolation)
	return false
}

// Info implements [peer.Role].
func (rt *route) Info(document []byte) {
	info := new(peerproto.Info)
	if err := json.Unmarshal(document, info); err != nil {
		rt.conn.Fail(peer.ProtocolViolation, fmt.Sprintf("invalid INFO: %v", err))
		return
	}
	r := rt.router
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case rt.conn.Closed():
	case rt.remote == nil:
		rt.offered = offer{info.ID, info.Name}
		if rt.checkIdentityLocked(info) && rt.negotiateLocked(info) && rt.checkDeployedLocked(info) {
			r.registerLocked(rt, info)
		}
	case info.RouteChange != nil:
		r.routeChangeLocked(rt, info.RouteChange)
	case info.AccountRequest != "":
		r.accountRequestLocked(rt, info)
	case info.Gateway != "":
		r.gatewayGossipLocked(rt, info)
	case info.ID != rt.info.ID:
		r.learnLocked(info)
	default:
		r.updateLocked(rt, info)
	}
}

// checkIdentityLocked checks the server and cluster names in an INFO of the handshake.
func (rt *route) checkIdentityLocked(info *peerproto.Info) bool {
	r := rt.router
	// An acceptor sends its INFO before it has seen CONNECT, from which it will take this server's cluster name.
	willYield := rt.dialer != nil && info.Dynamic && (!r.dynamic || info.Cluster < r.name)
	switch {
	case info.ID == "":
		rt.conn.Fail(peer.ProtocolViolation, "invalid INFO: server_id is missing")
	case info.ID == r.config.ServerID:
		rt.info = info
		rt.conn.Close(peer.DuplicateRoute)
	case info.Cluster == peerproto.NoOrigin:
		rt.reject(peer.ClusterNameConflict, "Remote server has the reserved cluster name %q", info.Cluster)
	case info.Cluster != "" && !willYield && !r.adoptNameLocked(rt, info.Cluster, info.Dynamic):
		rt.reject(peer.ClusterNameConflict, "Remote server's cluster name %q does not match %q", info.Cluster, r.name)
	case info.Name == r.config.ServerName:
		rt.reject(peer.DuplicateServerName, "Remote server has a duplicate name: %q", info.Name)
	default:
		return true
	}
	return false
}

// reject logs an error and closes the route. Unlike peer.Conn.Fail, it sends nothing.
func (rt *route) reject(reason peer.Reason, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	rt.conn.Errorf("%s", text)
	rt.conn.CloseFor(reason, text)
}

// negotiateLocked settles compression on the first INFO. It reports false if a compressed INFO is to follow.
func (rt *route) negotiateLocked(info *peerproto.Info) (complete bool) {
	if rt.compression != "" {
		return true
	}
	setting := rt.router.settings.Load().Compression
	mode, err := setting.Negotiate(info.Compression)
	if err != nil {
		rt.conn.Fail(peer.ProtocolViolation, err.Error())
		return false
	}
	rt.compression = mode
	if !mode.Framed() {
		return true
	}
	setting.Mode = mode
	if rt.dialer != nil {
		rt.sendInfoLocked(mode)
		rt.conn.StartCompression(setting)
	} else {
		rt.conn.StartCompression(setting)
		rt.sendInfoLocked(mode)
	}
	return false
}

// Pong implements [peer.Role].
func (rt *route) Pong() {
	rt.router.mu.Lock()
	defer rt.router.mu.Unlock()
	if !rt.confirmed && rt.remote != nil {
		rt.confirmed = true
		if rt.dialer != nil {
			rt.dialer.refusal = nil
		}
		close(rt.done)
		rt.router.updateLayoutLocked(rt.remote) // accounts may have waited for this route
	}
}

// Closed implements [peer.Role].
func (rt *route) Closed(reason peer.Reason) {
	r := rt.router
	defer r.active.Done()
	r.mu.Lock()
	defer r.mu.Unlock()
	if rt.info == nil {
		rt.conn.Noticef("Router connection closed: %s", reason)
	} else {
		rt.conn.Noticef("Router connection closed: %s - Remote: %s", reason, peer.Printable(rt.info.Name))
	}
	delete(r.routes, rt)
	if rt.dialer != nil && rt.account != "" && !rt.confirmed && reason == peer.ParseError { // it got -ERR
		defer r.dedicatedRefusedLocked(rt.remote, rt.account)
	}
	rt.reason = reason
	r.unregisterLocked(rt)
	if !rt.confirmed {
		r.noteRefusalLocked(rt)
		close(rt.done)
	}
}
