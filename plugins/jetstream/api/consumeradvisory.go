package api

import "time"

// ConsumerEvent is what advisories about consumers have in common.
type ConsumerEvent struct {
	Advisory
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
}

// ConsumerActionAdvisory reports that a consumer was created or deleted.
type ConsumerActionAdvisory struct {
	ConsumerEvent
	Action string `json:"action"`
}

// ConsumerPauseAdvisory reports that a consumer was paused or resumed.
type ConsumerPauseAdvisory struct {
	ConsumerEvent
	Paused     bool      `json:"paused"`
	PauseUntil time.Time `json:"pause_until"`
}

// ConsumerPinnedAdvisory reports that a priority group was pinned to a client.
type ConsumerPinnedAdvisory struct {
	ConsumerEvent
	Account string `json:"account"`
	Group   string `json:"group"`
	ID      string `json:"pinned_id"`
}

// ConsumerUnpinnedAdvisory reports that a priority group is no longer pinned.
type ConsumerUnpinnedAdvisory struct {
	ConsumerEvent
	Account string `json:"account"`
	Group   string `json:"group"`
	Reason  string `json:"reason"`
}

// ConsumerMaxDeliverAdvisory reports that a message has reached its delivery limit.
type ConsumerMaxDeliverAdvisory struct {
	ConsumerEvent
	StreamSeq  uint64 `json:"stream_seq"`
	Deliveries uint64 `json:"deliveries"`
}

// ConsumerDelivery is one delivery of a message.
type ConsumerDelivery struct {
	ConsumerSeq uint64 `json:"consumer_seq"`
	StreamSeq   uint64 `json:"stream_seq"`
	Deliveries  uint64 `json:"deliveries"` // so far
}

// ConsumerNakAdvisory reports that a client has asked for a redelivery.
type ConsumerNakAdvisory struct {
	ConsumerEvent
	ConsumerDelivery
}

// ConsumerTerminatedAdvisory reports that a message's delivery was terminated without an acknowledgement.
type ConsumerTerminatedAdvisory struct {
	ConsumerEvent
	ConsumerDelivery
	Reason string `json:"reason,omitempty"`
}

// ConsumerAckAdvisory is a sample of the time until an acknowledgement.
type ConsumerAckAdvisory struct {
	ConsumerEvent
	ConsumerDelivery
	Delay time.Duration `json:"ack_time"` // since the delivery
}
