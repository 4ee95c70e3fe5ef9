package peer

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// closeLinger is how long a closed connection may take to write its queued output.
const closeLinger = 2 * time.Second

// Role is the part of a connection that differs between routes, gateways and leaf nodes. Connect, Info and Pong are
// called by the goroutine that reads the connection.
type Role interface {
	// Connect handles the argument of the CONNECT that opens an accepted connection.
	Connect(document []byte)
	// Info handles the argument of INFO.
	Info(document []byte)
	// Pong reports an answer to a PING.
	Pong()
	// Closed is called once, on its own goroutine, after the peer's interest was withdrawn.
	Closed(reason Reason)
}

// Limits are the settings of a connection. Only MaxControlLine, MaxPending and WriteDeadline are fixed at its start.
type Limits struct {
	MaxControlLine int           // bytes
	MaxConnectLine int           // bytes of CONNECT, if that may be longer
	MaxPayload     int           // bytes
	Allowance      int           // bytes beyond MaxPayload that the servers behind a leaf node connection may add
	DropOversized  bool          // a leaf node's message above both is dropped, and does not close the connection
	MaxPending     int64         // bytes of queued output; more closes the connection
	WriteDeadline  time.Duration // 0 for none
	// CloseSlow closes a connection whose output misses the deadline, even if it makes progress.
	CloseSlow    bool
	PingInterval time.Duration
	PingMax      int
	MaxTraced    int  // bytes of a payload in the trace log; 0 for all
	TraceSystem  bool // the trace log includes the system account
}

// Config describes a [Conn].
type Config struct {
	Kind      delivery.Kind
	Solicited bool // this server dialled
	ToHub     bool // it has dialled a hub
	TLS       bool // a handshake will precede the protocol
	Limits    Limits
	// AuthTimeout limits the time from Serve to CONNECT on an accepted connection; 0 for no limit.
	AuthTimeout time.Duration
	// InfoFirst lets an INFO precede CONNECT, as a leaf node that wants compression sends it.
	InfoFirst bool
	// Type is the connection type of a leaf node, which transforms see.
	Type auth.ConnectionType
}

// Remote describes the other side once the handshake is over.
type Remote struct {
	ID, Name string
	// Account is set if the connection carries only this account and does not name it in operations.
	Account     string
	Headers     bool
	Tracing     bool                  // it understands message tracing
	LeafSupport peerproto.LeafSupport // of a route
	Extensions  peerproto.Extensions
	// JetStream and Replicates are as in [delivery.Peer].
	JetStream, Replicates bool
	// Limits are what the other side accepts. Unless they are valid, it is taken to have the limits of this side.
	Limits peerproto.Limits
	// Routes is as in [delivery.Peer].
	Routes *delivery.RouteSelector

	leaf    *delivery.LeafLink
	gateway *delivery.GatewayLink
	hash    string // of ID, in reply prefixes
}

// Conn is one connection to another server. Its methods are safe for concurrent use unless they say otherwise.
type Conn struct {
	host      *Host
	role      Role
	config    Config
	clock     *timing.Clock
	socket    *netio.Conn
	start     time.Time
	transport transport
	target    delivery.Target
	limits    atomic.Pointer[Limits]
	remote    atomic.Pointer[Remote] // nil until Establish
	origin    uint64                 // identifies the remote server to package delivery

	input    input
	interest interestExchange
	leaf     *leafState // nil unless NewLeafConn made the connection
	pinger   pinger
	drain    drainProgress
	received outbox.Counter
	lastIn   atomic.Int64 // Unix nanoseconds
	wasSlow  atomic.Bool

	excessLogged atomic.Int64 // Unix nanoseconds

	authTimer, writeTimer, lingerTimer clock.Timer

	sendMu sync.Mutex // orders control lines with the start of compression
	queued int64      // bytes of control lines

	reason    atomic.Pointer[Reason]
	complaint atomic.Pointer[string]
	released  chan struct{} // closed after Role.Closed
}

