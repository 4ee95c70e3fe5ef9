package session

import (
	"crypto/tls"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// maxLinger bounds the time that a closing connection has to write its last bytes.
const maxLinger = 2 * time.Second

// Conn is one client connection. It implements [netio.Handler].
type Conn struct {
	manager   *Manager
	codec     Codec
	connType  auth.ConnectionType
	started   time.Time
	request   *Request // nil unless an HTTP upgrade supplied something
	link      netio.Link
	target    delivery.Target
	publisher delivery.Publisher
	login     login
	subs      subscriptions

	// These belong to the goroutine that serves the connection.
	options   Options
	settings  *Settings     // from which the limits were computed
	offloaded chan struct{} // closed when the function given to Offload has returned
	arena     buffer.Arena  // backs the messages of Publish until the batch ends
	active    bool          // the batch published or changed subscriptions

	reporting Reporting // never changes

	remote       atomic.Pointer[netip.AddrPort]
	tls          atomic.Pointer[tlsInfo]     // nil without TLS
	description  atomic.Pointer[description] // nil before the first login attempt
	denials      atomic.Pointer[Denials]     // nil before the first; replaced under the lock of the manager's denialLog
	maxPayload   atomic.Int64
	rtt          atomic.Int64   // nanoseconds
	lastActivity atomic.Int64   // Unix nanoseconds
	withdrawn    atomic.Bool    // see Withdrawn
	evicted      atomic.Bool    // an error is being sent before the close
	writeFailed  atomic.Bool    // see finishInput
	linger       clock.Timer    // bounds the time after a failed write, and after Close
	closing      sync.WaitGroup // the call of Close that closes the connection

	mu struct {
		sync.Mutex
		closed   bool
		presence presence
		eventsIn *delivery.Account // nil while presence is notConnected
		cause    clientevent.Cause // from NoteCause, or empty
		deferred bool              // see DeferDisconnect
		// isReplaced is the argument of DeferDisconnect.
		isReplaced func() (bool, error)
		reason     Reason
		stopped    time.Time
		done       chan struct{} // nil until requested
	}
}

func (m *Manager) newConn(p *Protocol, t outbox.Transport, remote netip.AddrPort) *Conn {
	d := m.config.Dispatcher
	c := &Conn{manager: m, connType: p.Type, reporting: p.Events, started: m.clock.Now()}
	c.remote.Store(&remote)
	c.login.init(c, p.Login)
	c.subs.conn = c
	settings := m.settings.Load()
	limits := &settings.Output
	if p.Type == auth.MQTT || p.Type == auth.MQTTWS {
		limits = &settings.mqttOutput
	}
	c.target.Init(d, delivery.TargetConfig{
		Kind: delivery.KindClient, Transport: t, Framer: p.Framer, Limits: limits,
		Owner: (*receiver)(c), Subscriber: (*receiver)(c),
	})
	if p.ReadsForUser {
		c.target.ReadForUser()
	}
	c.target.SetLogged(m.config.Log.Trace())
	c.link.Outbox = c.target.Outbox()
	c.link.Outbox.KeepReading() // see finishInput
	c.publisher.Init(d, delivery.SourceConfig{Kind: delivery.KindClient, Own: &c.target, Type: p.Type, Link: &c.link},
		(*sender)(c))
	m.countTraffic(c)
	c.source().Bind(m.defaultAccount, nil)
	c.login.applyLimits()
	c.SetOptions(Options{Echo: true})
	c.codec = p.NewCodec(c)
	return c
}

// start arms the timers once negotiation is over.
func (c *Conn) start() {
	c.login.startTimeout()
	c.codec.Start()
}

func (c *Conn) source() *delivery.Source { return c.publisher.Source() }

// SetOptions applies the features that the client has negotiated.
func (c *Conn) SetOptions(o Options) {
	c.options = o
	c.target.SetHeaders(o.Headers)
	c.source().SetEcho(o.Echo)
	c.publisher.SetModes(o.Acks, o.Inspect || c.target.Logged())
}

// ID returns the connection ID. Like the other accessors, any goroutine may call it.
func (c *Conn) ID() uint64 { return c.target.ID() }

// Type returns the connection type.
func (c *Conn) Type() auth.ConnectionType { return c.connType }

// Codec returns the connection's codec.
func (c *Conn) Codec() Codec { return c.codec }

// Target returns the connection as a receiver of messages.
func (c *Conn) Target() *delivery.Target { return &c.target }

// Remote returns the client's address, which is invalid for an in-process connection.
func (c *Conn) Remote() netip.AddrPort { return *c.remote.Load() }

// NextMaxPayload returns what MaxPayload becomes with the client's next input, which differs after a reload. Any
// goroutine may call it once the client has logged in.
func (c *Conn) NextMaxPayload() int64 {
	g := c.login.grant.Load()
	if g == nil {
		return c.MaxPayload()
	}
	return c.manager.settings.Load().payloadLimit(g.account.Limits(), g.identity)
}

// MaxPayload returns the effective payload limit in bytes, negative for none.
func (c *Conn) MaxPayload() int64 { return c.maxPayload.Load() }

// RTT returns the last round-trip time, or 0.
func (c *Conn) RTT() time.Duration { return time.Duration(c.rtt.Load()) }

// SetRTT records a round-trip time.
func (c *Conn) SetRTT(rtt time.Duration) { c.rtt.Store(int64(rtt)) }

// TLSState returns the result of the TLS handshake, or nil.
func (c *Conn) TLSState() *tls.ConnectionState {
	if info := c.tls.Load(); info != nil {
		return new(info.conn.ConnectionState())
	}
	return nil
}

// Reason returns why the connection was closed, or "" while it is open.
func (c *Conn) Reason() Reason {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.reason
}

// IsClosed reports whether Close was called.
func (c *Conn) IsClosed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.closed
}

