package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/websocket"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/natsclient"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/auth"
)

// webSockets owns the WebSocket listener. Its connections belong to the protocols that they carry.
type webSockets struct {
	node      *Node
	listener  *netio.Listener
	server    *websocket.Server
	clients   *natsclient.Server
	tls       atomic.Pointer[session.TLS]
	accepting atomic.Bool
}

func webSocketComponent(n *Node) module.Component {
	w := &webSockets{node: n}
	return module.Component{
		Name:    "websocket",
		Enabled: webSocketEnabled,
		Start:   w.start,
		Listen:  w.listen,
		Prepare: func(_ context.Context, old, next *config.Options) (config.Change, error) {
			settings := w.tlsSettings(next)
			return module.OnCommit(func() {
				w.tls.Store(settings)
				n.closeUnpinned(old.WebSocket.TLS, next.WebSocket.TLS, auth.WebSocket, auth.MQTTWS)
			}), nil
		},
		LameDuck: w.close,
		Stop:     func(context.Context) { w.close() },
		Monitor:  func(s *monitor.Source) { s.WebSocket, s.WebSocketStats = n.webSocketVarz, w.stats },
		ListenersDown: func() []string {
			if w.accepting.Load() {
				return nil
			}
			return []string{"websocket"}
		},
	}
}

func webSocketEnabled(o *config.Options) bool { return o.WebSocket != nil && o.WebSocket.Port != 0 }

// validateWebSocket refuses WebSocket options that the server cannot run with.
func validateWebSocket(o *config.Options) error {
	if !webSocketEnabled(o) {
		return nil
	}
	c := o.WebSocket
	switch t := c.TLS; {
	case t == nil && !c.NoTLS:
		return errors.New("websocket requires TLS configuration: add a tls block, or set " +
			syntaxOf(o).Format(snippet.Set("no_tls", true)))
	case lacksCertificate(t):
		return errors.New("the tls block of websocket needs cert_file and key_file")
	case c.JWTCookie != "" && !configured.OperatorMode(o):
		return fmt.Errorf("trusted operators or trusted keys configuration is required for JWT authentication "+
			"via cookie %q", c.JWTCookie)
	}
	if _, _, err := peer.SplitAdvertise(c.Advertise); err != nil {
		return fmt.Errorf("invalid websocket advertise value %q: %w", c.Advertise, err)
	}
	options := webSocketOptions(c)
	return cmp.Or(options.Validate(), configured.ValidateListenerLogin(o, "websocket", c.Authorization, c.NoAuthUser))
}

func webSocketOptions(c *config.WebSocket) websocket.Options {
	return websocket.Options{
		HandshakeTimeout: c.HandshakeTimeout, SameOrigin: c.SameOrigin, AllowedOrigins: c.AllowedOrigins,
		Compress: c.Compress, Headers: c.Headers,
		Cookies: websocket.Cookies{User: c.UserCookie, Password: c.PassCookie, Token: c.TokenCookie, JWT: c.JWTCookie},
	}
}

func webSocketHost(c *config.WebSocket) string { return cmp.Or(c.Host, "0.0.0.0") }

// start binds the port, so that the cluster and the leaf nodes can advertise it from their first INFO.
func (w *webSockets) start(_ context.Context, o *config.Options) (err error) {
	n, c := w.node, o.WebSocket
	address := net.JoinHostPort(webSocketHost(c), strconv.Itoa(int(max(c.Port, 0))))
	if w.listener, err = n.broker.Sessions().Network().Listen("websocket", address); err != nil {
		return fmt.Errorf("unable to listen for websocket connections: %w", err)
	}
	host, port, _ := peer.SplitAdvertise(c.Advertise) // validated
	w.clients = n.broker.ClientProtocol().Derive(func(s *natsclient.Settings) {
		s.Info.Host, s.Info.Port = cmp.Or(host, webSocketHost(c)), port
		s.Info.TLSRequired, s.Info.TLSAvailable = c.TLS != nil, c.TLS != nil
		s.TLS, s.HideAuth, s.HideClientIP = nil, false, false
		s.PingInterval = positiveOr(c.PingInterval, s.PingInterval)
	})
	w.clients.SetPort(w.listener.Addr().Port)
	w.tls.Store(w.tlsSettings(o))
	n.webSockets.Store(w)
	if leafs := n.Leafs(); leafs != nil {
		leafs.SetWebSocketURLs(w.urls())
	}
	return nil
}

func (w *webSockets) tlsSettings(o *config.Options) *session.TLS {
	t := o.WebSocket.TLS
	if t == nil {
		return nil
	}
	return &session.TLS{Config: w.node.certificates.Config(t), MapUser: t.VerifyAndMap, RateLimit: int(t.RateLimit)}
}

