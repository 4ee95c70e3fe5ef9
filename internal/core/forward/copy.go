package forward

import "github.com/trellismq/trellis/internal/base/header"

// The message IDs of forwarded messages and of dead letters begin with these.
const (
	IDPrefix           = "fwd."
	DeadLetterIDPrefix = "dead."
)

// Dropped is the reason with which a copy is rejected if a transform drops it. Without a response, its consumer would
// take the drop for an outage.
const Dropped = "the message was dropped"

// IsCopy reports whether a header block is that of a forwarded message or of a dead letter.
func IsCopy(block []byte) bool {
	return header.HasPrefix(header.Get(block, "Nats-Msg-Id"), IDPrefix, DeadLetterIDPrefix)
}
