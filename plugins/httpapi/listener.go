package httpapi

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
)

const (
	// maxStreams is how many requests one HTTP/2 connection may have in progress.
	maxStreams = 250
	// A stream's window is how much of a body HTTP/2 buffers before its handler reads it, and so bounds what arrives in
	// one round trip. It is this fraction of the memory for bodies, within the limits.
	windowsPerBudget     = 512
	minWindow, maxWindow = 64 << 10, 1 << 20
)

// http2Config bounds the buffers of HTTP/2. The connection's window has room for all streams, so that bodies which wait
// for memory cannot stall the others.
func http2Config(o *config.Options) *http.HTTP2Config {
	window := int(min(max(bodyMemory(o)/windowsPerBudget, minWindow), maxWindow))
	return &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, MaxReadFrameSize: 16 << 10, WriteByteTimeout: o.Limits.WriteDeadline,
		MaxReceiveBufferPerStream: window, MaxReceiveBufferPerConnection: maxStreams * window,
	}
}

// secureListener gives each connection the server's current TLS configuration, if it has one. Only one goroutine may
// call Accept.
type secureListener struct {
	net.Listener
	config func() *tls.Config

	// derived is the copy of source that offers HTTP/2. Connections share it, and with it the keys of session tickets.
	source, derived *tls.Config
}

func (l *secureListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	current := l.config()
	if current == nil {
		return conn, nil
	}
	if current != l.source {
		l.source = current
		l.derived = current.Clone()
		l.derived.NextProtos = protocolsFor(current)
	}
	return tls.Server(conn, l.derived), nil
}

// protocolsFor offers HTTP/2, unless that forbids all the configured cipher suites.
func protocolsFor(secure *tls.Config) []string {
	suitsHTTP2 := func(suite uint16) bool {
		name := tls.CipherSuiteName(suite)
		isAEAD := strings.Contains(name, "_GCM_") || strings.Contains(name, "_POLY1305")
		return isAEAD && !strings.HasPrefix(name, "TLS_RSA_")
	}
	protocols := []string{"h2", "http/1.1", "http/1.0"}
	if len(secure.CipherSuites) > 0 && !slices.ContainsFunc(secure.CipherSuites, suitsHTTP2) {
		return protocols[1:]
	}
	return protocols
}
