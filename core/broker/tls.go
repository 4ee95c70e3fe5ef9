package broker

import (
	"crypto/tls"
	"time"

	"github.com/trellismq/trellis/core/session"
)

// DefaultTLSTimeout is the default limit for a TLS handshake.
const DefaultTLSTimeout = 2 * time.Second

// TLS configures TLS on the client listener. Do not change it after use; a reload passes a new one, which applies to
// later connections.
type TLS struct {
	// Config holds the certificates, client CAs, pinned keys, stapling and cipher suites.
	Config *tls.Config
	// AllowPlain also serves clients that do not start a handshake.
	AllowPlain bool
	// First expects the handshake before INFO.
	First bool
	// Fallback is how long First waits for a handshake before it sends INFO in plain text. Zero never does.
	Fallback time.Duration
	// Timeout limits the handshake; default 2 s.
	Timeout time.Duration
	// MapUser takes the user from the client's certificate (verify_and_map).
	MapUser bool
	// RateLimit is the number of handshakes that may start per second; 0 for no limit.
	RateLimit int
}

// withDefaults returns a copy of t with defaults set, or nil for nil.
func (t *TLS) withDefaults() *TLS {
	if t == nil {
		return nil
	}
	c := *t
	setDefault(&c.Timeout, DefaultTLSTimeout)
	return &c
}

// CloseUncertified closes the TLS connections that certified rejects, as if their handshakes had failed, and returns
// their number. It serves a reload that trusts fewer certificates.
func (b *Broker) CloseUncertified(certified func(*tls.ConnectionState) bool) int {
	closed := 0
	for _, c := range b.sessions.Conns() {
		if state := c.TLSState(); state != nil && !certified(state) {
			c.Close(session.TLSHandshake)
			closed++
		}
	}
	return closed
}
