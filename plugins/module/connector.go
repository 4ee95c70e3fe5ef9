package module

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"

	"github.com/trellismq/trellis/sdk/auth"
)

// Errors of a [Connector].
var (
	// ErrNotAccepting means that the server is starting, is in lame duck mode, or has shut down.
	ErrNotAccepting = errors.New("the server does not accept connections")
	// ErrTLS means that the server's tls block does not admit the caller: it has no TLS, or no trusted certificate.
	ErrTLS = errors.New("the server needs TLS, or a client certificate that it trusts")
)

// Connector opens connections in memory that speak the NATS client protocol, without TLS. Pass it to nats.go:
//
//	nc, err := nats.Connect("", nats.InProcessServer(h.ForAccount("APP")))
//
// It works from Component.Listen on. A component that connects there must set NeedsTransforms.
type Connector func() (net.Conn, error)

// InProcessConn opens a connection.
func (c Connector) InProcessConn() (net.Conn, error) { return c() }

// Caller is a remote client that a module has accepted on a port of its own.
type Caller struct {
	// Remote is the caller's address, which authenticators, transforms and monitoring see.
	Remote netip.AddrPort
	// TLS is the result of the caller's handshake with the configuration of Host.TLS, or nil.
	TLS *tls.ConnectionState
	// Type is MODULE if empty. It may be STANDARD, for a tool that acts like the user's own NATS client.
	Type auth.ConnectionType
	// IgnoreTLS admits the caller whatever the server's tls block demands. The module must then demand a secret: a
	// user whom a certificate identifies has no password, and would be admitted by name alone.
	IgnoreTLS bool
}
