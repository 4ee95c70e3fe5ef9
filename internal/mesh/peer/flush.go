package peer

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/core/peerproto"
)

// maxSilence is how long, beyond two round trips, a flush waits for a server that sends nothing.
const maxSilence = 500 * time.Millisecond

// maxDrainStall is how long a drain waits for a server that reads nothing of its backlog.
const maxDrainStall = 5 * time.Second

// pingQueue holds the unanswered PINGs of a connection, oldest first.
type pingQueue struct {
	mu    sync.Mutex // guards pings
	pings []sentPing
}

type sentPing struct {
	at       int64  // Unix nanoseconds
	answered func() // called at the PONG by the goroutine that reads; nil for a PING that measures the round trip
}

// push adds a PING, and returns when the oldest was sent.
func (q *pingQueue) push(p sentPing) (oldest int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.pings = append(q.pings, p)
	return q.pings[0].at
}

// pop removes the oldest PING. It returns the zero value if there is none.
func (q *pingQueue) pop() (p sentPing) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pings) > 0 {
		p = q.pings[0]
		q.pings = q.pings[1:]
	}
	return p
}

// pingThen sends a PING whose PONG calls answered. It returns when the oldest unanswered PING was sent.
func (c *Conn) pingThen(answered func()) (oldest int64) {
	oldest = c.pinger.unanswered.push(sentPing{at: c.clock.Now().UnixNano(), answered: answered})
	c.Send([]byte(peerproto.PingLine))
	return oldest
}

// Flush implements delivery.Flusher. Silence counts from the oldest unanswered PING, so a frozen server delays only the
// first of several flushes.
func (c *Conn) Flush() (await func(context.Context)) {
	return c.roundTrip(func() time.Duration { return 0 })
}

// Drain implements delivery.Drainer.
func (c *Conn) Drain() (await func(context.Context)) {
	timeLeft := func() time.Duration {
		_, pending := c.target.Outbox().Stats()
		return min(c.drain.timeLeft(pending, c.clock.Now()), maxSilence) // so that the queue is sampled that often
	}
	if timeLeft() <= 0 {
		return c.Flush()
	}
	return c.roundTrip(timeLeft)
}

// drainProgress follows the output queue of a connection across the drains of one shutdown, which do not overlap.
type drainProgress struct {
	pending  int64     // bytes at the last sample
	deadline time.Time // for the queue to shrink; zero until it has had a backlog
}

func (p *drainProgress) timeLeft(pending int64, now time.Time) time.Duration {
	newBacklog := p.pending == 0 && pending > 0
	if newBacklog || pending < p.pending {
		p.deadline = now.Add(maxDrainStall)
	}
	p.pending = pending
	return p.deadline.Sub(now)
}

// roundTrip sends a PING. await gives up when the other server is silent, and extraTime returns none.
func (c *Conn) roundTrip(extraTime func() time.Duration) (await func(context.Context)) {
	answered := make(chan struct{})
	oldest := c.pingThen(func() { close(answered) })
	timeLeft := func() time.Duration {
		silence := time.Duration(c.clock.Now().UnixNano() - max(oldest, c.lastIn.Load()))
		return max(maxSilence+2*c.RTT()-silence, extraTime())
	}
	return func(ctx context.Context) {
		for left := timeLeft(); left > 0; left = timeLeft() {
			if c.awaitPong(ctx, answered, left) {
				return
			}
		}
	}
}

// awaitPong reports whether the PING is answered, or the connection or ctx ends, within a time.
func (c *Conn) awaitPong(ctx context.Context, answered <-chan struct{}, limit time.Duration) bool {
	timeout, stop := c.clock.After(limit)
	defer stop()
	select {
	case <-timeout:
		return false
	case <-answered:
	case <-c.released:
	case <-ctx.Done():
	}
	return true
}
