package state

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// If deliver transforms drop or reject the message of a shared subscription for one member, it is offered to the other
// members on this server for which they may decide otherwise, as in a queue group of the core.

// withheldMessage is such a message between two members.
type withheldMessage struct {
	group   *shareGroup
	message *outgoing
}

func (s *Session) recipient() runner.Recipient {
	return runner.Recipient{User: s.user(), Type: s.conn.Type()}
}

// isWithheldFrom reports whether the transforms have withheld o from a member that they cannot tell from s.
func (o *outgoing) isWithheldFrom(s *Session) bool {
	return slices.ContainsFunc(o.withheldFrom, func(r runner.Recipient) bool {
		byUser := s.account.manager.core.Transforms().DeliverReadsSubscriber()
		return r.Type == s.conn.Type() && (!byUser || r.User == s.user())
	})
}

// takeWithheldLocked appends a copy of o to list if o belongs to a shared subscription. The copy takes over the
// acknowledgement, and has none of this member's options.
func (out *outbound) takeWithheldLocked(list []withheldMessage, o *outgoing) []withheldMessage {
	if o.phase == finished || o.ack == "" {
		return list
	}
	for _, g := range out.shares {
		if g.config.Durable != o.origin.consumer {
			continue
		}
		next := &outgoing{origin: o.origin, ack: o.ack, size: o.size}
		next.withheldFrom = append(o.withheldFrom, out.session.recipient())
		next.Subject = o.Subject
		next.Header = o.Header
		next.Payload = o.Payload
		next.QoS, next.Retain, _ = property.Published(o.Header)
		next.QoS = max(next.QoS, 1)
		o.ack = ""
		return append(list, withheldMessage{g, next})
	}
	return list
}

// offerToSubstitutes gives each message to another member, or drops it if none is left.
func offerToSubstitutes(list []withheldMessage) {
	for _, w := range list {
		w.group.place(job{outgoing: w.message})
		w.group.account.flushDirty()
	}
}
