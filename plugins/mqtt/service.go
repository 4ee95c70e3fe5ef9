package mqtt

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/websocket"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/host/streamlist"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/mqtt/internal/server"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/plugins/transforms"
	"github.com/trellismq/trellis/sdk/auth"
)

// service owns the MQTT listener, its connections and their sessions.
type service struct {
	wiring.Host
	state    *state.Manager
	server   *server.Server
	streams  *streamlist.Subscriber
	listener atomic.Pointer[netio.Listener]
	tls      atomic.Pointer[session.TLS]
}

func (m *service) component() module.Component {
	return module.Component{
		Name:    "mqtt",
		Enabled: configured.MQTT,
		Start:   m.start,
		Listen:  m.listen,
		Ready:   m.ready,
		Prepare: m.prepare,
		LameDuck: func() {
			if m.Options().Cluster != nil {
				m.server.Redirect()
			}
		},
		Stop:    func(context.Context) { m.stop() },
		Monitor: func(s *monitor.Source) { s.MQTT, s.MQTTStats = m.varz, m.stats },
		ListenersDown: func() []string {
			if m.listener.Load() != nil && m.Broker().Sessions().Accepting() {
				return nil
			}
			return []string{"mqtt"}
		},
	}
}

func (m *service) start(_ context.Context, o *config.Options) error {
	settings := mqttSettings(o)
	t, hasTransforms := module.Find[*transforms.Transforms](m.Contract())
	var awaitPublications func(context.Context, string) bool
	if hasTransforms {
		awaitPublications = t.FlushAccount
	}
	m.streams = streamlist.NewSubscriber(streamlist.Config{
		Broker: m.Broker(), Clock: m.Clock, Log: m.Logger, Peers: m.routePeers,
		HasJetStream: func() bool { return configured.JetStream(m.Options()) },
	})
	m.state = state.New(state.Config{
		Broker: m.Broker(), Clock: m.Clock, Log: m.Logger, ServerName: m.Broker().Name(), Topic: topic.Name,
		Domain:     m.domains,
		SharesAPI:  m.sharesAPI,
		Standalone: isStandalone(o),
		Cluster:    configuredName(o),
		Directory:  configured.StateDirectory(o),
		Address:    fixedAddress(o.MQTT),
		MaxSubject: settings.MaxSubject,
		MaxPayload: func() int { return m.Broker().Sessions().Settings().MaxPayload },
		Replicas:   func() int { return mqttReplicas(m.Process().Network, m.Options()) },

		AwaitPublications: awaitPublications,
		AwaitStreamList:   m.streams.Await,
	}, mqttStateSettings(o))
	m.server = server.NewServer(m.Broker().Sessions(), m.state, settings)
	m.tls.Store(m.tlsSettings(o))
	if hasTransforms {
		t.SetMQTTStore(m.state.StorePublications)
	}
	return nil
}

func (m *service) ready(*config.Options) {
	go m.state.Watch(m.accountsWithSessions)
	if router := m.Router(); router != nil { // the router's own stop ends this
		router.Observe(func(_ routing.Server, joined bool) {
			if joined {
				m.state.Rejoined()
			}
		})
	}
}

// fixedAddress returns the address of the MQTT port, or "" if each start chooses another one.
func fixedAddress(c *config.MQTT) string {
	if c.Port < 0 {
		return ""
	}
	return net.JoinHostPort(mqttHost(c), strconv.Itoa(int(c.Port)))
}

func (m *service) routePeers() []routing.Server {
	if router := m.Router(); router != nil {
		return router.Servers()
	}
	return nil
}

// protocol returns the MQTT protocol for connections of a type. The MQTT component must have started.
func (m *service) protocol(o *config.Options, t auth.ConnectionType) session.Protocol {
	p := m.server.Protocol(t)
	p.Login = configured.ListenerLogin(o, o.MQTT.Authorization, o.MQTT.NoAuthUser)
	return p
}

func (m *service) tlsSettings(o *config.Options) *session.TLS {
	t := o.MQTT.TLS
	if t == nil {
		return nil
	}
	return &session.TLS{
		Config: m.Certificates().Config(t), AllowPlain: o.Client.AllowNonTLS,
		Timeout: cmp.Or(t.Timeout, mqttTLSTimeout), MapUser: t.VerifyAndMap, RateLimit: int(t.RateLimit),
	}
}

