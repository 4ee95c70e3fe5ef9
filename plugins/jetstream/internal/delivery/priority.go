package delivery

import (
	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// backlog holds the two counts that the overflow policy compares with a request's thresholds.
type backlog struct {
	pending    uint64 // messages never delivered, including the one being assigned
	ackPending int    // messages delivered and not acknowledged, excluding that one
}

// pin identifies the only client that receives messages under the pinned_client policy.
type pin struct {
	id        string // empty if no client is pinned
	since     int64
	expiresAt int64 // each request of the pinned client postpones it
}

// Reasons in the advisory that a client was unpinned.
const (
	unpinnedByAdmin   = "admin"
	unpinnedByTimeout = "timeout"
)

// Pin returns the id of the pinned client and when it was pinned, or zero values.
func (p *Pull) Pin() (id string, since int64) { return p.pin.id, p.pin.since }

// Unpin releases the pin at an operator's request. The next client to receive a message is pinned.
func (p *Pull) Unpin() { p.unpin(unpinnedByAdmin) }

// eligible reports whether the priority policy lets a request have the next message. It ends a request that carries
// an outdated pin id.
func (p *Pull) eligible(r *request, b backlog) bool {
	switch p.config.PriorityPolicy {
	case api.PriorityOverflow:
		return r.MinPending <= 0 && r.MinAckPending <= 0 ||
			r.MinPending > 0 && uint64(r.MinPending) <= b.pending ||
			r.MinAckPending > 0 && r.MinAckPending <= int64(b.ackPending)
	case api.PriorityPinned:
		if r.ID != p.pin.id && r.ID != "" {
			p.finish(r, r.statusWithRemainder(wire.StatusWrongPin))
			return false
		}
		return r.ID == p.pin.id
	}
	return true
}

// overflowLimit lowers the size of a read to the deliveries that leave the same requests eligible under the overflow
// policy.
func (p *Pull) overflowLimit(limit int, b backlog) int {
	for r := range p.queue.all {
		switch {
		case r.MinAckPending > int64(b.ackPending):
			limit = min(limit, 1) // Assign knows the unacknowledged messages only as of the end of the read
		case r.MinAckPending > 0:
		case r.MinPending > 0 && uint64(r.MinPending) <= b.pending:
			limit = int(min(uint64(limit), b.pending-uint64(r.MinPending)+1))
		}
	}
	return limit
}

// pinIfFree pins the client that is about to receive a message, unless one is pinned already.
func (p *Pull) pinIfFree(r *request, now int64) {
	if p.config.PriorityPolicy != api.PriorityPinned || p.pin.id != "" {
		return
	}
	r.ID = nuid.Next()
	p.pin = pin{id: r.ID, since: now, expiresAt: nanotime.Add(now, p.config.PriorityTimeout)}
	p.deadline = min(p.deadline, p.pin.expiresAt)
	p.consumer.Pinned(r.ID)
}

// renewPin restarts the pin's timeout if id is that of the pinned client.
func (p *Pull) renewPin(id string, now int64) {
	if id != "" && id == p.pin.id {
		p.pin.expiresAt = nanotime.Add(now, p.config.PriorityTimeout)
	}
}

// expirePin releases a pin that has timed out, and otherwise returns when it will.
func (p *Pull) expirePin(now int64) int64 {
	switch {
	case p.pin.id == "":
		return nanotime.Never
	case p.pin.expiresAt <= now:
		p.unpin(unpinnedByTimeout)
		return nanotime.Never
	}
	return p.pin.expiresAt
}

func (p *Pull) unpin(reason string) {
	p.pin = pin{}
	p.consumer.Unpinned(reason)
}
