package forward

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// The message IDs of forwarded messages and of dead letters begin with these.
const (
	IDPrefix           = "fwd."
	DeadLetterIDPrefix = "dead."
)

// DroppedBy returns the rejection of a copy that a transform drops. Without a response, its consumer would take the
// drop for an outage.
func DroppedBy(transform string) rejection.Rejection {
	return rejection.Refused.Because("the message was dropped").At(transform)
}

// IsCopy reports whether a header block is that of a forwarded message or of a dead letter.
func IsCopy(block []byte) bool { return IsCopyID(header.Get(block, "Nats-Msg-Id")) }

// IsCopyID is IsCopy for a message ID.
func IsCopyID(id []byte) bool { return header.HasPrefix(id, IDPrefix, DeadLetterIDPrefix) }
