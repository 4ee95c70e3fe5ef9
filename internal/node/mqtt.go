package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/internal/core/netio"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/internal/mqtt"
	"github.com/trellismq/trellis/internal/mqtt/state"
	"github.com/trellismq/trellis/internal/mqtt/topic"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/auth"
)

// mqttService owns the MQTT listener, its connections and their sessions.
type mqttService struct {
	node     *Node
	state    *state.Manager
	server   *mqtt.Server
	listener atomic.Pointer[netio.Listener]
	tls      atomic.Pointer[session.TLS]
}

// mqttComponent comes after JetStream, so that it stops while the sessions can still be stored.
func mqttComponent(n *Node) Component {
	m := &mqttService{node: n}
	return Component{
		Name:     "mqtt",
		Features: []string{config.FeatureMQTT},
		Enabled:  configured.MQTT,
		Start:    m.start,
		Listen:   m.listen,
		Prepare:  m.prepare,
		LameDuck: func() {
			if n.Options().Cluster != nil {
				m.server.Redirect()
			}
		},
		Stop:    func(context.Context) { m.stop() },
		Monitor: func(s *monitor.Source) { s.MQTT, s.MQTTStats = m.varz, m.stats },
		ListenersDown: func() []string {
			if m.listener.Load() != nil && n.broker.Sessions().Accepting() {
				return nil
			}
			return []string{"mqtt"}
		},
	}
}

func (m *mqttService) start(_ context.Context, o *config.Options) error {
	n, settings := m.node, mqttSettings(o)
	m.state = state.New(state.Config{
		Broker: n.broker, Clock: n.clock, Log: n.log, ServerName: n.broker.Name(), Topic: topic.Name,
		Domain:     n.mqttDomains,
		Standalone: isStandalone(o),
		Cluster:    configuredName(o),
		MaxSubject: settings.MaxSubject,
		MaxPayload: func() int { return n.broker.Sessions().Settings().MaxPayload },
		Replicas:   func() int { return mqttReplicas(n.host, n.Options()) },
	}, mqttStateSettings(o))
	m.server = mqtt.NewServer(n.broker.Sessions(), m.state, settings)
	m.tls.Store(m.tlsSettings(o))
	n.mqtt = m
	return nil
}

// mqttProtocol returns the MQTT protocol for connections of a type. The MQTT component must have started.
func (n *Node) mqttProtocol(o *config.Options, t auth.ConnectionType) session.Protocol {
	p := n.mqtt.server.Protocol(t)
	p.Login = configured.ListenerLogin(o, o.MQTT.Authorization, o.MQTT.NoAuthUser)
	return p
}

func (m *mqttService) tlsSettings(o *config.Options) *session.TLS {
	t := o.MQTT.TLS
	if t == nil {
		return nil
	}
	return &session.TLS{
		Config: m.node.certificates.Config(t), AllowPlain: o.Client.AllowNonTLS, Timeout: cmp.Or(t.Timeout, mqttTLSTimeout),
		MapUser: t.VerifyAndMap, RateLimit: int(t.RateLimit),
	}
}

func (m *mqttService) listen(o *config.Options) error {
	n, host, scheme := m.node, mqttHost(o.MQTT), "mqtt"
	l, err := n.broker.Sessions().Listen(session.ListenConfig{
		Address:  net.JoinHostPort(host, strconv.Itoa(int(max(o.MQTT.Port, 0)))),
		Protocol: n.mqttProtocol(o, auth.MQTT), TLS: m.tls.Load,
	})
	if err != nil {
		return fmt.Errorf("unable to listen for MQTT connections: %w", err)
	}
	if m.listener.Store(l); o.MQTT.TLS != nil {
		scheme = "tls"
	}
	n.log.Noticef("Listening for MQTT clients on %s://%s", scheme, net.JoinHostPort(host, strconv.Itoa(l.Addr().Port)))
	return nil
}

func (m *mqttService) prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	tls := m.tlsSettings(next)
	return OnCommit(func() {
		m.tls.Store(tls)
		m.node.closeUnpinned(old.MQTT.TLS, next.MQTT.TLS, auth.MQTT)
		m.state.Reload(mqttStateSettings(next))
		m.state.PruneRetained(mayStillRetain(old, next))
	}), nil
}

func (m *mqttService) stop() {
	if l := m.listener.Load(); l != nil {
		l.Close()
	}
	for _, conn := range m.server.Conns() {
		conn.Close(session.ServerShutdown)
	}
	m.state.Close()
}

func (m *mqttService) varz() (v monitor.MQTTVarz) {
	l, c := m.listener.Load(), m.node.Options().MQTT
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
