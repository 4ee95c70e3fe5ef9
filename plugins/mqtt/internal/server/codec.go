package server

import (
	"bytes"
	"math"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
)

// What a packet may have in addition to max_payload, in bytes.
const (
	packetOverhead   = 5 + 2 + math.MaxUint16 + 2 // fixed header, topic and packet identifier
	propertyOverhead = 64 << 10
)

// The phases of a connection.
const (
	awaitingConnect = iota
	connecting      // CONNECT was read, and CONNACK is due
	connected
	closed
)

// codec implements [session.Codec] for one connection.
type codec struct {
	session.BaseCodec
	server *Server
	conn   *session.Conn

	// These are set before phase leaves awaitingConnect.
	version        packet.Version
	hasCredentials bool
	maxPacket      uint32 // of the client; 0 for no limit
	takesReasons   bool   // its acknowledgements may have a reason string

	// These belong to the goroutine that serves the connection.
	session     *state.Session // nil until CONNACK
	unflushed   bool           // the session was given a packet since its last Flush
	temporary   bool           // the session expiry interval of CONNECT was 0
	message     contract.Message
	input       []byte            // of the call of Decode in progress, or nil
	parsed      int               // the bytes of input up to the end of the current packet
	enhanced    *enhancedAuth     // nil without an authentication method
	aliasTopics map[uint16][]byte // of the client's topic aliases
	overLimit   map[string]bool   // the keys of resumed filters for which max_subscriptions has left no room
	afterQoS0   bool              // the latest PUBLISH had QoS 0; maintained only if aliases is set
	published   [3]uint32         // by QoS, since flushCounts

	phase   atomic.Int32
	open    atomic.Pointer[state.Session] // until it has been closed
	ending  atomic.Pointer[ending]        // nil unless the codec closes the connection itself
	bridge  atomic.Pointer[responseBridge]
	filters filterTable
	held    heldDeliveries
	aliases *aliasTable // nil if the client takes none; set before the first delivery

	timer     clock.Timer  // for CONNECT, and then for the keep alive
	lastInput atomic.Int64 // steady time
}

func (s *Server) newCodec(conn *session.Conn) session.Codec { return &codec{server: s, conn: conn} }

// Decode implements [session.Codec].
func (c *codec) Decode(p []byte) (n int, status netio.Status) {
	c.lastInput.Store(c.server.time.Steady())
	limit := c.packetLimit()
	c.input = p
	for n < len(p) && status == netio.More {
		h, err := packet.ReadHeader(p[n:])
		if err != nil || h.Type != packet.TypePublish || c.session == nil {
			if err := c.checkHeader(h, err, p[n:]); err != nil {
				return n, c.fail(err)
			}
		}
		if h.Size > limit {
			return n, c.failSize(h.Size)
		}
		if h.Start == 0 || h.Size > len(p)-n {
			break
		}
		c.parsed = n + h.Size
		if body := p[n+h.Start : n+h.Size]; h.Type == packet.TypePublish {
			status = c.publish(h.Flags, body)
		} else {
			status = c.conn.Drain()
			if status != netio.More {
				break // the packet is parsed again after the wait
			}
			status = c.execute(h.Type, body)
		}
		n += h.Size
	}
	c.message = contract.Message{} // an idle connection must not keep the arena's buffer alive
	if c.input != nil {            // or else offloaded work may be reading the field
		c.input = nil
	}
	c.flushSession()
	return n, status
}

func (c *codec) flushSession() {
	c.flushCounts()
	if c.unflushed {
		c.unflushed = false
		c.session.Flush()
	}
}

// FlushEarlier implements [session.Codec]. It leaves unflushed set, because the current packet is not complete.
func (c *codec) FlushEarlier() {
	if c.unflushed {
		c.session.FlushEarlier()
	}
}

// OnOutage implements [session.Codec].
func (c *codec) OnOutage() session.OutagePolicy {
	if c.phase.Load() != connected { // CONNACK tells the client that the server is unavailable
		return session.CloseConnection
	}
	return session.WaitForGrace
}

// offload runs work that may block, after the output of the earlier packets.
func (c *codec) offload(work func()) netio.Status {
	c.flushSession()
	c.input = nil
	return c.conn.Offload(work)
}

// Missing implements [session.Codec].
func (c *codec) Missing(p []byte) int {
	h, _ := packet.ReadHeader(p)
	return max(h.Size, len(p)+1)
}

// packetLimit returns the size of the largest packet that the client may send now.
func (c *codec) packetLimit() int {
	if limit := c.conn.MaxPayload(); limit >= 0 && c.session == nil {
		return int(min(limit, math.MaxInt32))
	}
	return c.sessionPacketLimit()
}

func (c *codec) sessionPacketLimit() int {
	limit := c.conn.MaxPayload()
	switch {
	case limit < 0 || limit > packet.MaxLength:
		return math.MaxInt32
	case c.version == packet.V5:
		return int(limit) + packetOverhead + propertyOverhead
	}
	return int(limit) + packetOverhead
}

// checkHeader checks that the packet at the start of p is allowed now. err is that of reading its header.
func (c *codec) checkHeader(h packet.Header, err *packet.Error, p []byte) *packet.Error {
	switch first := c.version == 0; {
	case first && bytes.HasPrefix(p, []byte("GET ")):
		return packet.Errorf(packet.ProtocolError,
			"MQTT clients over websocket must connect to the Websocket port, not the MQTT port")
	case first && len(p) > 1 && netio.StartsTLS(p):
		return packet.Errorf(packet.ProtocolError, "the client begins a TLS handshake, but TLS is not configured")
	case first && h.Type != packet.TypeConnect:
		return packet.Errorf(packet.ProtocolError, "the first packet should be a CONNECT (16), got %d", p[0])
	case !first && h.Type == packet.TypeConnect:
		return packet.Errorf(packet.ProtocolError, "received a second CONNECT packet")
	case !first && c.session == nil && h.Type != packet.TypeAuth && h.Type != packet.TypeDisconnect:
		return packet.Errorf(packet.ProtocolError, "received %s during authentication", h.Type)
	case err != nil:
		return err
	}
	return h.Check(c.version)
}

// execute handles a packet other than PUBLISH.
func (c *codec) execute(t packet.Type, body []byte) netio.Status {
	switch t {
	case packet.TypeConnect:
		return c.connect(body)
	case packet.TypeSubscribe:
		return c.subscribe(body)
	case packet.TypeUnsubscribe:
		return c.unsubscribe(body)
	case packet.TypeAuth:
		return c.continueAuth(body)
	case packet.TypeDisconnect:
		return c.disconnect(body)
	case packet.TypePingreq:
		if c.traced() {
			c.conn.Tracef("<<- [PINGREQ]")
			c.conn.Tracef("->> [PINGRESP]")
		}
		c.conn.Reply(packet.Pingresp)
		return netio.More
	}
	id, code, err := packet.ReadAck(body)
	if err != nil {
		return c.fail(err)
	}
	if c.traced() {
		c.conn.Tracef("<<- [%s pi=%d]", t, id)
	}
	c.unflushed = true
	return c.session.Acknowledge(state.Ack(t), id, state.Reason(code))
}

func (c *codec) traced() bool { return c.conn.Target().Logged() }
