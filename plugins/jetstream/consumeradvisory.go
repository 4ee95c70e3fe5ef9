package jetstream

import (
	"time"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Subjects of what is told about consumers, up to the names of stream and consumer.
const (
	consumerAdvisory = advisorySubject + "CONSUMER."
	consumerMetric   = "$JS.EVENT.METRIC.CONSUMER."
)

// event begins an advisory about the consumer.
func (c *consumer) event(kind string) api.ConsumerEvent {
	return api.ConsumerEvent{Advisory: c.stream.advisory("io.nats.jetstream." + kind), Stream: c.stream.name, Consumer: c.name}
}

// tell publishes an advisory if anybody listens. It is made only then.
func (c *consumer) tell(subject string, advisory func() any) {
	c.stream.js.tell(c.stream.account, subject+"."+c.stream.name+"."+c.name, advisory)
}

func (c *consumer) tellAction(subject, action string) {
	c.tell(consumerAdvisory+subject, func() any {
		return &api.ConsumerActionAdvisory{ConsumerEvent: c.event("advisory.v1.consumer_action"), Action: action}
	})
}

// tellPause tells until when nothing is delivered, or that it goes on.
func (c *consumer) tellPause(until time.Time) {
	c.tell(consumerAdvisory+"PAUSE", func() any {
		paused := instantOf(until) > c.stream.now()
		return &api.ConsumerPauseAdvisory{ConsumerEvent: c.event("advisory.v1.consumer_pause"), Paused: paused, PauseUntil: until}
	})
}

// tellPin tells that a client was pinned, or with a reason that none is any more.
func (c *consumer) tellPin(id, reason string) {
	group := c.config.Load().PriorityGroups[0]
	if reason == "" {
		c.tell(consumerAdvisory+"PINNED", func() any {
			return &api.ConsumerPinnedAdvisory{ConsumerEvent: c.event("advisory.v1.consumer_group_pinned"), Account: c.stream.account, Group: group, ID: id}
		})
		return
	}
	c.tell(consumerAdvisory+"UNPINNED", func() any {
		return &api.ConsumerUnpinnedAdvisory{ConsumerEvent: c.event("advisory.v1.consumer_group_unpinned"), Account: c.stream.account, Group: group, Reason: reason}
	})
}

// happened tells of what the engine has done to a message by itself.
func (c *consumer) happened(e engine.Event) {
	if e.Kind != engine.Disappeared && c.config.Load().Metadata[deadLetterKey] != "" {
		c.do(func() { c.letters.add(e) })
	}
	switch e.Kind {
	case engine.Exhausted:
		c.tell(consumerAdvisory+"MAX_DELIVERIES", func() any {
			return &api.ConsumerMaxDeliverAdvisory{ConsumerEvent: c.event("advisory.v1.max_deliver"), StreamSeq: e.Seq, Deliveries: uint64(e.Attempts)}
		})
	case engine.Terminated:
		c.tellTerminated(e, e.Reason)
	case engine.Disappeared:
		c.tellTerminated(e, "Unacknowledged message was deleted")
	}
}

// tellTerminated tells that a message is settled that nobody is done with.
func (c *consumer) tellTerminated(e engine.Event, reason string) {
	c.tell(consumerAdvisory+"MSG_TERMINATED", func() any {
		delivery := api.ConsumerDelivery{ConsumerSeq: e.Position, StreamSeq: e.Seq, Deliveries: uint64(e.Attempts)}
		return &api.ConsumerTerminatedAdvisory{ConsumerEvent: c.event("advisory.v1.terminated"), ConsumerDelivery: delivery, Reason: reason}
	})
}

// tellNak tells that a client wants a message again.
func (c *consumer) tellNak(d api.ConsumerDelivery) {
	c.tell(consumerAdvisory+"MSG_NAKED", func() any {
		return &api.ConsumerNakAdvisory{ConsumerEvent: c.event("advisory.v1.nak"), ConsumerDelivery: d}
	})
}

// tellAck tells how long a message took.
func (c *consumer) tellAck(d api.ConsumerDelivery, delay time.Duration) {
	c.tell(consumerMetric+"ACK", func() any {
		return &api.ConsumerAckAdvisory{ConsumerEvent: c.event("metric.v1.consumer_ack"), ConsumerDelivery: d, Delay: delay}
	})
}
