package natsclient

import (
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/session"
)

const (
	// maxFirstPing bounds the delay, before jitter, of the first PING after CONNECT.
	maxFirstPing = 2 * time.Second
	// maxRTTAge is how long a busy client goes without a PING.
	maxRTTAge = time.Hour
)

// pinger is the keep-alive state of one connection. Times are Unix nanoseconds.
type pinger struct {
	timer       clock.Timer
	outstanding atomic.Int32 // unanswered PINGs
	lastInput   atomic.Int64 // the client's latest operation other than PONG
	lastPing    atomic.Int64
}

// Start implements [session.Codec].
func (c *codec) Start() { c.schedulePing(c.server.settings.Load().PingInterval) }

// Stop implements [session.Codec].
func (c *codec) Stop() { c.server.clock.Stop(&c.ping.timer) }

// scheduleFirstPing adds jitter, so that clients that connected together are not pinged together.
func (c *codec) scheduleFirstPing() {
	d := min(c.server.settings.Load().PingInterval, maxFirstPing)
	c.schedulePing(d + rand.N(d/5+1))
}

func (c *codec) schedulePing(d time.Duration) {
	c.server.clock.Arm(&c.ping.timer, d, c.pingDue)
	if c.conn.IsClosed() { // checked afterwards, since Stop may run at any time
		c.Stop()
	}
}

// pingDue runs on the timer wheel.
func (c *codec) pingDue(now time.Time) {
	settings, ns := c.server.settings.Load(), now.UnixNano()
	// A time far in the future is from before the clock was set back.
	recent := func(at int64) bool { return time.Duration(ns-at).Abs() < settings.PingInterval }
	heldUntil := c.conn.Publisher().Source().HeldUntil()
	held := heldUntil == math.MaxInt64 || recent(heldUntil)
	idle := !held && !recent(c.ping.lastInput.Load())
	if idle || ns-c.ping.lastPing.Load() >= int64(maxRTTAge) {
		if int(c.ping.outstanding.Load()) >= settings.PingMax {
			c.conn.Debugf("Stale Client Connection - Closing")
			c.server.stale.Add(1)
			c.conn.Evict(errStale, session.StaleConnection)
			return
		}
		c.ping.outstanding.Add(1)
		c.ping.lastPing.Store(ns)
		c.send(protocol.PingLine)
	}
	c.schedulePing(settings.PingInterval)
}

func (c *codec) receivePong() {
	c.ping.outstanding.Store(0)
	if sent := c.ping.lastPing.Load(); sent > 0 {
		c.conn.SetRTT(time.Duration(c.server.clock.Now().UnixNano() - sent))
	}
}

// answerPing sends PONG, and after the first one since CONNECT the INFO that names the account. Clients take a PONG
// as the confirmation of their messages, so they get none for messages that a shutdown may lose.
func (c *codec) answerPing() {
	if c.published && !c.conn.ConfirmPublishes() {
		return
	}
	c.published = false
	first := c.connected && !c.ponged
	c.ponged = c.connected
	if first && c.options.Protocol >= 1 {
		c.startInfoUpdates()
		return
	}
	c.reply(protocol.PongLine)
}
