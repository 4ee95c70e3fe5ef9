package transforms

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// recentRetries is the least number of retried messages that are remembered.
	recentRetries = 1 << 16
	// retryMemory is above the longest pause between two attempts of a server.
	retryMemory = 5 * time.Minute
)

// retries recognizes the messages that a server sends again until they are stored. The zero value is ready, and it is
// safe for concurrent use.
type retries struct {
	mu                sync.Mutex // guards both generations
	current, previous map[attemptKey]attempt
}

type attemptKey [16]byte

type attempt struct {
	at      int64 // Unix seconds
	verdict transform.Verdict
}

// repeats records the verdict of a transform, and reports whether the last attempt had the same one. id is what all
// attempts have in common, or empty unless a server makes them.
func (r *retries) repeats(account, name string, id []byte, m *transform.Message, verdict transform.Verdict) bool {
	if len(id) == 0 {
		return false
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %x", account, name, id, m.Subject, sha256.Sum256(m.Payload)))
	key, now := attemptKey(sum[:]), time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	last, found := r.current[key]
	if !found {
		last = r.previous[key]
	}
	if r.current == nil || len(r.current) == recentRetries {
		r.previous = r.current
		r.current = make(map[attemptKey]attempt)
	}
	r.current[key] = attempt{now.Unix(), verdict}
	return last.verdict == verdict && now.Sub(time.Unix(last.at, 0)) < retryMemory
}

// attemptsID returns the ID under which a retry repeats no publications, or nil. A consumer's redelivery is no such
// retry, unless the transform has rejected the message.
func attemptsID(p *pipeline.Publications) []byte {
	var id []byte
	switch m := &p.About; {
	case p.Attempts != nil:
		id = []byte(p.Attempts.String())
	case p.Verdict == transform.Rejected:
		id = retryID(m)
	case p.Hook == transform.OnIngest && isServersReply(m.Reply): // a client can choose such an ID too
		id = retryID(m)
	case p.Hook != transform.OnPublish && header.HasPrefix(m.Reply, "$JS.ACK."):
		delivery := deliveryID(m.Reply)
		if _, reader, _ := bytes.Cut(delivery, []byte(" ")); isCopier(reader) {
			id = delivery
		}
	}
	if len(id) == 0 {
		return nil
	}
	return append(id, byte(p.Hook)) // a message may pass the transform on several hooks
}

// retryID returns what all attempts to send a message have in common, or nil unless a server makes them. The sender may
// be another server, so only the message itself can show that.
func retryID(m *transform.Message) []byte {
	if header.HasPrefix(m.Reply, "$JS.ACK.") {
		return deliveryID(m.Reply)
	}
	if id := header.Get(m.Header, "Nats-Msg-Id"); header.HasPrefix(id, "fwd.", "dead.", "scheduled.") {
		return bytes.Clone(id)
	}
	return nil
}

// isServersReply reports whether no client can have chosen a reply subject at which a stream's response is awaited.
func isServersReply(reply []byte) bool {
	return reserved.StreamInbox.Covers(reply) && reserved.NoReply.Covers(reply)
}

// isCopier reports whether a consumer's name is that of a source or a mirror.
func isCopier(reader []byte) bool { return header.HasPrefix(reader, "JS_SRC_", "JS_MIRROR_") }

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
	if isCopier(reader) {
		reader, _, _ = bytes.Cut(reader, []byte("-")) // the rest differs in each attempt
	}
	return fmt.Appendf(nil, "%s %s %s %s", stream, reader, sequence, time)
}
