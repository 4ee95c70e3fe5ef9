package session

import (
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/stack"
)

// Ingest implements [netio.Handler].
func (c *Conn) Ingest(p []byte) (n int, status netio.Status) {
	if c.IsClosed() {
		return 0, netio.Closed
	}
	c.beginBatch()
	if g := c.login.applied; g != nil && g.decisions != nil {
		c.forgetOldRefusals(g.decisions)
	}
	if n, status = c.codec.Decode(p); status == netio.More {
		status = c.publisher.Drain()
	}
	return n, status
}

// beginBatch applies pending changes of limits and permissions, and begins or resumes a batch.
func (c *Conn) beginBatch() {
	if s := c.manager.settings.Load(); s != c.settings {
		c.settings = s
		c.login.applyLimits()
		c.SetOptions(c.options) // protocol tracing may have changed; this also invalidates cached matches
	}
	if g := c.login.grant.Load(); g != c.login.applied {
		c.login.apply(g)
	}
	c.source().Begin()
	if g := c.login.applied; g != nil && g.decisions != nil && g.decisions.matchesStale.Load() {
		g.decisions.matchesStale.Store(false)
		c.source().Invalidate()
	}
}

// Missing implements [netio.Handler].
func (c *Conn) Missing(p []byte) int { return c.codec.Missing(p) }

// Link implements [netio.Handler].
func (c *Conn) Link() *netio.Link { return &c.link }

// Offload runs work, which may block and need a deep stack, on another goroutine that stands in for the connection's
// own. The codec must return the result, Parked, from Decode.
func (c *Conn) Offload(work func()) netio.Status {
	c.Flush()
	c.link.Detach()
	done := make(chan struct{})
	c.offloaded = done
	go func() {
		defer close(done)
		stack.Reserve()
		work()
	}()
	return netio.Parked
}

// Await implements [netio.Handler].
func (c *Conn) Await() netio.Status {
	if c.offloaded != nil {
		<-c.offloaded // even if the connection closes, since the work uses its state
		c.offloaded = nil
	}
	if c.publisher.Await() == netio.Closed || c.IsClosed() {
		return netio.Closed
	}
	return netio.More
}

// EndBatch implements [netio.Handler].
func (c *Conn) EndBatch() {
	if c.active {
		c.active = false
		c.lastActivity.Store(c.link.BatchTime)
	}
	c.publisher.End()
	if len(c.arena) > 0 {
		c.arena.Free()
	}
}

// Finish implements [netio.Handler].
func (c *Conn) Finish(err error) {
	reason := ClientClosed
	if err != nil {
		c.Debugf("Error reading from the client: %v", err)
		reason = ReadError
	}
	c.Flush()
	c.Close(reason)
	c.closing.Wait() // another goroutine may still have the last packet to send
	c.target.Outbox().Wait()
	c.manager.clock.Stop(&c.linger)
	c.publisher.Close()
	c.Debugf("Client connection closed: %s", c.Reason())
	c.login.leaveAccount()
	c.manager.unregister(c)
}
