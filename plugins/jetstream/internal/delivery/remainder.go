package delivery

import (
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// Remainder is the unserved part of a pull request, on its way to the next leader.
type Remainder struct {
	r         *request
	heartbeat []byte // the header of one
}

// TakeRemainders removes the waiting requests without a status, and returns them in order.
func (p *Pull) TakeRemainders() (all []Remainder) {
	w := newHeartbeat(p.consumer.State())
	heartbeat := w.End()
	for r := range p.queue.all {
		p.queue.remove(r)
		all = append(all, Remainder{new(*r), heartbeat}) // the history may still change the original
	}
	return all
}

// Heartbeat returns a heartbeat if the client expects them. It must accompany the forwarded request, because the next
// leader starts a new interval.
func (m Remainder) Heartbeat() (heartbeat broker.Outgoing, expected bool) {
	return broker.Outgoing{Subject: m.r.inbox, Header: m.heartbeat}, m.r.IdleHeartbeat > 0
}

// Message returns the pull request for the remainder or, if that has expired, the status for its client.
func (m Remainder) Message(pullSubject string, now int64) broker.Outgoing {
	r := m.r
	options := r.PullRequest
	options.Batch = r.messagesLeft
	options.MaxBytes = r.bytesLeft
	switch {
	case r.expiresAt == 0:
	case r.expiresAt <= now:
		return r.statusWithRemainder(wire.StatusTimeout)
	case r.endsWhenCaughtUp():
		return wire.Status(r.inbox, wire.StatusNoMessages)
	default:
		options.Expires = time.Duration(r.expiresAt - now)
	}
	if 2*options.IdleHeartbeat > options.Expires { // it expires before its client would miss a heartbeat
		options.IdleHeartbeat = 0
	}
	body := []byte(strconv.Itoa(options.Batch))
	if options.Object {
		body = wire.MustMarshal(options)
	}
	return broker.Outgoing{Subject: []byte(pullSubject), Reply: r.inbox, Body: body}
}
