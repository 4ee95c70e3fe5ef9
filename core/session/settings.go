package session

import (
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/sdk/auth"
)

// Settings are the options that apply to client connections of every protocol. A reload replaces them as a whole.
type Settings struct {
	MaxConnections        int // negative admits no client
	MaxSubscriptions      int // per connection; 0 for no limit
	MaxSubscriptionTokens int // per subject; 0 for no limit
	MaxPayload            int // bytes of header and body; negative for no limit

	Output      outbox.Limits // of connections that open later
	RetryWrites bool          // a missed write deadline does not close the connection
	mqttOutput  outbox.Limits // the manager derives it from Output

	AuthTimeout    time.Duration
	NoAuthUser     string // logs in the clients that send no credentials
	NoAuthIsNKey   bool   // NoAuthUser is a public nkey
	TrustedProxies TrustedProxies

	TraceSystem bool // protocol tracing includes the system account
}

// noLimit is the value of an effective limit that does not apply.
const noLimit = -1

// payloadLimit returns the effective payload limit of an identity in an account.
func (s *Settings) payloadLimit(a account.Limits, id *auth.Identity) int64 {
	return lowestLimit(int64(s.MaxPayload), a.MaxPayload, userLimit(id.Limits.MaxPayload))
}

// subscriptionLimit returns the effective subscription limit of an identity in an account.
func (s *Settings) subscriptionLimit(a account.Limits, id *auth.Identity) int64 {
	server := int64(s.MaxSubscriptions)
	if server == 0 {
		server = noLimit
	}
	return lowestLimit(server, a.MaxSubscriptions, userLimit(id.Limits.MaxSubscriptions))
}

// userLimit converts a limit of an identity, in which 0 means no limit and a negative value allows nothing.
func userLimit(n int64) int64 {
	if n == 0 {
		return noLimit
	}
	return max(n, 0)
}

// lowestLimit returns the lowest value that is not negative, or noLimit.
func lowestLimit(limits ...int64) int64 {
	lowest := int64(noLimit)
	for _, l := range limits {
		if l >= 0 && (lowest < 0 || l < lowest) {
			lowest = l
		}
	}
	return lowest
}
