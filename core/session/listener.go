package session

import (
	"crypto/tls"
	"errors"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// Protocol describes a client protocol.
type Protocol struct {
	// Type is the connection type that authenticators and transforms see.
	Type auth.ConnectionType
	// NewCodec returns the codec of a new connection. It may set the connection's options, but must not send.
	NewCodec func(*Conn) Codec
	// Framer encodes delivered messages. Nil means MSG and HMSG lines.
	Framer delivery.Framer
	// Login overrides the server's login settings. It may be nil.
	Login *Login
	// ReadsForUser makes the connections readers, which get stored messages without deliver transforms.
	ReadsForUser bool
	// Events says who reports the client events of the connections.
	Events Reporting
}

// TLS configures TLS on a listener. core/broker.TLS, its public form, documents the fields.
type TLS struct {
	Config     *tls.Config
	AllowPlain bool
	First      bool
	Fallback   time.Duration
	Timeout    time.Duration
	MapUser    bool
	RateLimit  int
}

// Reverify checks a complete handshake against t, if a reload has replaced the settings that it has used. A reload
// closes only the connections whose certificates it sees, so call Reverify after the session has the TLS state.
// t may be nil.
func (t *TLS) Reverify(used *TLS, conn *tls.Conn) error {
	if t == nil || t.Config == used.Config || t.Config.VerifyConnection == nil {
		return nil
	}
	return t.Config.VerifyConnection(conn.ConnectionState())
}

// ListenConfig describes a listener.
type ListenConfig struct {
	Address  string // host:port
	Protocol Protocol
	// TLS returns the configuration for the next connection. The function or its result is nil without TLS.
	TLS func() *TLS
	// ProxyProtocol accepts a PROXY header of version 1 or 2.
	ProxyProtocol bool
	// Bound, if not nil, is called with the listener before it accepts a connection.
	Bound func(*netio.Listener)
}

// listener accepts the connections of one protocol.
type listener struct {
	ListenConfig
	manager    *Manager
	handshakes *netio.HandshakeLimiter
}

// Listen opens a listener and serves its connections. Lame duck mode and Shutdown close it.
func (m *Manager) Listen(config ListenConfig) (*netio.Listener, error) {
	nl, err := m.config.Network.Listen("client", config.Address)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	closed := m.mu.closed
	m.mu.listeners = append(m.mu.listeners, nl)
	m.mu.Unlock()
	if closed {
		nl.Close()
		return nil, ErrClosed
	}
	if config.Bound != nil {
		config.Bound(nl)
	}
	l := &listener{ListenConfig: config, manager: m, handshakes: m.config.Network.NewHandshakeLimiter()}
	nl.Start(l.accept)
	return nl, nil
}

// MarkStarted records that everything which applies to clients is in place, so that listeners may open.
func (m *Manager) MarkStarted() { m.started.Store(true) }

// Started reports whether MarkStarted was called.
func (m *Manager) Started() bool { return m.started.Load() }

// StopAccepting closes all listeners. Open connections stay.
func (m *Manager) StopAccepting() {
	m.mu.Lock()
	listeners := m.mu.listeners
	m.mu.listeners, m.mu.draining = nil, true
	m.mu.Unlock()
	for _, l := range listeners {
		l.Close()
	}
}

// Accepting reports whether neither StopAccepting nor Shutdown was called.
func (m *Manager) Accepting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.mu.draining && !m.mu.closed
}

// Attach returns a greeted connection on a transport whose reader will drive it as a [netio.Handler]. A connection
// over the limit is returned closed.
func (m *Manager) Attach(p *Protocol, t outbox.Transport, remote netip.AddrPort) (*Conn, error) {
	c := m.newConn(p, t, remote)
	return c, m.admit(c)
}

// admit registers and greets a connection, or closes it if it is over the limit.
func (m *Manager) admit(c *Conn) error {
	admitted, err := m.register(c)
	switch {
	case err != nil:
		return err
	case !admitted:
		c.codec.Greet()
		c.evictForLimit()
	default:
		c.Debugf("Client connection created")
		c.start() // before the greeting, so that the client is under the timeouts that it could have seen
		c.codec.Greet()
	}
	return nil
}

// admitSocket is admit for a connection that the server may have no file descriptor for.
func (m *Manager) admitSocket(c *Conn, nc *netio.Conn) error {
	if !nc.Refused() {
		return m.admit(c)
	}
	if _, err := m.register(c); err != nil {
		return err
	}
	c.codec.Greet()
	c.Evict(ErrMaxConnections, TooManyConnections)
	return nil
}

