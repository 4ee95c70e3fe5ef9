package codec

import (
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/printable"
)

// Error is a failure that the server reports to a client.
type Error struct {
	Code Code
	// Text describes it in English. It is UTF-8 without control characters.
	Text string
}

// Code classifies an [Error]. It is one word, in lower case.
type Code string

// The codes. The connection closes after those of the first group.
const (
	Protocol        Code = "protocol"         // Decode has failed, or the client has logged in twice
	Authentication  Code = "authentication"   // credentials are missing, wrong or revoked
	AuthTimeout     Code = "auth_timeout"     // no login has arrived in time
	AuthExpired     Code = "auth_expired"     // the user or the account has expired
	AuthUnavailable Code = "auth_unavailable" // an authenticator could not decide
	ConnectionLimit Code = "connection_limit"
	PayloadLimit    Code = "payload_limit"

	SubscriptionLimit Code = "subscription_limit"
	InvalidSubject    Code = "invalid_subject" // also one longer than max_control_line, or an invalid header
	PublishDenied     Code = "publish_denied"
	SubscribeDenied   Code = "subscribe_denied"
	Rejected          Code = "rejected" // by a transform
)

var codes = map[session.Code]Code{
	session.CodeProtocol:          Protocol,
	session.CodeAuthentication:    Authentication,
	session.CodeAuthTimeout:       AuthTimeout,
	session.CodeAuthExpired:       AuthExpired,
	session.CodeAuthUnavailable:   AuthUnavailable,
	session.CodeConnectionLimit:   ConnectionLimit,
	session.CodePayloadLimit:      PayloadLimit,
	session.CodeSubscriptionLimit: SubscriptionLimit,
	session.CodeInvalidSubject:    InvalidSubject,
	session.CodePublishDenied:     PublishDenied,
	session.CodeSubscribeDenied:   SubscribeDenied,
	session.CodeRejected:          Rejected,
}

func publicError(err *session.Error) Error {
	return Error{Code: codes[err.Code], Text: printable.Line(err.Text)}
}
