package peer

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/printable"
)

// kindNames are the words for each kind of connection in log lines.
var kindNames = map[delivery.Kind]struct{ id, title string }{
	delivery.KindRouter:  {"rid", "Route"},
	delivery.KindGateway: {"gid", "Gateway"},
	delivery.KindLeaf:    {"lid", "Leafnode"},
}

// String returns the prefix of the connection's log lines.
func (c *Conn) String() string {
	addr := "pipe"
	if c.Addr().IsValid() {
		addr = c.Addr().String()
	}
	return fmt.Sprintf("%s - %s:%d", addr, kindNames[c.config.Kind].id, c.ID())
}

// Noticef logs a notice about the connection.
func (c *Conn) Noticef(format string, args ...any) {
	c.host.log.Noticef("%s - %s", c, fmt.Sprintf(format, args...))
}

// Errorf logs an error of the connection.
func (c *Conn) Errorf(format string, args ...any) {
	c.host.log.Errorf("%s - %s", c, fmt.Sprintf(format, args...))
}

// Debugf logs a debug line about the connection.
func (c *Conn) Debugf(format string, args ...any) {
	if c.host.log.Debug() {
		c.host.log.Debugf("%s - %s", c, fmt.Sprintf(format, args...))
	}
}

// secrets matches the credentials in CONNECT, even if the line is cut off.
var secrets = regexp.MustCompile(`(?i)("(?:pass|auth_token|sig|nkey|jwt)"\s*:\s*)"(?:[^"\\]|\\.)*(?:"|\\?$)`)

func redact(line []byte) []byte { return secrets.ReplaceAll(line, []byte(`$1"[REDACTED]"`)) }

// Printable returns a peer's text for the log: unchanged, or quoted if it has control characters.
func Printable(text string) string { return printable.Quoted(text) }

// traces reports whether the trace log includes the traffic of an account.
func (c *Conn) traces(account string) bool {
	a := c.host.account(account)
	return a == nil || c.limits.Load().TraceSystem || !c.host.dispatcher.IsSystem(a.Account)
}

func (c *Conn) traceReceived(op *peerproto.Op) {
	if op.Subject == nil || c.traces(c.accountOf(op.Account)) {
		c.trace("<<-", op.Line, op.Payload)
	}
}

func (c *Conn) traceSent(line []byte) {
	if c.host.log.Trace() {
		c.trace("->>", line, nil)
	}
}

func (c *Conn) traceDelivery(account string, line, payload []byte) {
	if c.host.log.Trace() && c.traces(account) {
		c.trace("->>", line, payload)
	}
}

func (c *Conn) trace(arrow string, line, payload []byte) {
	c.host.log.Tracef("%s - %s [%s]", c, arrow, Printable(string(redact(bytes.TrimRight(line, " \r\n")))))
	if len(payload) == 0 {
		return
	}
	text := string(payload)
	if limit := c.limits.Load().MaxTraced; limit > 0 && len(text) > limit {
		text = text[:limit] + "..."
	}
	c.host.log.Tracef("%s - %s MSG_PAYLOAD: [%q]", c, arrow, text)
}

// LogHandshakeError logs a failed TLS handshake. kind names the connection, as in "route".
func (c *Conn) LogHandshakeError(kind string, err error) {
	switch {
	case c.Closed(): // which has caused the error
	case errors.Is(err, netio.ErrNoHello): // a health check
		c.Debugf("TLS %s handshake error: %v", kind, err)
	default:
		c.Errorf("TLS %s handshake error: %v", kind, err)
	}
}
