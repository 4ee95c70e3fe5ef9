package natsclient

import (
	"encoding/json"
	"errors"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/session"
)

// Errors of the NATS protocol itself. Clients match on their texts.
var (
	errUnknownOperation = &session.Error{Code: session.CodeProtocol, Text: "Unknown Protocol Operation"}
	errControlLine      = &session.Error{Code: session.CodeProtocol, Text: "maximum control line exceeded"}
	errClientVersion    = &session.Error{Code: session.CodeProtocol, Text: "invalid client protocol"}
	errNoResponders     = &session.Error{Code: session.CodeProtocol, Text: "no responders requires headers support"}
	errStale            = &session.Error{Code: session.CodeProtocol, Text: "Stale Connection"}
)

// maxUnread is the size in bytes of nats-server's first read. A client whose oversized message is longer gets a TCP
// reset from that server, and client libraries tell that apart from an orderly close.
const maxUnread = 512

// EncodeError implements [session.Codec].
func (c *codec) EncodeError(err *session.Error) string {
	line := string(protocol.AppendErr(nil, err.Text))
	c.traceSent(line)
	return line
}

// failParse closes the connection after a parser error at the start of unread.
func (c *codec) failParse(err error, op *protocol.Op, unread []byte) {
	c.explainTLS(unread)
	var oversized *protocol.PayloadError
	switch {
	case errors.As(err, &oversized):
		c.conn.Publisher().TraceOversized(op.Subject, op.Payload, oversized.Size)
		c.conn.Errorf("%v", err)
		c.conn.Link().Reset = len(unread) > maxUnread
		c.conn.Fail(session.ErrMaxPayload, session.PayloadTooLarge)
	case errors.Is(err, protocol.ErrControlLine):
		c.conn.Errorf("%v", err)
		c.conn.Fail(errControlLine, session.ControlLineTooLong)
	case errors.Is(err, protocol.ErrUnknownOperation):
		c.conn.Errorf("Client parser ERROR: %v", err)
		c.conn.Fail(errUnknownOperation, session.ProtocolViolation)
	default:
		c.closeSilently("%v", err)
	}
}

// closeSilently logs a protocol violation and closes the connection without -ERR.
func (c *codec) closeSilently(format string, args ...any) {
	c.conn.Errorf(format, args...)
	c.conn.Flush()
	c.conn.Close(session.ProtocolViolation)
}

// ignoreInfo accepts an INFO from the client if it is a JSON object.
func (c *codec) ignoreInfo(document []byte) netio.Status {
	if err := json.Unmarshal(document, new(map[string]any)); err != nil {
		c.closeSilently("invalid INFO: %v", err)
		return netio.Closed
	}
	return netio.More
}

// explainTLS logs the likely cause if unexpected bytes are a TLS handshake.
func (c *codec) explainTLS(p []byte) {
	if len(p) > 1 && netio.StartsTLS(p) && c.server.settings.Load().TLS == nil {
		c.conn.Errorf("the client begins a TLS handshake, but TLS is not configured")
	}
}
