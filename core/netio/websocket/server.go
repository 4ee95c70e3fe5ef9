package websocket

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Endpoint takes over an upgraded connection: it must serve or close its socket.
type Endpoint func(c *Conn, u session.Upgrade)

// Endpoints are the protocols of a [Server], selected by the end of the path. One that is nil is answered with 404.
type Endpoints struct {
	LeafNodes Endpoint // "/leafnode"
	MQTT      Endpoint // "/mqtt"
	Clients   Endpoint // any other path
	// NoMQTT, if set, says why MQTT is nil.
	NoMQTT error
}

// Server upgrades the connections of a listener. It is safe for concurrent use.
type Server struct {
	options    Options
	origins    []origin
	headers    []byte
	endpoints  Endpoints
	log        logf.Logger
	maxPayload func() int
	handshakes *netio.HandshakeLimiter
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	counts     counts
}

// NewServer returns a server. Pass its Accept method to a listener.
func NewServer(sessions *session.Manager, o Options, endpoints Endpoints) (*Server, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{
		options: o, endpoints: endpoints, log: sessions.Log(), handshakes: sessions.Network().NewHandshakeLimiter(),
		maxPayload: func() int { return sessions.Settings().MaxPayload },
	}
	s.options.HandshakeTimeout = cmp.Or(max(o.HandshakeTimeout, 0), DefaultHandshakeTimeout)
	s.origins, _ = parseAllowedOrigins(o.AllowedOrigins) // validated
	s.headers, _ = formatHeaders(o.Headers)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Close ends the handshakes in progress, and refuses later ones. Upgraded connections stay.
func (s *Server) Close() { s.cancel() }

// Accept starts the handshake of a new connection. It does not block.
func (s *Server) Accept(socket *netio.Conn) { go s.serve(socket) }

func (s *Server) serve(socket *netio.Conn) {
	lower, deadline := socket.NegotiableTransport(), time.Now().Add(s.options.HandshakeTimeout)
	stop := context.AfterFunc(s.ctx, lower.Interrupt)
	var result session.Upgrade
	var u *upgrade
	if s.options.TLS != nil {
		config := s.options.TLS()
		conn := s.acceptTLS(socket, config, deadline)
		result.TLS, result.MapUser = conn, config.MapUser
		result.Reverify = func() error { return s.options.TLS().Reverify(config, conn) }
	}
	if s.options.TLS == nil || result.TLS != nil {
		u = s.upgrade(socket, result.TLS != nil, deadline)
	}
	if !stop() || u == nil || socket.EndNegotiation() != nil {
		socket.Close()
		return
	}
	s.counts.upgraded.Add(1)
	result.Request = u.request
	u.endpoint(newConn(socket, lower, result.TLS, u.mode, s.maxPayload), result)
}

// acceptTLS returns nil if the handshake fails.
func (s *Server) acceptTLS(socket *netio.Conn, config *session.TLS, deadline time.Time) *tls.Conn {
	if !s.handshakes.Allow(config.RateLimit) {
		s.counts.refused[refusedLimit].Add(1)
		return nil
	}
	conn, err := socket.AcceptTLS(config.Config, time.Until(deadline))
	logf := s.log.Errorf
	switch {
	case err == nil:
		return conn
	case errors.Is(err, netio.ErrNotTLS):
		s.refuse(socket, &refusal{http.StatusBadRequest, "the client does not use TLS; its URL must begin with wss://"})
		return nil
	case errors.Is(err, netio.ErrNoHello), errors.Is(err, os.ErrDeadlineExceeded), s.ctx.Err() != nil:
		logf = s.log.Debugf // health checks and port scans
		s.counts.addIfTimeout(err)
	default:
		s.counts.refused[refusedTLS].Add(1)
	}
	logf("websocket: TLS handshake error from %s: %v", socket.RemoteAddr(), err)
	return nil
}

// upgrade reads the request and answers it. It returns nil unless the request was accepted.
func (s *Server) upgrade(socket *netio.Conn, secure bool, deadline time.Time) *upgrade {
	if first, err := socket.Peek(time.Until(deadline)); err == nil && netio.StartsTLS([]byte{first}) {
		s.refuse(socket, &refusal{http.StatusBadRequest, "the client begins TLS, which is not configured"})
		return nil
	}
	head, err := readHead(socket, deadline)
	switch {
	case errors.Is(err, errHeadTooLarge):
		s.refuse(socket, &refusal{http.StatusRequestHeaderFieldsTooLarge, err.Error()})
		return nil
	case err != nil:
		s.counts.addIfTimeout(err)
		s.log.Debugf("%s - websocket handshake error: no complete request: %v", socket.RemoteAddr(), err)
		return nil
	}
	switch u, refused := s.negotiate(head, secure); {
	case refused != nil:
		s.refuse(socket, refused)
	case socket.Buffered() > 0:
		s.counts.refused[refusedProtocol].Add(1)
		s.logFailure(socket, "client sent data before handshake is complete")
	case socket.Write(u.response, s.options.HandshakeTimeout) == nil:
		return u
	}
	return nil
}

func (s *Server) refuse(socket *netio.Conn, r *refusal) {
	s.counts.addStatus(r.status)
	s.logFailure(socket, r.cause)
	_ = socket.Write(r.response(), s.options.HandshakeTimeout) // the socket is closed next
}

func (s *Server) logFailure(socket *netio.Conn, cause string) {
	s.log.Errorf("%s - websocket handshake error: %s", socket.RemoteAddr(), cause)
}

// ClientEndpoint returns the endpoint that serves a client protocol.
func ClientEndpoint(sessions *session.Manager, p session.Protocol) Endpoint {
	return func(c *Conn, u session.Upgrade) {
		conn, err := sessions.AttachUpgraded(&p, c.socket, u)
		if err != nil {
			c.socket.Close()
			return
		}
		c.SetOwner(clientOwner{conn})
		go c.socket.Serve(conn) // on a new stack, since the handshake has grown this one
	}
}

// clientOwner implements [Owner].
type clientOwner struct{ conn *session.Conn }

func (o clientOwner) CloseReason() string { return string(o.conn.Reason()) }

func (o clientOwner) FramingFailed(err error) {
	o.conn.Errorf("read error: %v", err)
	o.conn.Close(session.ProtocolViolation)
}
