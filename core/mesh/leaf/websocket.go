package leaf

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/url"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/websocket"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/sdk/auth"
)

// webSocket describes a link that runs over WebSocket. It is immutable.
type webSocket struct {
	*websocket.Conn
	// These are set for an accepted link.
	login   *session.Login // its Authenticate applies only while no other login does
	mapUser bool
}

func isWebSocket(u *url.URL) bool { return u.Scheme == "ws" || u.Scheme == "wss" }

// WebSocketEndpoint returns the endpoint that accepts leaf nodes. The manager must have a listener.
func (m *Manager) WebSocketEndpoint(login *session.Login) websocket.Endpoint {
	return func(c *websocket.Conn, u session.Upgrade) {
		o, w := m.options.Load().Listener, &webSocket{Conn: c, login: login, mapUser: u.MapUser}
		mode := w.compression(o.Compression).Mode
		l := m.startLink(c.Socket(), w, nil, peer.Config{AuthTimeout: o.AuthTimeout, InfoFirst: mode != peerproto.Off})
		if l != nil {
			l.announce()
			l.sendGreeting(mode)
			l.serveAccepted(c.Socket())
		}
	}
}

// compression returns the S2 setting of a link with this WebSocket, which may be nil. Over WebSocket it is off, because
// a link on which nats-server agrees to S2 does not work with S2 inside the frames.
func (w *webSocket) compression(configured peerproto.Compression) peerproto.Compression {
	if w != nil {
		return peerproto.Compression{Mode: peerproto.Off}
	}
	return configured
}

// connectionType returns the type of a link with this WebSocket, which may be nil.
func (w *webSocket) connectionType() auth.ConnectionType {
	if w != nil {
		return auth.LeafnodeWS
	}
	return auth.Leafnode
}

// upgrade runs the TLS handshake, if there is one, and the WebSocket handshake on a dialled socket.
func (d *dialer) upgrade(socket *netio.Conn, r *Remote, u *url.URL) (*webSocket, error) {
	defer context.AfterFunc(d.ctx, socket.NegotiableTransport().Interrupt)()
	var secure *tls.Conn
	if u.Scheme == "wss" || r.TLS != nil {
		var err error
		secure, err = d.connectTLS(socket, r, u)
		if err != nil {
			return nil, fmt.Errorf("TLS leafnode handshake error: %w", err)
		}
	}
	c, err := websocket.Connect(socket, websocket.Request{
		URL: u, TLS: secure, Compress: r.WebSocketCompression, NoMasking: r.WebSocketNoMasking, Timeout: r.InfoTimeout,
		MaxPayload: func() int { return d.manager.options.Load().Limits.MaxPayload },
	})
	if err != nil {
		return nil, err
	}
	return &webSocket{Conn: c}, nil
}

// FramingFailed implements [websocket.Owner].
func (l *link) FramingFailed(err error) {
	l.conn.Errorf("read error: %v", err)
	l.conn.Close(peer.ProtocolViolation)
}

// CloseReason implements [websocket.Owner].
func (l *link) CloseReason() string { return string(l.ended.Load().reason) }
