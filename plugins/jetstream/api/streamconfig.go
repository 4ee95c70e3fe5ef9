package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"time"
)

// StreamConfig is the configuration of a stream. That of an existing stream has its defaults filled in; see
// [StreamConfig.Complete].
type StreamConfig struct {
	Name        string    `json:"name"`
	Description string    `json:"description,omitempty"`
	Subjects    []string  `json:"subjects,omitempty"`
	Retention   Retention `json:"retention"`

	// Limits; -1 is none.
	MaxConsumers  int           `json:"max_consumers"`
	MaxMsgs       int64         `json:"max_msgs"`
	MaxBytes      int64         `json:"max_bytes"`
	MaxAge        time.Duration `json:"max_age"` // 0: none
	MaxPerSubject int64         `json:"max_msgs_per_subject"`
	MaxMsgSize    int32         `json:"max_msg_size"` // bytes of header and body

	Discard   Discard       `json:"discard"`
	Storage   Storage       `json:"storage"`
	Replicas  int           `json:"num_replicas"`
	NoAck     bool          `json:"no_ack,omitempty"`
	Window    time.Duration `json:"duplicate_window,omitempty"` // in which a message id is remembered; 0: never
	Placement *Placement    `json:"placement,omitempty"`

	Mirror           *StreamSource     `json:"mirror,omitempty"`
	Sources          []*StreamSource   `json:"sources,omitempty"`
	Compression      Compression       `json:"compression"`
	FirstSeq         uint64            `json:"first_seq,omitempty"`
	SubjectTransform *SubjectTransform `json:"subject_transform,omitempty"`
	Republish        *Republish        `json:"republish,omitempty"`

	AllowDirect          bool `json:"allow_direct"`
	MirrorDirect         bool `json:"mirror_direct"`
	DiscardNewPerSubject bool `json:"discard_new_per_subject,omitempty"`

	Sealed      bool `json:"sealed"`
	DenyDelete  bool `json:"deny_delete"`
	DenyPurge   bool `json:"deny_purge"`
	AllowRollup bool `json:"allow_rollup_hdrs"`

	ConsumerLimits ConsumerLimits `json:"consumer_limits"`

	AllowMsgTTL bool `json:"allow_msg_ttl"`
	// MarkerTTL is the lifetime of the marker that is left when a subject's last message expires; 0 leaves none.
	MarkerTTL      time.Duration     `json:"subject_delete_marker_ttl,omitempty"`
	AllowCounter   bool              `json:"allow_msg_counter,omitempty"`
	AllowAtomic    bool              `json:"allow_atomic,omitempty"`
	AllowBatched   bool              `json:"allow_batched,omitempty"`
	AllowSchedules bool              `json:"allow_msg_schedules,omitempty"`
	PersistMode    PersistMode       `json:"persist_mode,omitempty"`
	Metadata       map[string]string `json:"metadata,omitempty"`
}

// StreamRequest asks for a stream to be created or updated.
type StreamRequest struct {
	StreamConfig
	// Pedantic refuses what would otherwise be corrected silently.
	Pedantic bool `json:"pedantic,omitempty"`
}

// ConsumerLimits are the limits for a stream's consumers; 0 is no limit.
type ConsumerLimits struct {
	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	MaxAckPending     int           `json:"max_ack_pending,omitempty"`
}

// Placement selects the servers of a cluster for a stream.
type Placement struct {
	Cluster   string   `json:"cluster,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	Preferred string   `json:"preferred,omitempty"`
}

// SubjectTransform renames the subjects that its source matches. An empty source matches all, an empty
// destination changes nothing.
type SubjectTransform struct {
	Source      string `json:"src"`
	Destination string `json:"dest"`
}

// Republish publishes stored messages again under another subject.
type Republish struct {
	Source      string `json:"src,omitempty"`
	Destination string `json:"dest"`
	HeadersOnly bool   `json:"headers_only,omitempty"`
}

// StreamSource is a stream that is copied from.
type StreamSource struct {
	Name          string             `json:"name"`
	StartSeq      uint64             `json:"opt_start_seq,omitempty"`
	StartTime     *time.Time         `json:"opt_start_time,omitempty"`
	FilterSubject string             `json:"filter_subject,omitempty"`
	Transforms    []SubjectTransform `json:"subject_transforms,omitempty"`
	External      *External          `json:"external,omitempty"`
	Consumer      *SourceConsumer    `json:"consumer,omitempty"`
}

// External holds the prefixes that reach a stream in another account or domain.
type External struct {
	APIPrefix     string `json:"api"`
	DeliverPrefix string `json:"deliver"`
}

// SourceConsumer names an existing consumer to copy through.
type SourceConsumer struct {
	Name           string `json:"name,omitempty"`
	DeliverSubject string `json:"deliver_subject,omitempty"`
}

// Same reports whether two completed configurations are equal, apart from the server's metadata.
func (c *StreamConfig) Same(other *StreamConfig) bool {
	return bytes.Equal(c.identity(), other.identity())
}

// identity returns the configuration as JSON, without the server's metadata.
func (c *StreamConfig) identity() []byte {
	own := *c
	own.Metadata = maps.Clone(c.Metadata)
	for _, key := range []string{RequiredLevelKey, metadataVersion, metadataLevel} {
		delete(own.Metadata, key)
	}
	text, err := json.Marshal(&own)
	if err != nil {
		panic("api: a stream configuration cannot be encoded: " + err.Error()) // plain values only
	}
	return text
}