func (m *service) listen(o *config.Options) error {
	host, scheme := mqttHost(o.MQTT), "mqtt"
	l, err := m.Broker().Sessions().Listen(session.ListenConfig{
		Address:  net.JoinHostPort(host, strconv.Itoa(int(max(o.MQTT.Port, 0)))),
		Protocol: m.protocol(o, auth.MQTT), TLS: m.tls.Load,
	})
	if err != nil {
		return fmt.Errorf("unable to listen for MQTT connections: %w", err)
	}
	m.listener.Store(l)
	if o.MQTT.TLS != nil {
		scheme = "tls"
	}
	m.Logger.Noticef("Listening for MQTT clients on %s://%s", scheme,
		net.JoinHostPort(host, strconv.Itoa(l.Addr().Port)))
	return nil
}

// accountsWithSessions returns the accounts of which this server has a copy of stored sessions.
func (m *service) accountsWithSessions() (names []string) {
	count, found := module.Find[wiring.MessageCounter](m.Contract())
	if !found {
		return nil
	}
	for name, records := range count(streamname.Sessions) {
		if records > 0 {
			names = append(names, name)
		}
	}
	return names
}

func (m *service) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	tls := m.tlsSettings(next)
	return module.OnCommit(func() {
		m.tls.Store(tls)
		m.CloseUnpinned(old.MQTT.TLS, next.MQTT.TLS, auth.MQTT)
		m.state.Reload(mqttStateSettings(next))
		m.state.PruneRetained(mayStillRetain(old, next))
	}), nil
}

func (m *service) stop() {
	if l := m.listener.Load(); l != nil {
		l.Close()
	}
	for _, conn := range m.server.Conns() {
		conn.Close(session.ServerShutdown)
	}
	m.state.Close()
	m.streams.Close()
}

func (m *service) varz() (v monitor.MQTTVarz) {
	l, c := m.listener.Load(), m.Options().MQTT
	if l == nil {
		return v
	}
	v = monitor.MQTTVarz{
		Host: mqttHost(c), Port: l.Addr().Port, NoAuthUser: c.NoAuthUser, JSDomain: c.JSDomain, AckWait: c.AckWait,
		MaxAckPending: int(c.MaxAckPending), TLSTimeout: mqttTLSTimeout.Seconds(),
	}
	if c.Authorization != nil {
		v.AuthTimeout = c.Authorization.Timeout.Seconds()
	}
	if t := c.TLS; t != nil {
		v.TLSMap, v.TLSTimeout = t.VerifyAndMap, cmp.Or(t.Timeout, mqttTLSTimeout).Seconds()
		v.TLSOCSPPeerVerify = t.OCSPPeer != nil && t.OCSPPeer.Verify
		if len(t.PinnedCerts) > 0 {
			v.TLSPinnedCerts = &t.PinnedCerts
		}
		if len(t.Certificates) > 0 && t.Certificates[0].Leaf != nil {
			v.TLSCertNotAfter = t.Certificates[0].Leaf.NotAfter.UTC()
		}
	}
	return v
}

// WebSocketEndpoint returns the endpoint for MQTT, whose own tls block says whether certificates name users.
func (m *service) WebSocketEndpoint(o *config.Options) websocket.Endpoint {
	sessions, own := m.Broker().Sessions(), m.protocol(o, auth.MQTTWS)
	guarded := own
	if port := configured.WebSocketPathLogin(o); own.Login.Authenticate == nil && port.Authenticate != nil {
		guarded.Login = port
	}
	serve, serveGuarded := websocket.ClientEndpoint(sessions, own), websocket.ClientEndpoint(sessions, guarded)
	mapUser := o.MQTT.TLS != nil && o.MQTT.TLS.VerifyAndMap
	return func(c *websocket.Conn, u session.Upgrade) {
		u.MapUser = mapUser
		if sessions.AuthRequired() {
			serve(c, u)
		} else {
			serveGuarded(c, u)
		}
	}
}

// stats returns the MQTT counts for /metrics, or nil until the listener is open.
func (m *service) stats() *monitor.MQTTStats {
	if m.listener.Load() == nil {
		return nil
	}
	s := m.server.Stats()
	stats := &monitor.MQTTStats{
		TCP: monitor.MQTTVersions(s.TCP), WebSocket: monitor.MQTTVersions(s.WebSocket),
		Published: s.Published, Refused: s.Refused,
	}
	if count, found := module.Find[wiring.MessageCounter](m.Contract()); found {
		stats.Sessions = state.CountSessions(state.MessageCounter(count))
		stats.Retained = state.CountRetained(state.MessageCounter(count))
	}
	return stats
}