// NewConn wraps a socket. The caller may run a TLS handshake on it, and must then call Serve or Abort.
func (h *Host) NewConn(socket *netio.Conn, role Role, config Config) *Conn {
	c := &Conn{
		host: h, role: role, config: config, clock: h.dispatcher.Clock(), socket: socket, released: make(chan struct{}),
	}
	c.start = c.clock.Now()
	c.limits.Store(&c.config.Limits)
	inner := socket.Transport()
	if config.TLS {
		inner = socket.NegotiableTransport()
	}
	c.transport.init(inner, c.clock)
	limits := &outbox.Limits{MaxPending: config.Limits.MaxPending, Deadline: config.Limits.WriteDeadline}
	switch memory := h.dispatcher.Budgets().Server(); { // no other site may set the pace of this one's clients
	case config.Kind == delivery.KindRouter:
		limits.Pool = &memory.Routes
	case config.ToHub:
		limits.Pool = &memory.Hubs
	}
	c.target.Init(h.dispatcher, delivery.TargetConfig{
		Kind: config.Kind, Transport: &c.transport, Owner: (*outboxOwner)(c), Limits: limits,
	})
	c.input.init(c)
	c.interest.conn = c
	return c
}

// Serve reads the connection until it is closed. It may return earlier if the poller takes over.
func (c *Conn) Serve() {
	if !c.config.Solicited && c.config.AuthTimeout > 0 {
		c.clock.Arm(&c.authTimer, c.config.AuthTimeout, func(time.Time) { c.Fail(AuthTimeout, string(AuthTimeout)) })
	}
	c.clock.Arm(&c.pinger.timer, c.limits.Load().PingInterval, c.pingDue)
	c.socket.Serve(&c.input)
}

// Abort closes a connection that will not be served.
func (c *Conn) Abort(reason Reason) {
	c.Close(reason)
	c.socket.Abort(&c.input)
}

var originSeed = maphash.MakeSeed()

// Establish ends the handshake: from now on the connection accepts interest and messages, and is pinged. Call it from
// Role.Info, and then SetPolicy.
func (c *Conn) Establish(r Remote) {
	c.origin = maphash.String(originSeed, r.ID) | 1
	c.target.SetHeaders(r.Headers)
	if !r.Limits.Valid() {
		r.Limits = c.limits.Load().Announced()
	}
	p := &delivery.Peer{
		Dialect: c.input.parser.Dialect, ID: r.ID, Name: r.Name, ImpliedAccount: r.Account != "", Tracing: r.Tracing,
		Log: c.traceDelivery, MessageOrigin: r.LeafSupport.Origin || r.LeafSupport.NoOrigin, Leaf: r.leaf,
		Gateway: r.gateway, GroupsOnly: r.Extensions.GroupsOnly, MarkedGets: r.Extensions.MarkedGets,
		Splits: r.Extensions.Splits, JetStream: r.JetStream, Dropped: c.reportDropped,
		Audiences: r.Extensions.Audiences && r.leaf == nil, Delegated: r.Extensions.Delegated,
		Reroutes: r.Extensions.Reroutes, IsSystem: c.host.dispatcher.IsSystemName, Routes: r.Routes,
		ClientEvents: r.Extensions.ClientEvents, ScreensMarks: r.Extensions.ScreensMarks,
		RightMarks:    r.Extensions.RightMarks,
		IsLastRelease: c.config.Kind == delivery.KindRouter && r.Extensions.RetainField && !r.Extensions.HoldsResults,
	}
	p.Replicates.Store(r.Replicates)
	p.SetLimits(r.Limits)
	c.target.SetPeer(p)
	r.hash = replypath.Hash(r.ID)
	c.remote.Store(&r)
	c.input.establish(&r)
	c.host.add(c)
	c.startPinging()
}

// SetLimits replaces the limits that can change.
func (c *Conn) SetLimits(l Limits) {
	if old := c.limits.Swap(&l); l.PingInterval < old.PingInterval && c.remote.Load() != nil {
		c.startPinging()
	}
}

// ID returns the connection ID.
func (c *Conn) ID() uint64 { return c.target.ID() }

// Target returns the connection as a receiver of messages.
func (c *Conn) Target() *delivery.Target { return &c.target }

// Detach must precede a wait in a method of the role, whose goroutine may serve other connections too.
func (c *Conn) Detach() { c.input.link.Detach() }

