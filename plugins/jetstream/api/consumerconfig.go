package api

import "time"

// ConsumerConfig is the configuration of a consumer. [ConsumerConfig.Complete] fills in its defaults, and
// [ConsumerConfig.Check] validates it.
type ConsumerConfig struct {
	Durable     string `json:"durable_name,omitempty"`
	Name        string `json:"name,omitempty"`
	Description string `json:"description,omitempty"`

	DeliverPolicy DeliverPolicy `json:"deliver_policy"`
	StartSequence uint64        `json:"opt_start_seq,omitempty"`
	StartTime     *time.Time    `json:"opt_start_time,omitempty"` // may be the zero time: from the beginning

	AckPolicy      AckPolicy       `json:"ack_policy"`
	AckWait        time.Duration   `json:"ack_wait,omitempty"`
	MaxDeliver     int             `json:"max_deliver,omitempty"` // -1: no limit
	Backoff        []time.Duration `json:"backoff,omitempty"`
	FilterSubject  string          `json:"filter_subject,omitempty"`
	FilterSubjects []string        `json:"filter_subjects,omitempty"`
	ReplayPolicy   ReplayPolicy    `json:"replay_policy"`
	RateLimit      uint64          `json:"rate_limit_bps,omitempty"` // bits per second
	SampleFreq     string          `json:"sample_freq,omitempty"`    // percent of acks that are reported
	MaxAckPending  int             `json:"max_ack_pending,omitempty"`
	FlowControl    bool            `json:"flow_control,omitempty"`
	HeadersOnly    bool            `json:"headers_only,omitempty"`

	// For pull consumers: the limits on waiting requests and on each request.
	MaxWaiting        int           `json:"max_waiting,omitempty"`
	MaxRequestBatch   int           `json:"max_batch,omitempty"`
	MaxRequestExpires time.Duration `json:"max_expires,omitempty"`
	MaxRequestBytes   int           `json:"max_bytes,omitempty"`

	// For push consumers, which are those with a deliver subject.
	DeliverSubject string        `json:"deliver_subject,omitempty"`
	DeliverGroup   string        `json:"deliver_group,omitempty"`
	IdleHeartbeat  time.Duration `json:"idle_heartbeat,omitempty"`

	InactiveThreshold time.Duration `json:"inactive_threshold,omitempty"`
	Replicas          int           `json:"num_replicas"`
	MemoryStorage     bool          `json:"mem_storage,omitempty"`
	// Direct and Sourcing mark the consumers of mirrors and sources.
	Direct   bool              `json:"direct,omitempty"`
	Sourcing bool              `json:"sourcing,omitempty"`
	Metadata map[string]string `json:"metadata,omitempty"`

	PauseUntil time.Time `json:"pause_until,omitzero"`

	PriorityGroups []string       `json:"priority_groups,omitempty"`
	PriorityPolicy PriorityPolicy `json:"priority_policy,omitempty"`
	// PriorityTimeout is how long an idle client stays pinned.
	PriorityTimeout time.Duration `json:"priority_timeout,omitempty"`
}

// Push reports whether this is a push consumer.
func (c *ConsumerConfig) Push() bool { return c.DeliverSubject != "" }

// Start returns the start time, or the zero time if there is none.
func (c *ConsumerConfig) Start() time.Time {
	if c.StartTime == nil {
		return time.Time{}
	}
	return *c.StartTime
}

// Filters returns the filter subjects, or none for an unfiltered consumer.
func (c *ConsumerConfig) Filters() []string {
	if c.FilterSubject != "" {
		return []string{c.FilterSubject}
	}
	return c.FilterSubjects
}
