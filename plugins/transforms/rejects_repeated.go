package transforms

import (
	"bytes"
	"crypto/sha256"
	"fmt"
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
		return deliveryID(m.Reply)
	}
	if id := header.Get(m.Header, "Nats-Msg-Id"); header.HasPrefix(id, "fwd.", "dead.", "scheduled.") {
		return id
	}
	return nil
}

// deliveryID returns the stream, reader, sequence and time in the reply subject of a consumer's delivery.
func deliveryID(reply []byte) []byte {
	const shortTokens, longTokens = 9, 11
	tokens := bytes.Split(reply, []byte("."))
	switch {
	case len(tokens) == shortTokens:
		tokens = tokens[2:]
	case len(tokens) >= longTokens:
		tokens = tokens[4:] // after the domain and the account
	default:
		return nil
	}
	stream, reader := tokens[0], tokens[1]
	sequence, time := tokens[3], tokens[5]
	if header.HasPrefix(reader, "JS_SRC_", "JS_MIRROR_") {
		reader, _, _ = bytes.Cut(reader, []byte("-")) // the rest differs in each attempt
	}
	return fmt.Appendf(nil, "%s %s %s %s", stream, reader, sequence, time)
}
