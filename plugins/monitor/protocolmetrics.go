package monitor

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// MQTTStats are the counts of the MQTT protocol.
type MQTTStats struct {
	TCP, WebSocket MQTTVersions      // open connections
	Published      [3]uint64         // PUBLISH packets received, by QoS
	Refused        map[string]uint64 // handshakes, by reason
	// Sessions and Retained are by account, for the accounts whose MQTT streams have a copy on this server.
	Sessions, Retained map[string]uint64
}

// MQTTVersions counts connections by protocol version.
type MQTTVersions struct{ V311, V5 int }

// WebSocketStats are the counts of the WebSocket listener.
type WebSocketStats struct {
	NATS, MQTT int // open client connections
	Upgraded   uint64
	Refused    map[string]uint64 // handshakes, by reason
}

// count is a metric whose value is given when it is collected.
type count []described[uint64]

func newCount(subsystem, name, help string, kind prometheus.ValueType, labels ...string) count {
	value := func(n uint64) float64 { return float64(n) }
	return describe(subsystem, []metric[uint64]{{name, help, kind, value}}, labels...)
}

func (c count) collect(to chan<- prometheus.Metric, n uint64, labels ...string) {
	collect(to, c, n, labels...)
}

// collectEach sends one series for each value of the metric's only label.
func (c count) collectEach(to chan<- prometheus.Metric, byLabel map[string]uint64, serverID string) {
	for label, n := range byLabel {
		c.collect(to, n, serverID, label)
	}
}

// protocolCollector has the metrics of MQTT and WebSocket.
type protocolCollector struct {
	mqttConns, sessions, retained, published, mqttRefused count
	webSocketConns, upgraded, webSocketRefused            count
}

func newProtocolCollector() protocolCollector {
	return protocolCollector{
		mqttConns: newCount("mqtt", "connections", "Connected MQTT clients.", gauge, "transport", "version"),
		sessions:  newCount("mqtt", "sessions", "Stored sessions, connected or not.", gauge, "account"),
		retained:  newCount("mqtt", "retained_messages", "Retained messages.", gauge, "account"),
		published: newCount("mqtt", "publishes_total", "PUBLISH packets received.", counter, "qos"),
		mqttRefused: newCount("mqtt", "refused_handshakes_total", "Connections refused before a successful CONNACK.",
			counter, "reason"),
		webSocketConns:   newCount("websocket", "connections", "Open WebSocket connections.", gauge, "protocol"),
		upgraded:         newCount("websocket", "upgrades_total", "Successful handshakes.", counter),
		webSocketRefused: newCount("websocket", "refused_handshakes_total", "Refused handshakes.", counter, "reason"),
	}
}

func (c *protocolCollector) collect(to chan<- prometheus.Metric, s *Source, leafz *Leafz) {
	if s.MQTTStats != nil {
		if stats := s.MQTTStats(); stats != nil {
			c.collectMQTT(to, stats, leafz.ServerID)
		}
	}
	if s.WebSocketStats != nil {
		if stats := s.WebSocketStats(); stats != nil {
			c.collectWebSocket(to, stats, leafz)
		}
	}
}

func (c *protocolCollector) collectMQTT(to chan<- prometheus.Metric, s *MQTTStats, id string) {
	for transport, versions := range map[string]MQTTVersions{"tcp": s.TCP, "websocket": s.WebSocket} {
		c.mqttConns.collect(to, uint64(versions.V311), id, transport, "3.1.1")
		c.mqttConns.collect(to, uint64(versions.V5), id, transport, "5")
	}
	for qos, n := range s.Published {
		c.published.collect(to, n, id, strconv.Itoa(qos))
	}
	c.sessions.collectEach(to, s.Sessions, id)
	c.retained.collectEach(to, s.Retained, id)
	c.mqttRefused.collectEach(to, s.Refused, id)
}

func (c *protocolCollector) collectWebSocket(to chan<- prometheus.Metric, s *WebSocketStats, leafz *Leafz) {
	open := map[string]uint64{"nats": uint64(s.NATS), "mqtt": uint64(s.MQTT), "leafnode": 0}
	for _, l := range leafz.Leafs {
		if l.WebSocket {
			open["leafnode"]++
		}
	}
	c.webSocketConns.collectEach(to, open, leafz.ServerID)
	c.upgraded.collect(to, s.Upgraded, leafz.ServerID)
	c.webSocketRefused.collectEach(to, s.Refused, leafz.ServerID)
}
