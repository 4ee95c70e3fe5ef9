package peer

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/errorreply"
	"github.com/trellismq/trellis/core/delivery/interest"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

const (
	// payloadViolation is the -ERR text for a message above the limit.
	payloadViolation = "Maximum Payload Violation"
	// interestOverhead exceeds what a line of interest adds to its origin, account, subject and queue group.
	interestOverhead = 24
	// excessLogInterval is the least time between two reports of a connection about input or interest above a limit.
	excessLogInterval = time.Second
)

// Announced returns the limits in the form that tells a peer what it may send.
func (l *Limits) Announced() peerproto.Limits {
	return peerproto.Limits{Payload: l.MaxPayload, Message: l.MaxPayload + l.Allowance, Line: l.MaxControlLine}
}

// PeerLimits returns the limits of the other side of an established connection.
func (c *Conn) PeerLimits() peerproto.Limits { return c.target.Peer().Limits() }

// SetPeerLimits replaces the limits of the other side of an established connection. It ignores invalid ones. Call it
// from Role.Info.
func (c *Conn) SetPeerLimits(l peerproto.Limits) {
	p := c.target.Peer()
	if p == nil || !l.Valid() || l == p.Limits() {
		return
	}
	p.SetLimits(l)
	if c.interest.count() > 0 {
		for _, a := range c.host.accounts.Range {
			a.(*delivery.Account).Interest().Invalidate()
		}
	}
}

// reportsExcess reports whether it is time to log another line about a limit.
func (c *Conn) reportsExcess() bool {
	now, last := c.clock.Now().UnixNano(), c.excessLogged.Load()
	return now-last >= int64(excessLogInterval) && c.excessLogged.CompareAndSwap(last, now)
}

// fitsLine reports whether the peer accepts the lines that announce and withdraw interest. If not, it logs that.
func (c *Conn) fitsLine(account string, i *interest.Entry) bool {
	size, limit := len(i.Origin)+len(account)+len(i.Subject)+len(i.Queue), c.target.Peer().Limits().Line
	if size+interestOverhead <= limit {
		return true
	}
	if i.Count > 0 && c.reportsExcess() {
		c.Errorf("A subscription to %.256q is not passed on: its %d bytes exceed the maximum control line of %d bytes",
			i.Subject, size, limit)
	}
	return false
}

// discardMessage starts to skip the message at the start of p, whose payload is above the limit. It reports false if
// the connection must be closed instead.
func (in *input) discardMessage(p []byte) bool {
	if !in.conn.limits.Load().DropOversized {
		return false
	}
	in.discard = in.parser.Length(p)
	if in.discard > 0 {
		in.conn.refuseMessage(fmt.Sprintf("%q", excerpt(p)))
	}
	return in.discard > 0
}

// skipDiscarded returns how many bytes at the start of p belong to a message that is being discarded.
func (in *input) skipDiscarded(p []byte) int {
	n := min(in.discard, len(p))
	in.discard -= n
	return n
}

// withinAllowance reports whether a leaf node's message may exceed the maximum payload. A server that knows the limits
// has applied them to its clients. For any other, the excess must look like a server's: headers, or an API response.
func (c *Conn) withinAllowance(op *peerproto.Op) bool {
	body := op.Payload[op.HeaderSize:]
	return c.remote.Load().Extensions.Limits || len(body) <= c.limits.Load().MaxPayload ||
		errorreply.IsAPIResponse(body)
}

// refuseMessage reports a dropped message to the log and to the peer. On a leaf node connection, -ERR is not fatal.
func (c *Conn) refuseMessage(description string) {
	c.host.dispatcher.Drops().Count(drops.TooLarge, 1)
	if c.reportsExcess() {
		c.Errorf("Dropping a message above the maximum payload of %d bytes: %s",
			c.limits.Load().MaxPayload, description)
		c.Send(peerproto.ErrLine(payloadViolation))
	}
}
