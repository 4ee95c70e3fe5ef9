package broker

import (
	"crypto/tls"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// DefaultTLSTimeout bounds a TLS handshake unless the options say otherwise.
const DefaultTLSTimeout = 2 * time.Second

// TLS is how the client listener speaks TLS (client protocol, TLS on the client
// port). Immutable: a reload brings another one, which holds for connections
// that come later.
type TLS struct {
	// Config is complete: certificates, client CAs, pinned keys, stapling, suites.
	Config *tls.Config
	// AllowPlain serves clients that do not begin a handshake without TLS.
	AllowPlain bool
	// First expects the handshake before INFO.
	First bool
	// Fallback is how long First waits for a client to begin the handshake,
	// before the client is sent INFO in clear; 0: it is sent nothing in clear.
	Fallback time.Duration
	// Timeout bounds the handshake, default 2 s.
	Timeout time.Duration
	// MapUser says that the client's certificate names the user (verify_and_map).
	MapUser bool
	// RateLimit is how many handshakes may begin per second; 0: any number.
	RateLimit int
}

// complete is t with its defaults.
func (t *TLS) complete() *TLS {
	if t == nil {
		return nil
	}
	c := *t
	setDefault(&c.Timeout, DefaultTLSTimeout)
	return &c
}

// describe says in INFO what clients have to expect.
func (t *TLS) describe(i *Info) {
	if t == nil {
		return
	}
	i.TLSRequired, i.TLSAvailable = !t.AllowPlain, t.AllowPlain
	i.TLSVerify = t.Config.ClientAuth == tls.RequireAndVerifyClientCert
}

// suspectTLS tells the operator why bytes that are not the client protocol's may
// have come.
func (c *Client) suspectTLS(p []byte) {
	if len(p) > 1 && p[0] == recordHandshake && p[1] == majorVersion && c.broker.limits.Load().tls == nil {
		c.errorf("the client begins a TLS handshake, but TLS is not configured")
	}
}

// ConnectionState is what the TLS handshake established; nil on a connection that
// has none, or not yet. Any goroutine.
func (c *Client) ConnectionState() *tls.ConnectionState {
	conn := c.secured.Load()
	if conn == nil {
		return nil
	}
	state := conn.ConnectionState()
	return &state
}

// shown is what the handshake showed of the client.
func (c *Client) shown() *auth.TLSState {
	state := c.ConnectionState()
	if state == nil {
		return nil
	}
	s := &auth.TLSState{MapUser: c.certified, Version: state.Version, Cipher: state.CipherSuite}
	if len(state.VerifiedChains) > 0 {
		s.PeerCertificates = state.VerifiedChains[0] // behind its own, a client can send any certificate
	}
	return s
}