// Reply sends protocol text in order with the messages that the connection's own operations cause.
func (c *Conn) Reply(text string) { c.source().Reply(text) }

// Send sends protocol text from any goroutine.
func (c *Conn) Send(text string) {
	c.target.Outbox().Send([][]byte{[]byte(text)}, outbox.Traffic{}, nil)
}

// Flush writes the output of the batch so far.
func (c *Conn) Flush() { c.source().Flush() }

// Report sends an error like Reply. The connection stays open.
func (c *Conn) Report(err *Error) { c.Reply(c.codec.EncodeError(err)) }

// Fail sends an error after the output of the batch so far, and closes the connection.
func (c *Conn) Fail(err *Error, reason Reason) {
	c.Report(err)
	c.Flush()
	c.Close(reason)
}

// Evict is Fail for any goroutine. Of concurrent calls only one sends its error.
func (c *Conn) Evict(err *Error, reason Reason) {
	if !c.evicted.Swap(true) {
		c.Send(c.codec.EncodeError(err))
		c.Close(reason)
	}
}

func (c *Conn) evictForLimit() {
	c.Errorf("%s", ErrMaxConnections)
	c.Evict(ErrMaxConnections, TooManyConnections)
}

// Close closes the connection without an error to the client. Any goroutine may call it.
func (c *Conn) Close(reason Reason) {
	clock, out := c.manager.clock, c.target.Outbox()
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.closed, c.mu.reason, c.mu.stopped = true, reason, clock.Now()
	c.reportCloseLocked()
	subs := c.subs.byID // from now on only read, by monitoring
	if c.mu.done != nil {
		close(c.mu.done)
	}
	c.closing.Add(1)
	defer c.closing.Done()
	c.mu.Unlock()

	delivery.RemoveAll(subs)
	c.target.MarkClosed()
	c.codec.Stop()
	clock.Stop(&c.login.timeout)
	clock.Stop(&c.login.expiry)
	if reason.Flushes() {
		clock.Arm(&c.linger, maxLinger, func(time.Time) { out.Close(false) })
	}
	out.Close(reason.Flushes())
}