// Addr returns the peer's address, which is invalid for a pipe.
func (c *Conn) Addr() netip.AddrPort { return c.socket.RemoteAddr() }

// Send queues a control line. It never blocks.
func (c *Conn) Send(line []byte) {
	c.traceSent(line)
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.queued += int64(len(line))
	c.target.Outbox().Post(line)
}

// StartCompression compresses everything sent from now on, and lets the peer do so. Call it from Role.Info, before
// Establish.
func (c *Conn) StartCompression(setting peerproto.Compression) {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	c.pinger.rtt.Store(int64(c.clock.Now().Sub(c.start)))
	c.SetCompression(setting)
	c.transport.plainBytes.Store(c.queued)
	c.input.mayCompress = true
}

// SetCompression changes the mode of a connection that is compressed.
func (c *Conn) SetCompression(setting peerproto.Compression) {
	c.pinger.compression.Store(&setting)
	c.transport.level.Store(setting.Level(c.RTT()))
}

// Fail logs an error, sends it to the peer, and closes the connection.
func (c *Conn) Fail(reason Reason, text string) {
	if !c.Closed() {
		c.Errorf("%s", text)
		c.refuse(reason, text)
	}
}

// refuse sends an error to the peer and closes the connection.
func (c *Conn) refuse(reason Reason, text string) {
	c.Send(peerproto.ErrLine(text))
	c.CloseFor(reason, text)
}

// CloseFor is Close with a text for [Conn.Complaint]. The text must have no credentials.
func (c *Conn) CloseFor(reason Reason, text string) {
	if !c.Closed() {
		c.complaint.CompareAndSwap(nil, &text)
	}
	c.Close(reason)
}

// Complaint returns the error with which either side has closed the connection, or "".
func (c *Conn) Complaint() string {
	if text := c.complaint.Load(); text != nil {
		return *text
	}
	return ""
}

// Closed reports whether Close was called.
func (c *Conn) Closed() bool { return c.reason.Load() != nil }

// Close starts closing the connection and returns at once. The first reason counts.
func (c *Conn) Close(reason Reason) {
	out := c.target.Outbox()
	if !c.reason.CompareAndSwap(nil, &reason) {
		if !reason.flushes() {
			out.Close(false)
		}
		return
	}
	c.clock.Arm(&c.lingerTimer, closeLinger, func(time.Time) { out.Close(false) })
	go func() {
		out.Close(reason.flushes()) // may write, so the caller must not wait for it
		c.leaf.close()
		c.host.remove(c)
		c.interest.close()
		c.target.MarkClosed()
		c.role.Closed(reason)
		close(c.released)
	}()
}

// finish runs after the last read, and returns when nothing uses the socket any more.
func (c *Conn) finish(err error) {
	if err != nil {
		c.Close(ReadError)
	} else {
		c.Close(PeerClosed)
	}
	<-c.released
	c.target.Outbox().Wait()
	c.reportDropped(c.target.Outbox().Unwritten())
	for _, t := range []*clock.Timer{&c.authTimer, &c.writeTimer, &c.lingerTimer, &c.pinger.timer} {
		c.clock.Stop(t)
	}
}

// Stats is a snapshot of one connection.
type Stats struct {
	ID                  uint64
	Addr                netip.AddrPort
	Start, LastActivity time.Time
	RTT                 time.Duration // 0 if unknown
	Received, Sent      outbox.Traffic
	Pending             int64 // bytes of queued output
	Subscriptions       int   // of the peer
	// Compression is the current level, or "" if the connection is not compressed.
	Compression peerproto.Mode
}

// Stats returns a snapshot of the connection.
func (c *Conn) Stats() Stats {
	s := Stats{
		ID: c.ID(), Addr: c.Addr(), Start: c.start, RTT: c.RTT(), Received: c.received.Load(),
		LastActivity:  time.Unix(0, max(c.start.UnixNano(), c.lastIn.Load(), c.target.LastDelivery())),
		Subscriptions: c.interest.count(),
	}
	s.Sent, s.Pending = c.target.Outbox().Stats()
	s.Compression, _ = c.transport.level.Load().(peerproto.Mode)
	return s
}
