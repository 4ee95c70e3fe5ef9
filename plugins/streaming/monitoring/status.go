package monitoring

import "time"

// State is the mode and phase of a server, as monitoring reports it.
type State string

// The states.
const (
	Standalone State = "STANDALONE"
	Clustered  State = "CLUSTERED"
	FTStandby  State = "FT_STANDBY"
	FTActive   State = "FT_ACTIVE"
	Failed     State = "FAILED"
	Shutdown   State = "SHUTDOWN"
)

// Status summarizes a server.
type Status struct {
	ClusterID string // empty on a standby
	ServerID  string
	State     State
	Role      string // Leader, Follower, Candidate or Shutdown; empty unless clustered
	NodeID    string // empty unless clustered
	StoreType string // a store type, with the prefix RAFT_ if clustered
	Ready     bool   // it serves clients
	Start     time.Time

	Clients, Subscriptions, Channels int
	Messages, Bytes                  uint64 // stored
	InMessages, InBytes              uint64
	OutMessages, OutBytes            uint64
}

// ClientStatus describes a client, in the JSON form of /streaming/clientsz.
type ClientStatus struct {
	ID             string                          `json:"id"`
	HeartbeatInbox string                          `json:"hb_inbox"`
	Count          int                             `json:"subs_count"`
	Subscriptions  map[string][]SubscriptionStatus `json:"subscriptions,omitempty"` // by channel
}

// ChannelStatus describes a channel, in the JSON form of /streaming/channelsz.
type ChannelStatus struct {
	Name          string               `json:"name"`
	Messages      uint64               `json:"msgs"`
	Bytes         uint64               `json:"bytes"`
	FirstSequence uint64               `json:"first_seq"`
	LastSequence  uint64               `json:"last_seq"`
	Count         int                  `json:"subs_count"`
	Subscriptions []SubscriptionStatus `json:"subscriptions,omitempty"`
}

// SubscriptionStatus describes a subscription, in the JSON form of the monitoring endpoints.
type SubscriptionStatus struct {
	ClientID     string `json:"client_id"`
	Inbox        string `json:"inbox"`
	AckInbox     string `json:"ack_inbox"`
	DurableName  string `json:"durable_name,omitempty"`
	QueueName    string `json:"queue_name,omitempty"`
	IsDurable    bool   `json:"is_durable"`
	IsOffline    bool   `json:"is_offline"`
	MaxInFlight  int    `json:"max_inflight"`
	AckWait      int    `json:"ack_wait"` // seconds
	LastSent     uint64 `json:"last_sent"`
	PendingCount int    `json:"pending_count"`
	IsStalled    bool   `json:"is_stalled"`
}

// Store types, as monitoring reports them.
const (
	StoreMemory = "MEMORY"
	StoreFile   = "FILE"
	StoreSQL    = "SQL"
)
