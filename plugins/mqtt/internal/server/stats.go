package server

import (
	"sync/atomic"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/sdk/auth"
)

// Stats are the counts of a [Server].
type Stats struct {
	// TCP and WebSocket count the connections that have been accepted with CONNACK.
	TCP, WebSocket Versions
	Published      [3]uint64         // PUBLISH packets received since the start, by QoS
	Refused        map[string]uint64 // handshakes since the start; every reason is present
}

// Versions counts connections by protocol version.
type Versions struct{ V311, V5 int }

// The reasons for which a handshake is refused.
const (
	refusedAuth = iota
	refusedLimit
	refusedProtocol
	refusedTimeout
	refusedTLS
	refusedUnavailable
)

var refusalNames = [...]string{
	refusedAuth: "auth", refusedLimit: "limit", refusedProtocol: "protocol", refusedTimeout: "timeout",
	refusedTLS: "tls", refusedUnavailable: "unavailable",
}

// counts are shared by all connections, which add to them at most once per read.
type counts struct {
	published [3]atomic.Uint64
	refused   [len(refusalNames)]atomic.Uint64
}

// Stats returns the current counts.
func (s *Server) Stats() Stats {
	stats := Stats{Refused: make(map[string]uint64)}
	for _, conn := range s.Conns() {
		c, versions := conn.Codec().(*codec), &stats.TCP
		if conn.Type() == auth.MQTTWS {
			versions = &stats.WebSocket
		}
		switch {
		case c.phase.Load() != connected:
		case c.version == packet.V5:
			versions.V5++
		default:
			versions.V311++
		}
	}
	for qos := range stats.Published {
		stats.Published[qos] = s.counts.published[qos].Load()
	}
	for i, name := range refusalNames {
		stats.Refused[name] = s.counts.refused[i].Load()
	}
	return stats
}

// flushCounts adds the connection's publishes to the server's counts.
func (c *codec) flushCounts() {
	for qos, n := range c.published {
		if n > 0 {
			c.server.counts.published[qos].Add(uint64(n))
			c.published[qos] = 0
		}
	}
}

// countRefusal counts a connection that closes before a successful CONNACK, unless the client left by itself.
func (c *codec) countRefusal(code packet.Code) {
	refusal := refusedProtocol
	switch code {
	case packet.BadCredentials, packet.NotAuthorized, packet.Banned, packet.BadAuthMethod:
		refusal = refusedAuth
	case packet.QuotaExceeded, packet.RateExceeded:
		refusal = refusedLimit
	case packet.ServerUnavailable, packet.ServerBusy, packet.ShuttingDown, packet.UseAnotherServer:
		refusal = refusedUnavailable
	case packet.Success:
		switch c.conn.Reason() {
		case session.AuthTimeout:
			refusal = refusedTimeout
		case session.TLSHandshake:
			refusal = refusedTLS
		default:
			return
		}
	}
	c.server.counts.refused[refusal].Add(1)
}
