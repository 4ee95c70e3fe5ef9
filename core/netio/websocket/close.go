package websocket

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/session"
)

// maxCloseText is the room for text in a close frame, in bytes.
const maxCloseText = ws.MaxControlFramePayloadSize - 2

// frameError is a violation of the protocol, with the status of the close frame that answers it.
type frameError struct {
	status ws.StatusCode
	text   string
}

func (e *frameError) Error() string { return e.text }

func protocolError(format string, args ...any) *frameError {
	return &frameError{ws.StatusProtocolError, fmt.Sprintf(format, args...)}
}

// closeStatus returns the status of the close frame for a close reason. Leaf nodes use the same texts.
func closeStatus(reason string) ws.StatusCode {
	switch session.Reason(reason) {
	case session.ClientClosed:
		return ws.StatusNormalClosure
	case session.StaleConnection, session.ServerShutdown, session.ReadError, session.WriteError:
		return ws.StatusGoingAway
	case session.ProtocolViolation, session.ParseError, session.BadClientVersion:
		return ws.StatusProtocolError
	case session.AuthTimeout, session.AuthFailure, session.AuthExpired, session.CredentialsRevoked,
		session.MissingAccount, session.SlowPending, session.SlowDeadline, session.TooManyConnections,
		session.TooManyInAccount, session.ControlLineTooLong, session.TooManySubscriptions:
		return ws.StatusPolicyViolation
	case session.PayloadTooLarge:
		return ws.StatusMessageTooBig
	}
	return ws.StatusInternalServerError
}

// closePayload returns the payload of a close frame.
func closePayload(status ws.StatusCode, text string) []byte {
	if len(text) > maxCloseText {
		text = strings.ToValidUTF8(text[:maxCloseText-len("...")], "") + "..."
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(status)), text...)
}

// checkClose validates the payload of a received close frame.
func checkClose(payload []byte) *frameError {
	switch len(payload) {
	case 0:
		return nil
	case 1:
		return protocolError("close frame payload cannot be 1 byte")
	}
	switch code := binary.BigEndian.Uint16(payload); {
	case code < 1000, code >= 1004 && code <= 1006, code >= 1015 && code < 3000, code >= 5000:
		return protocolError("invalid close status code %d", code)
	case !utf8.Valid(payload[2:]):
		return &frameError{ws.StatusInvalidFramePayloadData, "invalid utf8 body in close frame"}
	}
	return nil
}
