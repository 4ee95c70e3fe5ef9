package wire

import (
	"crypto/sha256"
	"math/rand/v2"
)

// Prefixes of the subjects that JetStream serves or publishes on.
const (
	APIPrefix       = "$JS.API."
	DirectGetPrefix = APIPrefix + "DIRECT.GET."
	PullPrefix      = APIPrefix + "CONSUMER.MSG.NEXT."
	AckPrefix       = "$JS.ACK."
	FlowPrefix      = "$JS.FC."
	AdvisoryPrefix  = "$JS.EVENT.ADVISORY."
	MetricPrefix    = "$JS.EVENT.METRIC."
	// InboxPrefix starts the reply subjects of requests that the server itself sends.
	InboxPrefix = "$JSC.R."
	// ForwardInboxPrefix starts those of forwarded messages. Unlike InboxPrefix, it crosses routes and gateways to
	// nats-server. That responds to no subject below "$JS.".
	ForwardInboxPrefix = "$FWD."
)

// Generated names consist of nameLength characters of the alphabet.
const (
	alphabet   = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	nameLength = 8
)

// RandomName returns eight random letters and digits, for use as a consumer name or subject token.
func RandomName() string {
	name := make([]byte, nameLength)
	for i := range name {
		name[i] = alphabet[rand.IntN(len(alphabet))]
	}
	return string(name)
}

// HashName returns eight letters and digits that depend only on text. Stored headers and consumer names contain the
// result, so the function must not change.
func HashName(text string) string {
	sum := sha256.Sum256([]byte(text))
	name := sum[:nameLength]
	for i, b := range name {
		name[i] = alphabet[int(b)%len(alphabet)]
	}
	return string(name)
}
