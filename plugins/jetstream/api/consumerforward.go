package api

import (
	"fmt"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// checkForward validates a consumer that forwards its messages.
func (c *ConsumerConfig) checkForward(place *ConsumerPlace) error {
	to, forwards := c.Metadata[metakey.Forward]
	if !forwards {
		return nil
	}
	refuse := func(why any) error {
		return ErrStreamInvalidConfig.With(fmt.Sprintf("%s %.256q: %v", metakey.Forward, to, why))
	}
	if _, err := forward.Compile(c.Filters(), to); err != nil {
		return refuse(err)
	}
	switch pattern := forward.Pattern(to); {
	case reserved.NoDelegation.Covers([]byte(pattern)):
		return refuse("the subject belongs to a protocol of the server")
	case place.Stream.Captures(pattern):
		return refuse("the subject belongs to the stream of the consumer, which forms a cycle")
	case c.Durable == "":
		return refuse("the consumer needs a durable_name")
	case c.AckPolicy != AckExplicit:
		return refuse("the consumer needs the ack policy explicit")
	case c.Push() || len(c.PriorityGroups) > 0:
		return refuse("the server works this consumer, so it takes no deliver_subject or priority_groups")
	case c.ReplayPolicy != ReplayInstant:
		return refuse("the consumer needs the replay policy instant")
	}
	return nil
}
