package api

import (
	"cmp"
	"time"
)

// Complete fills in defaults and corrects values that are out of range. If pedantic, it returns an error instead of
// correcting a value that the client has set.
func (c *ConsumerConfig) Complete(place *ConsumerPlace, pedantic bool) error {
	correct := correction{pedantic: pedantic}
	if c.MaxDeliver == 0 {
		c.MaxDeliver = -1
	}
	atLeast(&correct, &c.MaxDeliver, -1, "max_deliver must be set to -1")
	atLeast(&correct, &c.MaxWaiting, 0, "max_waiting must not be negative")
	atLeast(&correct, &c.MaxAckPending, -1, "max_ack_pending must be set to -1")
	atLeast(&correct, &c.MaxRequestBatch, 0, "max_batch must not be negative")
	atLeast(&correct, &c.MaxRequestExpires, 0, "max_expires must not be negative")
	atLeast(&correct, &c.MaxRequestBytes, 0, "max_bytes must not be negative")
	atLeast(&correct, &c.IdleHeartbeat, 0, "idle_heartbeat must not be negative")
	atLeast(&correct, &c.InactiveThreshold, 0, "inactive_threshold must not be negative")
	atLeast(&correct, &c.PriorityTimeout, 0, "priority_timeout must not be negative")
	if !c.Push() && c.MaxWaiting == 0 {
		c.MaxWaiting = defaultMaxWaiting
	}
	c.completeAcks(&correct, place)
	if limit := place.MaxRequestBatch; !c.Push() && c.MaxRequestBatch == 0 && limit > 0 {
		replace(&correct, &c.MaxRequestBatch, limit, "max_request_batch must be set if it's JetStream limits are set")
	}
	if c.PriorityPolicy == PriorityPinned && c.PriorityTimeout == 0 {
		c.PriorityTimeout = defaultPriorityTimeout
	}
	if c.AckPolicy == AckFlowControl && !pedantic {
		c.FlowControl, c.IdleHeartbeat = true, flowControlHeartbeat
	}
	if c.Durable == "" && c.InactiveThreshold == 0 {
		c.InactiveThreshold = defaultInactiveThreshold
	}
	if c.StartTime != nil {
		start := inUTC(*c.StartTime)
		c.StartTime = &start
	}
	c.PauseUntil = inUTC(c.PauseUntil)
	return correct.refused
}

// completeAcks fills in the ack wait, the limit of pending acknowledgements, and the defaults from the stream's
// consumer limits.
func (c *ConsumerConfig) completeAcks(correct *correction, place *ConsumerPlace) {
	if c.AckWait == 0 && (c.AckPolicy == AckExplicit || c.AckPolicy == AckAll) {
		c.AckWait = defaultAckWait
	}
	if len(c.Backoff) > 0 && c.AckWait != c.Backoff[0] {
		replace(correct, &c.AckWait, c.Backoff[0], "first backoff value has to equal batch AckWait")
	}
	limits := &place.Stream.ConsumerLimits
	if c.MaxAckPending == 0 && limits.MaxAckPending > 0 && !c.Direct { // a mirror or source acknowledges nothing
		replace(correct, &c.MaxAckPending, limits.MaxAckPending,
			"max_ack_pending must be set if it's configured in stream limits")
	}
	if c.InactiveThreshold == 0 && limits.InactiveThreshold > 0 {
		replace(correct, &c.InactiveThreshold, limits.InactiveThreshold,
			"inactive_threshold must be set if it's configured in stream limits")
	}
	if c.MaxAckPending == 0 && c.AckPolicy != AckNone {
		c.MaxAckPending = defaultMaxAckPending
		if place.MaxAckPending > 0 {
			c.MaxAckPending = min(c.MaxAckPending, place.MaxAckPending)
		}
	}
}

// correction tracks the correcting of a configuration. In pedantic mode it records the first value that needs one.
type correction struct {
	pedantic bool
	refused  error
}

// replace corrects a field. In pedantic mode it records an error with the text instead.
func replace[T any](c *correction, field *T, value T, text string) {
	switch {
	case !c.pedantic:
		*field = value
	case c.refused == nil:
		c.refused = ErrPedantic.With(text)
	}
}

func atLeast[T cmp.Ordered](c *correction, field *T, least T, text string) {
	if *field < least {
		replace(c, field, least, text)
	}
}

// inUTC converts a time to UTC, and keeps the zero time.
func inUTC(t time.Time) time.Time {
	if t.IsZero() {
		return time.Time{}
	}
	return t.UTC()
}