func (w *webSockets) listen(o *config.Options) (err error) {
	n, c := w.node, o.WebSocket
	options, scheme := webSocketOptions(c), "ws"
	if c.TLS != nil {
		options.TLS, scheme = w.tls.Load, "wss"
	}
	if w.server, err = websocket.NewServer(n.broker.Sessions(), options, w.endpoints(o)); err != nil {
		return err
	}
	n.log.Noticef("Listening for websocket clients on %s://%s", scheme,
		net.JoinHostPort(webSocketHost(c), strconv.Itoa(w.listener.Addr().Port)))
	if c.TLS == nil {
		n.log.Warnf("Websocket not configured with TLS. DO NOT USE IN PRODUCTION!")
	}
	if options.Cookies != (websocket.Cookies{}) && !c.SameOrigin && len(c.AllowedOrigins) == 0 {
		n.log.Warnf("Any web site can connect with its visitor's cookies; set same_origin or allowed_origins")
	}
	w.listener.Start(w.server.Accept)
	w.accepting.Store(true)
	return nil
}

func (w *webSockets) endpoints(o *config.Options) websocket.Endpoints {
	n, clients := w.node, w.clients.Protocol(auth.WebSocket)
	clients.Login = configured.ListenerLogin(o, o.WebSocket.Authorization, o.WebSocket.NoAuthUser)
	endpoints := websocket.Endpoints{Clients: websocket.ClientEndpoint(n.broker.Sessions(), clients)}
	if o.LeafNodes != nil && o.LeafNodes.Port != 0 {
		endpoints.LeafNodes = n.Leafs().WebSocketEndpoint(configured.WebSocketPathLogin(o))
	}
	if mqtt, found := module.Find[wiring.MQTT](n.host); found && configured.MQTT(o) {
		endpoints.MQTT = mqtt.WebSocketEndpoint(o)
	}
	if n.config.Modules.Lacks("mqtt") {
		endpoints.NoMQTT = buildinfo.Without("mqtt")
	}
	return endpoints
}

func (w *webSockets) close() {
	if w.accepting.Store(false); w.listener != nil {
		w.listener.Close()
	}
	if w.server != nil {
		w.server.Close()
	}
}

// urls returns the addresses at which clients reach the listener.
func (w *webSockets) urls() []string {
	c := w.node.Options().WebSocket
	return w.node.advertisedAddresses(w.listener.Addr(), webSocketHost(c), c.Advertise)
}

// webSocketVarz returns the listener's settings, and the addresses that its clients are given.
func (n *Node) webSocketVarz() (v monitor.WebSocketVarz, urls []string) {
	w, c := n.webSockets.Load(), n.Options().WebSocket
	if w == nil {
		return v, nil
	}
	v = monitor.WebSocketVarz{
		Host: webSocketHost(c), Port: w.listener.Addr().Port, Advertise: c.Advertise, NoAuthUser: c.NoAuthUser,
		JWTCookie: c.JWTCookie, HandshakeTimeout: c.HandshakeTimeout, NoTLS: c.NoTLS, SameOrigin: c.SameOrigin,
		Compression: c.Compress, AllowedOrigins: listOrNil(c.AllowedOrigins),
	}
	if c.Authorization != nil {
		v.AuthTimeout = c.Authorization.Timeout.Seconds()
	}
	if t := c.TLS; t != nil {
		v.TLSMap, v.TLSPinnedCerts = t.VerifyAndMap, listOrNil(t.PinnedCerts)
		v.TLSOCSPPeerVerify = t.OCSPPeer != nil && t.OCSPPeer.Verify
		if len(t.Certificates) > 0 && t.Certificates[0].Leaf != nil {
			v.TLSCertNotAfter = t.Certificates[0].Leaf.NotAfter.UTC()
		}
	}
	return v, w.clients.Info().ConnectURLs
}

func listOrNil(list []string) *[]string {
	if len(list) == 0 {
		return nil
	}
	return &list
}

// stats returns the WebSocket counts for /metrics, or nil unless the listener is open.
func (w *webSockets) stats() *monitor.WebSocketStats {
	if !w.accepting.Load() {
		return nil
	}
	s := w.server.Stats()
	stats := &monitor.WebSocketStats{Upgraded: s.Upgraded, Refused: s.Refused}
	for _, conn := range w.node.broker.Sessions().Conns() {
		switch {
		case conn.IsClosed():
		case conn.Type() == auth.WebSocket:
			stats.NATS++
		case conn.Type() == auth.MQTTWS:
			stats.MQTT++
		}
	}
	return stats
}