// Serve serves a connection that speaks the protocol from its first byte.
func (m *Manager) Serve(p *Protocol, nc *netio.Conn) {
	c := m.newConn(p, nc.Transport(), nc.RemoteAddr())
	if err := m.admitSocket(c, nc); err != nil {
		nc.Close()
		return
	}
	go nc.Serve(c)
}

func (l *listener) accept(nc *netio.Conn) {
	var config *TLS
	if l.TLS != nil {
		config = l.TLS()
	}
	if config == nil && !l.ProxyProtocol {
		l.manager.Serve(&l.Protocol, nc)
		return
	}
	go func() {
		c := l.manager.newConn(&l.Protocol, nc.NegotiableTransport(), nc.RemoteAddr())
		switch admitted, err := l.manager.register(c); {
		case err != nil:
			nc.Close()
		case l.negotiate(c, nc, config, admitted):
			nc.Serve(c)
		default:
			nc.Abort(c)
		}
	}()
}

// negotiate greets the client, reads the PROXY header and runs the TLS handshake. It reports false if that closed c.
func (l *listener) negotiate(c *Conn, nc *netio.Conn, config *TLS, admitted bool) bool {
	tlsFirst := config != nil && config.First
	expectsProxyHeader := l.ProxyProtocol
	if tlsFirst && config.Fallback > 0 {
		_, err := nc.Peek(config.Fallback)
		if err == nil && expectsProxyHeader { // a proxy sends its header also for a client that waits for the greeting
			if !l.readProxyHeader(c, nc) {
				return false
			}
			expectsProxyHeader = false
			_, err = nc.Peek(config.Fallback)
		}
		tlsFirst = err == nil
	}
	if !tlsFirst {
		c.codec.Greet()
	}
	if !admitted {
		c.evictForLimit()
		return false
	}
	c.Debugf("Client connection created")
	if expectsProxyHeader && !l.readProxyHeader(c, nc) {
		return false
	}
	if config != nil && (tlsFirst || wantsTLS(nc, config)) && !l.handshake(c, nc, config, tlsFirst) {
		return false
	}
	if c.IsClosed() || nc.EndNegotiation() != nil {
		return false
	}
	if tlsFirst {
		c.codec.Greet()
	}
	if nc.Refused() { // only now can a client with TLS read the error
		c.Evict(ErrMaxConnections, TooManyConnections)
		return false
	}
	c.start()
	return true
}

func (l *listener) readProxyHeader(c *Conn, nc *netio.Conn) bool {
	if err := nc.ReadProxyHeader(); err != nil {
		if !c.IsClosed() {
			l.manager.config.Log.Warnf("%s - Error reading PROXY protocol header: %v", c, err)
		}
		c.Close(ProtocolViolation)
		return false
	}
	c.remote.Store(new(nc.RemoteAddr()))
	return true
}

// wantsTLS reports whether the client must start a handshake, or does.
func wantsTLS(nc *netio.Conn, config *TLS) bool {
	if !config.AllowPlain {
		return true
	}
	first, err := nc.Peek(config.Timeout) // the next read sees any error again
	return err == nil && netio.StartsTLS([]byte{first})
}

func (l *listener) handshake(c *Conn, nc *netio.Conn, config *TLS, first bool) bool {
	if !l.handshakes.Allow(config.RateLimit) {
		c.Evict(ErrThrottled, TooManyConnections)
		return false
	}
	c.Debugf("Starting TLS client connection handshake")
	conn, err := nc.AcceptTLS(config.Config, config.Timeout)
	if err == nil {
		c.tls.Store(&tlsInfo{conn: conn, first: first, mapUser: config.MapUser})
		err = l.TLS().Reverify(config, conn)
	}
	switch {
	case err == nil:
		state := conn.ConnectionState()
		c.Debugf("TLS handshake complete")
		c.Debugf("TLS version %s, cipher suite %s",
			strings.TrimPrefix(tls.VersionName(state.Version), "TLS "), tls.CipherSuiteName(state.CipherSuite))
		return true
	case c.IsClosed(): // which caused the error
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.Debugf("TLS handshake timeout")
	case errors.Is(err, netio.ErrNoHello), errors.Is(err, netio.ErrNotTLS): // health checks and port scans
		c.Debugf("TLS handshake error: %v", err)
	default:
		c.Errorf("TLS handshake error: %v", err)
	}
	c.Close(TLSHandshake)
	return false
}

// tlsInfo is a connection's completed handshake.
type tlsInfo struct {
	conn    handshake
	first   bool // it preceded the greeting
	mapUser bool // the client certificate names the user
}
