package api

import "time"

// ConsumerPlace is the context in which a consumer's configuration is checked: its stream, and the limits of the
// account and the server.
type ConsumerPlace struct {
	Stream *StreamConfig
	// MaxAckPending is the lower of the limits of account and server, 0 if there is none.
	MaxAckPending int
	// MaxRequestBatch is the server's limit, 0 if there is none.
	MaxRequestBatch int
}

// Defaults of consumers.
const (
	defaultAckWait           = 30 * time.Second
	defaultMaxAckPending     = 1000
	defaultMaxWaiting        = 512
	defaultInactiveThreshold = 5 * time.Second
	defaultPriorityTimeout   = 2 * time.Minute
	flowControlHeartbeat     = time.Second // of ack policy flow_control, always
)
