package api

import "time"

// ConsumerInfo is what is told about a consumer.
type ConsumerInfo struct {
	Stream         string          `json:"stream_name"`
	Name           string          `json:"name"`
	Created        time.Time       `json:"created"`
	Config         *ConsumerConfig `json:"config,omitempty"`
	Delivered      SequencePair    `json:"delivered"` // last delivered
	AckFloor       SequencePair    `json:"ack_floor"` // everything up to here is settled
	NumAckPending  int             `json:"num_ack_pending"`
	NumRedelivered int             `json:"num_redelivered"`
	NumWaiting     int             `json:"num_waiting"`       // pull requests
	NumPending     uint64          `json:"num_pending"`       // messages never delivered
	Cluster        *ClusterInfo    `json:"cluster,omitempty"` // nil on a single server

	PushBound      bool                 `json:"push_bound,omitempty"` // somebody listens at the deliver subject
	Paused         bool                 `json:"paused,omitempty"`
	PauseRemaining time.Duration        `json:"pause_remaining,omitempty"`
	Time           time.Time            `json:"ts"`
	PriorityGroups []PriorityGroupState `json:"priority_groups,omitempty"`
}

// SequencePair is a place in the order of a consumer and in that of its stream.
type SequencePair struct {
	Consumer   uint64    `json:"consumer_seq"`
	Stream     uint64    `json:"stream_seq"`
	LastActive time.Time `json:"last_active,omitzero"`
}

// PriorityGroupState tells who is pinned in a priority group.
type PriorityGroupState struct {
	Group          string    `json:"group"`
	PinnedClientID string    `json:"pinned_client_id,omitempty"`
	Pinned         time.Time `json:"pinned_ts"`
}
