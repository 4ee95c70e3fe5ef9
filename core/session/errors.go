package session

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/internal/base/printable"
)

// Error is a failure that is reported to the client.
type Error struct {
	Code Code
	// Text is the description that NATS clients expect, byte for byte. It has no control characters.
	Text string
	// Detail is the explanation of an authenticator or transform, or "". It has no control characters either.
	Detail string
}

func (e *Error) Error() string { return e.Text }

// Code classifies an [Error], so that a codec can map it to a status of its protocol.
type Code uint8

// The codes.
const (
	CodeProtocol          Code = iota + 1 // the codec found a protocol violation
	CodeAuthentication                    // credentials are missing, wrong or revoked
	CodeAuthTimeout                       // no credentials arrived in time
	CodeAuthExpired                       // the user or the account has expired
	CodeConnectionLimit                   // of the server, the account, or the TLS rate
	CodeSubscriptionLimit                 // of the server, the account or the user
	CodePayloadLimit                      // likewise
	CodeInvalidSubject                    // or an invalid header
	CodePublishDenied                     // by permissions
	CodeSubscribeDenied                   // by permissions or the token limit
	CodeRejected                          // by a transform
	CodeAuthUnavailable                   // an authenticator could not decide
)

// Errors with a fixed text.
var (
	ErrAuthorization         = &Error{Code: CodeAuthentication, Text: "Authorization Violation"}
	ErrRegistration          = &Error{Code: CodeAuthentication, Text: "Failed Account Registration"}
	ErrUserRevoked           = &Error{Code: CodeAuthentication, Text: "User Authentication Revoked"}
	ErrAuthTimeout           = &Error{Code: CodeAuthTimeout, Text: "Authentication Timeout"}
	ErrAuthUnavailable       = &Error{Code: CodeAuthUnavailable, Text: "Authentication Unavailable"}
	ErrUserExpired           = &Error{Code: CodeAuthExpired, Text: "User Authentication Expired"}
	ErrAccountExpired        = &Error{Code: CodeAuthExpired, Text: "Account Authentication Expired"}
	ErrMaxConnections        = &Error{Code: CodeConnectionLimit, Text: "maximum connections exceeded"}
	ErrMaxAccountConnections = &Error{Code: CodeConnectionLimit, Text: "maximum account active connections exceeded"}
	ErrMaxSubscriptions      = &Error{Code: CodeSubscriptionLimit, Text: "maximum subscriptions exceeded"}
	ErrMaxPayload            = &Error{Code: CodePayloadLimit, Text: "Maximum Payload Violation"}
	ErrInvalidSubject        = &Error{Code: CodeInvalidSubject, Text: "Invalid Subject"}
	ErrInvalidPublish        = &Error{Code: CodeInvalidSubject, Text: "Invalid Publish Subject"}
	ErrInvalidHeader         = &Error{Code: CodeInvalidSubject, Text: "Invalid Header"}
	ErrThrottled             = &Error{
		Code: CodeConnectionLimit, Text: "Connection throttling is active. Please try again later.",
	}
)

// violation returns a permissions error. NATS clients stay connected after errors with this prefix.
func violation(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Text: "Permissions Violation for " + fmt.Sprintf(format, args...)}
}

// errorText replaces the characters that would end a protocol line, or a quoted text in it.
func errorText(text string) string {
	return strings.ReplaceAll(printable.Line(text), "'", " ")
}
