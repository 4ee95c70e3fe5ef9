package websocket

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/trellismq/trellis/core/session"
)

// DefaultHandshakeTimeout applies if Options.HandshakeTimeout is not set.
const DefaultHandshakeTimeout = 10 * time.Second

// Options are the fixed settings of a [Server].
type Options struct {
	// TLS returns the settings for the next connection. It is nil without TLS.
	TLS func() *session.TLS
	// HandshakeTimeout limits the TLS handshake and the upgrade together.
	HandshakeTimeout time.Duration
	SameOrigin       bool
	AllowedOrigins   []string
	Compress         bool
	Headers          map[string]string // added to the response that accepts an upgrade
	Cookies          Cookies
}

// Validate reports the first problem that would make [NewServer] fail.
func (o *Options) Validate() error {
	if _, err := parseAllowedOrigins(o.AllowedOrigins); err != nil {
		return err
	}
	_, err := formatHeaders(o.Headers)
	return err
}

var reservedHeaders = []string{"host", "content-length", "connection", "upgrade", "nats-no-masking"}

// formatHeaders returns the configured headers as lines of a response.
func formatHeaders(headers map[string]string) (lines []byte, err error) {
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		switch lower := strings.ToLower(name); {
		case slices.Contains(reservedHeaders, lower):
			return nil, fmt.Errorf("websocket: invalid header %q not allowed", name)
		case strings.HasPrefix(lower, "sec-websocket-"):
			return nil, fmt.Errorf("websocket: invalid header %q, \"Sec-WebSocket-\" prefix not allowed", name)
		case name == "" || strings.ContainsAny(name, " :") ||
			strings.ContainsFunc(name+headers[name], unicode.IsControl):
			return nil, fmt.Errorf("websocket: invalid header %q, its name or value has a forbidden character", name)
		}
		lines = fmt.Appendf(lines, "%s: %s\r\n", name, headers[name])
	}
	return lines, nil
}
