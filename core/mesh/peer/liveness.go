package peer

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// firstPing is the delay of the first periodic PING, before jitter.
const firstPing = time.Second

// pinger holds the state of a connection's pings.
type pinger struct {
	timer       clock.Timer
	outstanding atomic.Int32 // intervals without a PONG
	sent        atomic.Int64 // time of the last PING, in Unix nanoseconds
	unanswered  pingQueue
	rtt         atomic.Int64
	compression atomic.Pointer[peerproto.Compression] // nil unless the connection is compressed
}

func (c *Conn) startPinging() {
	d := min(c.limits.Load().PingInterval, firstPing)
	c.pinger.outstanding.Store(0)
	c.clock.Arm(&c.pinger.timer, d+rand.N(d/5+1), c.pingDue)
}

// pingDue runs on the timer wheel. During the handshake it sends nothing, since the peer may be about to switch to
// compression, but still counts towards staleness.
func (c *Conn) pingDue(time.Time) {
	if c.Closed() {
		return
	}
	l := c.limits.Load()
	if c.host.dispatcher.HasWaitingInput(&c.input.link) { // the PONG is behind that input
		c.pinger.outstanding.Store(0)
	}
	if int(c.pinger.outstanding.Add(1)) > l.PingMax {
		c.host.stale.Add(1)
		c.Debugf("Stale Client Connection - Closing")
		c.refuse(Stale, string(Stale))
		return
	}
	if c.remote.Load() != nil {
		c.Ping()
	}
	c.clock.Arm(&c.pinger.timer, l.PingInterval, c.pingDue)
}

// Ping sends a PING. Role.Pong reports the answer.
func (c *Conn) Ping() {
	c.pinger.sent.Store(c.clock.Now().UnixNano())
	c.pingThen(nil)
}

// pinged follows a PING of the peer. A server that still sends those may have input that waits for its transforms,
// with this server's PINGs behind it. If it hears nothing, it closes the connection itself.
func (c *Conn) pinged() {
	if c.remote.Load() != nil { // the handshake must end in time
		c.pinger.outstanding.Store(0)
	}
}

func (c *Conn) pong() {
	p := &c.pinger
	ping := p.unanswered.pop()
	if ping.answered != nil {
		p.outstanding.Store(0)
		ping.answered()
		return
	}
	if sent := p.sent.Load(); sent != 0 {
		p.outstanding.Store(0)
		p.rtt.Store(max(c.clock.Now().UnixNano()-sent, 1))
		if setting := p.compression.Load(); setting != nil {
			c.transport.level.Store(setting.Level(c.RTT()))
		}
		c.role.Pong()
	}
}

// RTT returns the last measured round-trip time, or 0.
func (c *Conn) RTT() time.Duration { return time.Duration(c.pinger.rtt.Load()) }

// outboxOwner is a connection as the [outbox.Owner] of its output.
type outboxOwner Conn

func (o *outboxOwner) Overflow() {
	c := (*Conn)(o)
	c.countSlow()
	c.Noticef("Slow Consumer Detected: MaxPending of %d Exceeded", c.config.Limits.MaxPending)
	c.Close(SlowPending)
}

func (o *outboxOwner) Overdue(b outbox.QueueStats) (keep bool) {
	c := (*Conn)(o)
	c.countSlow()
	state := "State"
	if c.limits.Load().CloseSlow {
		state = "Detected"
		defer c.Close(SlowDeadline)
	} else {
		defer c.checkProgress(c.clock.Now())
		keep = true
	}
	c.Noticef("Slow Consumer %s: WriteDeadline of %v exceeded with %d chunks of %d total bytes.",
		state, c.config.Limits.WriteDeadline, b.Chunks, b.Bytes)
	return keep
}

func (o *outboxOwner) Recovered(b outbox.QueueStats, took time.Duration) {
	(*Conn)(o).Noticef("Slow Consumer Recovered: Flush took %.3fs with %d chunks of %d total bytes.",
		took.Seconds(), b.Chunks, b.Bytes)
}

func (o *outboxOwner) WriteFailed(err error) {
	c := (*Conn)(o)
	c.Debugf("Error writing: %v", err)
	c.Close(WriteError)
}

// checkProgress closes a slow connection once a single write has taken the whole deadline. It repeats until the queue
// is empty.
func (c *Conn) checkProgress(now time.Time) {
	if _, pending := c.target.Outbox().Stats(); pending == 0 || c.Closed() {
		return
	}
	remaining := c.config.Limits.WriteDeadline
	if since := c.transport.blockedSince.Load(); since != 0 {
		remaining -= time.Duration(now.UnixNano() - since)
	}
	if remaining <= 0 {
		c.Close(SlowDeadline)
		return
	}
	c.clock.Arm(&c.writeTimer, remaining, c.checkProgress)
}

// countSlow counts a connection as a slow consumer at most once.
func (c *Conn) countSlow() {
	if !c.wasSlow.Swap(true) {
		c.host.slow.Add(1)
	}
}

// reportDropped counts messages that the closed connection has not written. A route that carries only the system
// account is exempt: replication and server reports are repeated.
func (c *Conn) reportDropped(messages int64) {
	remote, d := c.remote.Load(), c.host.dispatcher
	if messages == 0 || remote == nil {
		return
	}
	if c.config.Kind == delivery.KindRouter && d.IsSystemName(remote.Account) {
		return
	}
	cause, reason := drops.ConnectionClosed, WriteError // which closes the outbox before it sets a reason
	if known := c.reason.Load(); known != nil {
		reason = *known
	}
	if reason == SlowPending || reason == SlowDeadline {
		cause = drops.SlowConsumer
	}
	d.Drops().Report(cause, messages, c.ID(), func() string {
		return fmt.Sprintf("server %q on %s: the connection was closed: %s", remote.Name, c, reason)
	})
}
