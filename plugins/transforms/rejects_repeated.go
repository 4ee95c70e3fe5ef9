package transforms

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// recentRejects is the least number of retried messages whose rejection is remembered.
const recentRejects = 1 << 14

// repeatedRejects recognizes the messages that a server sends again until they pass. The sender may be another server,
// so only the message itself can show that. The zero value is ready, and it is safe for concurrent use.
type repeatedRejects struct {
	mu                sync.Mutex // guards both generations
	current, previous map[[sha256.Size]byte]bool
}

// seen records a rejection by a transform, and reports whether it is that of a retry.
func (r *repeatedRejects) seen(account, name string, m *transform.Message) bool {
	id := retryID(m)
	if id == nil {
		return false
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %x", account, name, id, m.Subject, sha256.Sum256(m.Payload)))
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := r.current[key] || r.previous[key]
	if r.current == nil || len(r.current) == recentRejects {
		r.previous = r.current
		r.current = make(map[[sha256.Size]byte]bool)
	}
	r.current[key] = true
	return seen
}

// retryID returns what all attempts to send a message have in common, or nil unless a server makes them.
func retryID(m *transform.Message) []byte {
	if header.HasPrefix(m.Reply, "$JS.ACK.") {
		return sourceDeliveryID(m.Reply)
	}
	if id := header.Get(m.Header, "Nats-Msg-Id"); header.HasPrefix(id, "fwd.", "dead.", "scheduled.") {
		return id
	}
	return nil
}

// sourceDeliveryID returns the reader, sequence and time in the reply subject of a delivery to a source or mirror.
func sourceDeliveryID(reply []byte) []byte {
	const sequenceAt, timeAt = 2, 4 // tokens after the consumer's name
	tokens := bytes.Split(reply, []byte("."))
	i := slices.IndexFunc(tokens, func(token []byte) bool { return header.HasPrefix(token, "JS_SRC_", "JS_MIRROR_") })
	if i < 0 || i+timeAt >= len(tokens) {
		return nil
	}
	reader, _, _ := bytes.Cut(tokens[i], []byte("-")) // the rest differs in each attempt
	return fmt.Appendf(nil, "%s %s %s", reader, tokens[i+sequenceAt], tokens[i+timeAt])
}
