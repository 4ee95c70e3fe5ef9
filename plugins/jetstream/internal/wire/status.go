package wire

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
)

// Status lines of the header-only messages that consumers send. Clients match on the exact text.
const (
	StatusHeartbeat        = "100 Idle Heartbeat"
	StatusFlowControl      = "100 FlowControl Request"
	StatusBadRequest       = "400 Bad Request - " // followed by the reason
	StatusNoMessages       = "404 No Messages"
	StatusTimeout          = "408 Request Timeout"
	StatusRequestsPending  = "408 Requests Pending"
	StatusPushBased        = "409 Consumer is push based"
	StatusForwarding       = StatusPushBased + ": the server forwards its messages"
	StatusConsumerDeleted  = "409 Consumer Deleted"
	StatusServerShutdown   = "409 Server Shutdown"
	StatusLeaderChanged    = "409 Leadership Change"
	StatusBatchCompleted   = "409 Batch Completed"
	StatusExceedsMaxBytes  = "409 Message Size Exceeds MaxBytes"
	StatusExceedsWaiting   = "409 Exceeded MaxWaiting"
	StatusRequiredAPILevel = "412 Required Api Level"
	StatusWrongPin         = "423 Nats-Wrong-Pin-Id"
	StatusPinMismatch      = "423 Nats-Pin-Id mismatch"
)

// statusCapacity is enough bytes for the usual status block, so that writing it allocates once.
const statusCapacity = 128

// NewStatus starts the header block of a status message that has fields.
func NewStatus(status string) header.Writer {
	return header.NewStatus(make([]byte, 0, statusCapacity), status)
}

// Status returns a message that consists of a status line.
func Status(to []byte, status string) broker.Outgoing {
	w := NewStatus(status)
	return broker.Outgoing{Subject: to, Header: w.End()}
}
