package websocket

import (
	"crypto/tls"
	"sync"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// The limit of a compressed message is messageFactor times max_payload, and at most maxMessage bytes.
const (
	messageFactor = 8
	maxMessage    = 64 << 20
)

// minReceiveLimit admits the batches of small messages that nats.go and leaf nodes send whatever max_payload is.
const minReceiveLimit = 64 << 10

// receiveLimit returns the size limit in bytes of a compressed message, both as received and decompressed.
func receiveLimit(maxPayload int) int { return max(messageLimit(maxPayload), minReceiveLimit) }

// messageLimit returns the size in bytes of the largest message that nats.go and nats-server accept.
func messageLimit(maxPayload int) int {
	if maxPayload <= 0 || maxPayload > maxMessage/messageFactor {
		return maxMessage
	}
	return messageFactor * maxPayload
}

// mode is the result of a handshake.
type mode struct {
	client   bool // this side sent the request
	masked   bool // frames from the client must be masked
	compress bool
	noText   bool // the protocol above forbids text frames
	browser  bool // frames to it are small
	safari   bool // it cannot read a fragmented compressed message
}

// Owner is the connection of the protocol above WebSocket.
type Owner interface {
	// FramingFailed logs a violation of the WebSocket protocol, and closes the connection after its queued output.
	FramingFailed(err error)
	// CloseReason returns why the connection was closed, in the words of monitoring.
	CloseReason() string
}

// Conn is an upgraded connection. It implements [netio.Layer].
type Conn struct {
	mode
	socket     *netio.Conn
	tls        *tls.Conn
	maxPayload func() int
	owner      Owner
	out        writer
	in         reader

	pongMu sync.Mutex
	pongs  []byte // frames that wait for the next write
}

// newConn adds the layer to a socket that writes through lower.
func newConn(socket *netio.Conn, lower outbox.Transport, secure *tls.Conn, m mode, maxPayload func() int) *Conn {
	c := &Conn{mode: m, socket: socket, tls: secure, maxPayload: maxPayload}
	c.out.conn, c.out.lower, c.in.conn = c, lower, c
	socket.SetLayer(c)
	return c
}

// Socket returns the connection to serve. Call SetOwner first.
func (c *Conn) Socket() *netio.Conn { return c.socket }

// SetOwner names the connection that the socket will be served for.
func (c *Conn) SetOwner(o Owner) { c.owner = o }

// TLS returns the TLS connection, only for reading its state, or nil.
func (c *Conn) TLS() *tls.Conn { return c.tls }

// TryWrite implements [outbox.Transport].
func (c *Conn) TryWrite(bufs [][]byte) (int, error) {
	return c.out.write(bufs, outbox.Transport.TryWrite)
}

// Write implements [outbox.Transport].
func (c *Conn) Write(bufs [][]byte) (int, error) { return c.out.write(bufs, outbox.Transport.Write) }

// Interrupt implements [outbox.Transport].
func (c *Conn) Interrupt() { c.out.lower.Interrupt() }

// Wrap implements [netio.Layer].
func (c *Conn) Wrap(h netio.Handler) netio.Handler {
	c.in.next = h
	return &c.in
}

// maxPongBacklog bounds, in bytes, the pongs for a peer that does not read. Only the latest ping needs an answer.
const maxPongBacklog = 4 << 10

func (c *Conn) queuePong(payload []byte) {
	c.pongMu.Lock()
	defer c.pongMu.Unlock()
	if len(c.pongs) > maxPongBacklog {
		c.pongs = c.pongs[:0]
	}
	c.pongs = c.appendFrame(c.pongs, ws.Header{Fin: true, OpCode: ws.OpPong}, payload)
}

func (c *Conn) takePongs() []byte {
	c.pongMu.Lock()
	defer c.pongMu.Unlock()
	pongs := c.pongs
	c.pongs = nil
	return pongs
}
