package broker

import (
	"net"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// socket is the transport of an accepted connection.
type socket interface {
	Transport
	// read feeds c through in until the connection ends, and calls end then. It may return
	// before, when the connection is served elsewhere.
	read(c *Client, in input, end func(err error))
	// modest reports whether reads wait with their buffer in hand.
	modest() bool
	// hangUp closes the connection, in order or by a reset, when nobody reads or writes any more.
	hangUp(reset bool)
}

// earlySize is how much is read at once before it is known what a connection
// speaks.
const earlySize = 512

// opening is an accepted connection until it is known what it speaks: the time of
// PROXY header and TLS handshake (client protocol, connection state machine). It
// belongs to the connection's goroutine and reads by ordinary calls.
type opening struct {
	broker    *Broker
	client    *Client
	conn      *net.TCPConn
	socket    socket // of conn, which it may have closed once it reads
	transport *secure
	tls       *TLS   // nil: plain
	early     []byte // read and not yet used
}

// open serves an accepted connection of a listener with TLS or the PROXY
// protocol.
func (b *Broker) open(conn *net.TCPConn, s socket, t *TLS) {
	o := &opening{broker: b, conn: conn, socket: s, tls: t, transport: &secure{socket: s}}
	o.client = b.newClient(Conn{Transport: o.transport, Type: auth.Standard, Remote: remoteOf(conn)})
	room, err := b.enter(o.client)
	switch {
	case err != nil:
		conn.Close()
		b.serving.Done()
	case o.begin(room):
		o.serve()
	default:
		o.end(nil)
	}
}

// end is called when the connection is over.
func (o *opening) end(err error) {
	defer o.broker.serving.Done()
	defer o.socket.hangUp(false)
	o.client.Finish(err)
	o.transport.close()
}

// begin brings the connection to the point where the client protocol begins, or
// reports that it is over.
func (o *opening) begin(room bool) bool {
	c := o.client
	first := o.tls != nil && o.tls.First && o.comesFirst()
	if !first {
		c.greet()
	}
	if !room {
		c.turnAway()
		return false
	}
	c.debugf("Client connection created")
	if o.broker.options.ProxyProtocol && !o.takeProxyHeader() {
		return false
	}
	c.first = first
	if o.tls != nil && (first || o.wantsTLS()) && !o.secure() {
		return false
	}
	if err := o.conn.SetDeadline(time.Time{}); err != nil || c.isClosed() {
		return false
	}
	if first {
		c.greet()
	}
	c.begin()
	return true
}

// serve feeds the client, first with what was read already.
func (o *opening) serve() {
	plain := intake{modest: o.socket.modest()}
	var in input = &plain
	if o.transport.phase.Load() == sealed {
		in, o.early = &sealedIntake{transport: o.transport, sealed: plain}, o.transport.wire.in
	}
	for len(o.early) > 0 {
		n := copy(in.space(), o.early)
		o.early = o.early[n:]
		if in.feed(o.client, n) == Closed {
			in.drop()
			o.end(nil)
			return
		}
	}
	o.early = nil
	o.socket.read(o.client, in, o.end)
}

// more reads what comes before a deadline behind the early bytes.
func (o *opening) more(deadline time.Time) error {
	if err := o.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	if o.client.isClosed() {
		return net.ErrClosed // its interruption may be what was just undone
	}
	at := len(o.early)
	buf := append(o.early, make([]byte, earlySize)...)
	n, err := o.conn.Read(buf[at:])
	o.early = buf[:at+n]
	return err
}

// comesFirst reports whether the client is to begin the handshake before INFO,
// after a moment's wait for it where that is configured.
func (o *opening) comesFirst() bool {
	return o.tls.Fallback == 0 || o.more(time.Now().Add(o.tls.Fallback)) == nil
}

// recordHandshake is the first byte of a TLS handshake.
const recordHandshake = 0x16

// wantsTLS reports whether the client begins a handshake, or has to.
func (o *opening) wantsTLS() bool {
	if !o.tls.AllowPlain {
		return true
	}
	if len(o.early) == 0 && o.more(time.Now().Add(o.tls.Timeout)) != nil {
		return false // the end of the stream is found again by those who read on
	}
	return o.early[0] == recordHandshake
}
