package consumer

import (
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// advise publishes an advisory about the consumer. event is the subject token, such as "PAUSE"; kind ends the name of
// the schema. build is called only if the advisory has a subscriber.
func (c *Consumer) advise(event, kind string, build func(api.ConsumerEvent) any) {
	c.env.PublishEvent(c.env.Account, c.eventSubject(wire.AdvisoryPrefix, event), func() any {
		return build(api.ConsumerEvent{Advisory: c.env.NewAdvisory(kind), Stream: c.env.Name, Consumer: c.name})
	})
}

func (c *Consumer) eventSubject(prefix, event string) string {
	return prefix + "CONSUMER." + event + "." + c.env.Name + "." + c.name
}

func (c *Consumer) adviseAction(event, action string) {
	c.advise(event, "consumer_action", func(e api.ConsumerEvent) any {
		return &api.ConsumerActionAdvisory{ConsumerEvent: e, Action: action}
	})
}

// advisePause announces a pause, or its end if until is not in the future.
func (c *Consumer) advisePause(until time.Time) {
	c.advise("PAUSE", "consumer_pause", func(e api.ConsumerEvent) any {
		paused := c.env.FromWall(nanotime.From(until)) > c.env.Now()
		return &api.ConsumerPauseAdvisory{ConsumerEvent: e, Paused: paused, PauseUntil: until}
	})
}

func (c *Consumer) advisePinned(id string) {
	c.advise("PINNED", "consumer_group_pinned", func(e api.ConsumerEvent) any {
		group := c.Config().PriorityGroups[0]
		return &api.ConsumerPinnedAdvisory{ConsumerEvent: e, Account: c.env.Account, Group: group, ID: id}
	})
}

func (c *Consumer) adviseUnpinned(reason string) {
	c.advise("UNPINNED", "consumer_group_unpinned", func(e api.ConsumerEvent) any {
		group := c.Config().PriorityGroups[0]
		return &api.ConsumerUnpinnedAdvisory{ConsumerEvent: e, Account: c.env.Account, Group: group, Reason: reason}
	})
}

func (c *Consumer) adviseMaxDeliveries(m engine.Event) {
	c.advise("MAX_DELIVERIES", "max_deliver", func(e api.ConsumerEvent) any {
		return &api.ConsumerMaxDeliverAdvisory{ConsumerEvent: e, StreamSeq: m.Seq, Deliveries: uint64(m.Attempts)}
	})
}

func (c *Consumer) adviseTerminated(m engine.Event, reason string) {
	c.advise("MSG_TERMINATED", "terminated", func(e api.ConsumerEvent) any {
		d := api.ConsumerDelivery{ConsumerSeq: m.Position, StreamSeq: m.Seq, Deliveries: uint64(m.Attempts)}
		return &api.ConsumerTerminatedAdvisory{ConsumerEvent: e, ConsumerDelivery: d, Reason: reason}
	})
}

func (c *Consumer) adviseNak(d api.ConsumerDelivery) {
	c.advise("MSG_NAKED", "nak", func(e api.ConsumerEvent) any {
		return &api.ConsumerNakAdvisory{ConsumerEvent: e, ConsumerDelivery: d}
	})
}

// publishAckMetric publishes the time between a delivery and its acknowledgement.
func (c *Consumer) publishAckMetric(d api.ConsumerDelivery, delay time.Duration) {
	c.env.PublishEvent(c.env.Account, c.eventSubject(wire.MetricPrefix, "ACK"), func() any {
		e := api.ConsumerEvent{Advisory: c.env.NewMetric("consumer_ack"), Stream: c.env.Name, Consumer: c.name}
		return &api.ConsumerAckAdvisory{ConsumerEvent: e, ConsumerDelivery: d, Delay: delay}
	})
}
