package peer

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/delivery"
)

// maxDrain bounds the wait of a shutdown for one round trip, and maxDrainStall that for a server which shows no
// progress. A socket or a proxy can hold seconds of output, so an empty queue does not shorten the latter.
const maxDrain, maxDrainStall = 30 * time.Second, 5 * time.Second

// minBacklog is the number of queued bytes above which output waits for the other server, and not just for a write.
const minBacklog = 4 << 10

// drainProgress follows a connection across the drains of one shutdown, which do not overlap.
type drainProgress struct {
	pending  int64         // bytes in the output queue at the last sample
	shrankAt time.Time     // when that was found to be smaller
	waited   time.Duration // in vain, by earlier drains
	// expectsInput is set if the other side may have sent messages for streams, here or behind this server.
	expectsInput bool
	// carriedPublishes is set once a PING has followed plain publishes, in either direction.
	carriedPublishes atomic.Bool
	// partialInput is set by the goroutine that reads, while it has the start of an operation.
	partialInput atomic.Bool
}

// Drain implements roundtrip.Conn.
func (c *Conn) Drain(hasStreams bool) (await func(context.Context)) {
	answered := make(chan struct{})
	oldest := c.pingThen(func() { close(answered) })
	// Silence does not show whether the other side has sent something. A long-distance link often pauses, but a silent
	// route more likely has a frozen server, and is worth the wait only if it is known to carry plain publishes.
	mayPause := c.config.Kind != delivery.KindRouter
	c.drain.expectsInput = mayPause || hasStreams && c.drain.carriedPublishes.Load()
	began := c.clock.Now()
	_, c.drain.pending = c.target.Outbox().Stats()
	deadline := began.Add(c.drainLimit() - c.drain.waited)
	timeLeft := func() time.Duration { return min(c.stallTimeLeft(oldest), deadline.Sub(c.clock.Now())) }
	return func(ctx context.Context) {
		c.awaitPongWhile(ctx, answered, timeLeft)
		select {
		case <-answered:
		case <-c.released:
		default:
			if c.drain.waited == 0 && c.mayHoldStreamMessages() && ctx.Err() == nil {
				c.Noticef("Shutting down although the other server has not confirmed the last messages")
			}
			c.drain.waited += c.clock.Now().Sub(began)
		}
	}
}

// drainLimit returns how long all drains may wait in vain. A PING does not wait behind a backlog for subscribers.
func (c *Conn) drainLimit() time.Duration {
	isBehind := c.drain.pending > minBacklog || c.drain.waited > 0
	if isBehind && !c.mayLeadToStreams() {
		return maxSilence
	}
	return maxDrain
}

// stallTimeLeft samples the output queue, and returns how much longer a drain waits without progress.
func (c *Conn) stallTimeLeft(oldestPing int64) time.Duration {
	if !c.mayHoldStreamMessages() {
		return c.flushTimeLeft(oldestPing)
	}
	now := c.clock.Now()
	_, pending := c.target.Outbox().Stats()
	if pending < c.drain.pending && c.drain.pending > minBacklog {
		c.drain.shrankAt = now
	}
	c.drain.pending = pending
	return maxDrainStall - min(c.silence(oldestPing), now.Sub(c.drain.shrankAt))
}

// mayHoldStreamMessages reports whether messages for streams may be on their way, in either direction. Otherwise there
// is nothing to save, and a silent server is not worth a long wait.
func (c *Conn) mayHoldStreamMessages() bool {
	unconfirmed := c.pinger.unanswered.unconfirmed()
	published := unconfirmed&delivery.PlainPublishes != 0
	awaitsResponse := unconfirmed&delivery.Requests != 0 && c.target.LastDelivery() > c.lastIn.Load()
	transferring := c.drain.pending > minBacklog || c.drain.partialInput.Load()
	return c.mayLeadToStreams() && (published || awaitsResponse || transferring || c.drain.expectsInput)
}

// mayLeadToStreams reports whether the output is worth more of a shutdown's time than that for a slow subscriber.
func (c *Conn) mayLeadToStreams() bool {
	p := c.target.Peer()
	return p.JetStream || p.Replicates.Load() || p.Gateway != nil || c.config.ToHub
}
