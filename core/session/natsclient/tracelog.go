package natsclient

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/protocol"
)

// secrets matches the values in CONNECT that are never logged, including one without its closing quote.
var secrets = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)("(?:pass|auth_token|sig|nkey|jwt|proxy_sig)"\s*:\s*)"(?:[^"\\]|\\.)*(?:"|\\?$)`)
})

// traced reports whether the connection's protocol is logged.
func (c *codec) traced() bool { return c.conn.Target().Logged() }

// traceOperation logs a received operation other than a publish.
func (c *codec) traceOperation(op *protocol.Op) {
	switch {
	case op.Kind == protocol.Connect:
		c.conn.Tracef("<<- [CONNECT %s]", secrets().ReplaceAll(op.Arg, []byte(`$1"[REDACTED]"`)))
	case op.Kind == protocol.Sub:
		c.conn.Tracef("<<- [SUB %s]", joinFields(op.Subject, op.Queue, op.SID))
	case op.Kind == protocol.Unsub && op.Max > 0:
		c.conn.Tracef("<<- [UNSUB %s %d]", op.SID, op.Max)
	case op.Kind == protocol.Unsub:
		c.conn.Tracef("<<- [UNSUB %s]", op.SID)
	case op.Kind == protocol.Ping:
		c.conn.Tracef("<<- [PING]")
	case op.Kind == protocol.Pong:
		c.conn.Tracef("<<- [PONG]")
	}
}

// traceSent logs a sent line other than INFO.
func (c *codec) traceSent(line string) {
	if c.traced() && !strings.HasPrefix(line, "INFO ") {
		line = strings.TrimPrefix(strings.TrimSuffix(line, protocol.CRLF), "+")
		c.conn.Tracef("->> [%s]", strings.ReplaceAll(line, "'", ""))
	}
}

func (c *codec) tracePublish(m *delivery.Message) {
	if m.HeaderSize > 0 {
		c.conn.Tracef("<<- [HPUB %s %d %d]", joinFields(m.Subject, m.Reply), m.HeaderSize, len(m.Payload))
	} else {
		c.conn.Tracef("<<- [PUB %s %d]", joinFields(m.Subject, m.Reply), len(m.Payload))
	}
	c.tracePayload("<<-", m)
}

// LogDelivery implements [session.Codec].
func (c *codec) LogDelivery(sub *delivery.Subscription, subject []byte, m *delivery.Message) {
	fields := joinFields(subject, sub.Key(), m.Reply)
	if m.HeaderSize > 0 && c.conn.Target().Headers() {
		c.conn.Tracef("->> [HMSG %s %d %d]", fields, m.HeaderSize, len(m.Payload))
	} else {
		c.conn.Tracef("->> [MSG %s %d]", fields, len(m.Payload))
	}
	c.tracePayload("->>", m)
}

// LogUnsubscribe implements [session.Codec].
func (c *codec) LogUnsubscribe(sub *delivery.Subscription) {
	c.conn.Tracef("<-> [DELSUB %s]", sub.Key())
}

func (c *codec) tracePayload(arrow string, m *delivery.Message) {
	settings, payload := c.server.settings.Load(), m.Payload
	if settings.TraceHeaders {
		payload = m.Header()
	}
	if limit := settings.MaxTracedPayload; limit > 0 && len(payload) > limit {
		payload = slices.Concat(payload[:limit], []byte("..."))
	}
	if len(payload) > 0 {
		c.conn.Tracef("%s MSG_PAYLOAD: [%q]", arrow, payload)
	}
}

// joinFields joins the fields that are not empty with spaces.
func joinFields(fields ...[]byte) []byte {
	return bytes.Join(slices.DeleteFunc(fields, func(f []byte) bool { return len(f) == 0 }), []byte(" "))
}
