package node

import (
	"github.com/trellismq/trellis/internal/mqtt/state"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/sdk/auth"
)

// stats returns the MQTT counts for /metrics, or nil until the listener is open.
func (m *mqttService) stats() *monitor.MQTTStats {
	if m.listener.Load() == nil {
		return nil
	}
	s := m.server.Stats()
	stats := &monitor.MQTTStats{
		TCP: monitor.MQTTVersions(s.TCP), WebSocket: monitor.MQTTVersions(s.WebSocket),
		Published: s.Published, Refused: s.Refused,
	}
	if js := m.node.jetstream.Load(); js != nil {
		stats.Sessions, stats.Retained = state.CountSessions(js.CountMessages), state.CountRetained(js.CountMessages)
	}
	return stats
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
