package delivery

import (
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// pruneInterval limits how often a full queue is searched for requests without a subscriber.
const pruneInterval = time.Second

// Admit queues a pull request, or returns the status with which to reject it. It keeps inbox.
func (p *Pull) Admit(options api.PullRequest, inbox []byte, paused bool, now int64) (status string) {
	p.lastAdmitted = nil
	if status := p.checkLimits(&options); status != "" {
		return status
	}
	if options.NoWait {
		if status := p.checkNoWait(&options, paused, now); status != "" {
			return status
		}
	}
	if !p.makeRoom(now) {
		if options.IdleHeartbeat > 0 {
			return "" // missing heartbeats alert the client; a status would make it retry at once
		}
		return wire.StatusExceedsWaiting
	}
	p.admit(newRequest(options, inbox, now), now)
	return ""
}

func (p *Pull) admit(r *request, now int64) {
	r.specific = p.consumer.HasSpecificInterest(r.inbox)
	p.renewPin(r.ID, now)
	p.enqueue(r)
	p.lastAdmitted = r
}

// makeRoom reports whether the queue has room for a request, after removing dead ones if it is full.
func (p *Pull) makeRoom(now int64) bool {
	if p.queue.length >= p.config.MaxWaiting {
		p.Tick(now)
		if now-p.prunedAt > int64(pruneInterval) {
			p.prunedAt = now
			p.Prune()
		}
	}
	return p.queue.length < p.config.MaxWaiting
}

// checkNoWait returns the status for a no_wait request that would get no message.
func (p *Pull) checkNoWait(r *api.PullRequest, paused bool, now int64) (status string) {
	state := p.consumer.State()
	available := state.Remaining + uint64(state.Queued+p.aside.waiting)
	switch {
	case r.Expires == 0 && (available == 0 || paused):
		return wire.StatusNoMessages
	case available == 0:
		return ""
	}
	p.Tick(now)
	p.Prune()
	if available < uint64(p.queue.messages) {
		return wire.StatusRequestsPending
	}
	return ""
}

// checkLimits returns the status for a request that the consumer's configuration does not allow.
func (p *Pull) checkLimits(r *api.PullRequest) (status string) {
	switch c := p.config; {
	case r.IdleHeartbeat > 0 && 2*r.IdleHeartbeat > r.Expires:
		return wire.StatusBadRequest + "heartbeat value too large"
	case c.MaxRequestBatch > 0 && r.Batch > c.MaxRequestBatch:
		return fmt.Sprintf("409 Exceeded MaxRequestBatch of %d", c.MaxRequestBatch)
	case c.MaxRequestExpires > 0 && r.Expires > c.MaxRequestExpires:
		return fmt.Sprintf("409 Exceeded MaxRequestExpires of %v", c.MaxRequestExpires)
	case c.MaxRequestBytes > 0 && r.MaxBytes > c.MaxRequestBytes:
		return fmt.Sprintf("409 Exceeded MaxRequestMaxBytes of %d", c.MaxRequestBytes)
	case r.Object:
		return p.checkPriority(r)
	}
	return ""
}

// checkPriority returns the status for a request whose priority options do not fit the consumer's policy.
func (p *Pull) checkPriority(r *api.PullRequest) (status string) {
	switch policy := p.config.PriorityPolicy; {
	case (r.MinPending != 0 || r.MinAckPending != 0) && policy != api.PriorityOverflow:
		return wire.StatusBadRequest + "Not a Overflow Priority consumer"
	case r.ID != "" && policy != api.PriorityPinned:
		return wire.StatusBadRequest + "Not a Pinned Client Priority consumer"
	case r.Priority < 0 || r.Priority > 9:
		return wire.StatusBadRequest + "Priority must be between 0 and 9"
	case policy == api.PriorityNone:
		return ""
	case r.Group == "":
		return wire.StatusBadRequest + "Priority Group missing"
	case !slices.Contains(p.config.PriorityGroups, r.Group):
		return wire.StatusBadRequest + "Invalid Priority Group"
	case policy == api.PriorityPinned && p.pin.id != "" && r.ID != "" && r.ID != p.pin.id:
		return wire.StatusPinMismatch
	}
	return ""
}
