package api

import (
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
)

// ConsumerInfo is the configuration and state of a consumer.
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

	PushBound      bool                 `json:"push_bound,omitempty"` // the deliver subject has a subscriber
	Paused         bool                 `json:"paused,omitempty"`
	PauseRemaining time.Duration        `json:"pause_remaining,omitempty"`
	Time           time.Time            `json:"ts"`
	PriorityGroups []PriorityGroupState `json:"priority_groups,omitempty"`

	// Selection is nil unless the consumer has a filter, a transform or order per key. Clients find it in the metadata.
	Selection *SelectionInfo `json:"-"`
}

// ReportPrefix starts the metadata keys with which a response describes a consumer's state. They are never stored.
const ReportPrefix = metakey.ReportPrefix

// DeadLetterKey is the metadata key that names a consumer's dead-letter subject.
const DeadLetterKey = metakey.DeadLetter

// ForwardKey is the metadata key that makes the server forward a consumer's messages. Its value is their subject.
const ForwardKey = metakey.Forward

// ReadBySubjectKey is the metadata key with which a stream lets the HTTP API show its messages to those who may
// subscribe to them. Its value is "true" or "false".
const ReadBySubjectKey = metakey.ReadBySubject

// SelectionInfo is the state of a consumer's filter, transform and order per key.
type SelectionInfo struct {
	PassedOver     uint64 // messages that the filter or the transform has left out
	FilterFailures uint64 // those of them on which the filter has failed
	HeldBack       int    // messages that wait for an earlier one with the same key
	BlockedKeys    int    // keys with an unacknowledged message and others behind it

	// The oldest message that blocks a key, if there is one. The key is empty if transforms may mask it.
	OldestKey  string
	OldestSeq  uint64
	OldestTime time.Time // when it was stored

	Stalled string // why nothing can be delivered; empty normally
	Slowed  string // how the account's budget of memory slows the consumer; empty normally
}

// SequencePair is a position as a consumer sequence and a stream sequence.
type SequencePair struct {
	Consumer   uint64    `json:"consumer_seq"`
	Stream     uint64    `json:"stream_seq"`
	LastActive time.Time `json:"last_active,omitzero"`
}

// PriorityGroupState names the pinned client of a priority group.
type PriorityGroupState struct {
	Group          string    `json:"group"`
	PinnedClientID string    `json:"pinned_client_id,omitempty"`
	Pinned         time.Time `json:"pinned_ts"`
}
