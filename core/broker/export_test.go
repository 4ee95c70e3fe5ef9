package broker

import (
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// link is a receiver that the broker paces like a route or a leaf node.
type link struct{ endpoint }

func (l *link) Overflow()                                  { l.close() }
func (l *link) WriteFailed(error)                          { l.close() }
func (l *link) Recovered(outbox.QueueStats, time.Duration) {}
func (l *link) Overdue(outbox.QueueStats) (keep bool)      { return true }

// SubscribeLink writes the messages on a subject to a transport, as to a connection of the given kind.
func (b *Broker) SubscribeLink(kind Kind, transport Transport, subject string) error {
	l := new(link)
	l.init(b, delivery.TargetConfig{
		Kind: delivery.Kind(kind), Transport: transport, Owner: l,
		Limits: &outbox.Limits{MaxPending: b.options.MaxPending, Deadline: b.options.WriteDeadline},
	})
	if err := b.endpoints.add(&l.endpoint, func() { l.close() }); err != nil {
		return err
	}
	return l.subscribe("", delivery.SubscriptionConfig{Subject: subject, Key: []byte("1")})
}
