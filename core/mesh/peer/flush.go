package peer

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// maxSilence is how long, beyond two round trips, a flush waits for a server that sends nothing.
const maxSilence = 500 * time.Millisecond

// pingQueue holds the unanswered PINGs of a connection, oldest first.
type pingQueue struct {
	mu    sync.Mutex // guards pings
	pings []sentPing
}

type sentPing struct {
	at       int64  // Unix nanoseconds
	answered func() // called at the PONG by the goroutine that reads; nil for a PING that measures the round trip
	// follows is what has crossed the connection since the previous PING.
	follows delivery.MessageKinds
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

// unconfirmed returns what has crossed the connection between the last answered PING and the last one sent.
func (q *pingQueue) unconfirmed() (kinds delivery.MessageKinds) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.pings {
		kinds |= p.follows
	}
	return kinds
}

// pingThen sends a PING whose PONG calls answered. It returns when the oldest unanswered PING was sent.
func (c *Conn) pingThen(answered func()) (oldest int64) {
	ping := sentPing{at: c.clock.Now().UnixNano(), answered: answered}
	if c.remote.Load() != nil { // the handshake is over
		ping.follows = c.target.Peer().TakeNoted()
	}
	if ping.follows&delivery.PlainPublishes != 0 {
		c.drain.carriedPublishes.Store(true)
	}
	oldest = c.pinger.unanswered.push(ping)
	c.Send([]byte(peerproto.PingLine))
	return oldest
}

// Flush implements roundtrip.Flusher. Silence counts from the oldest unanswered PING, so a frozen server delays only
// the first of several flushes.
func (c *Conn) Flush() (await func(context.Context)) {
	answered := make(chan struct{})
	oldest := c.pingThen(func() { close(answered) })
	return func(ctx context.Context) {
		c.awaitPongWhile(ctx, answered, func() time.Duration { return c.flushTimeLeft(oldest) })
	}
}

// RoundTrip returns when the other server has processed the output so far, or the connection or ctx has ended.
func (c *Conn) RoundTrip(ctx context.Context) {
	answered := make(chan struct{})
	c.pingThen(func() { close(answered) })
	select {
	case <-answered:
	case <-c.released:
	case <-ctx.Done():
	}
}

func (c *Conn) flushTimeLeft(oldestPing int64) time.Duration {
	return maxSilence + 2*c.RTT() - c.silence(oldestPing)
}

// silence returns for how long the other server has sent nothing, although it owes a PONG.
func (c *Conn) silence(oldestPing int64) time.Duration {
	return time.Duration(c.clock.Now().UnixNano() - max(oldestPing, c.lastIn.Load()))
}

// awaitPongWhile is awaitPong with a time that can change. It asks for that at least every maxSilence.
func (c *Conn) awaitPongWhile(ctx context.Context, answered <-chan struct{}, timeLeft func() time.Duration) {
	for left := timeLeft(); left > 0; left = timeLeft() {
		if c.awaitPong(ctx, answered, min(left, maxSilence)) {
			return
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
