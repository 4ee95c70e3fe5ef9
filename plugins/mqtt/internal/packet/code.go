package packet

import "fmt"

// Version is a protocol level.
type Version byte

// The supported versions.
const (
	V311 Version = 4
	V5   Version = 5
)

// Code is an MQTT 5 reason code.
type Code byte

// The reason codes that the server sends or interprets.
const (
	Success                Code = 0x00
	NoSubscriptionExisted  Code = 0x11
	ContinueAuthentication Code = 0x18
	Reauthenticate         Code = 0x19
	Unspecified            Code = 0x80
	Malformed              Code = 0x81
	ProtocolError          Code = 0x82
	ImplementationSpecific Code = 0x83
	UnsupportedVersion     Code = 0x84
	InvalidClientID        Code = 0x85
	BadCredentials         Code = 0x86
	NotAuthorized          Code = 0x87
	ServerUnavailable      Code = 0x88
	ServerBusy             Code = 0x89
	Banned                 Code = 0x8a
	ShuttingDown           Code = 0x8b
	BadAuthMethod          Code = 0x8c
	KeepAliveTimeout       Code = 0x8d
	SessionTakenOver       Code = 0x8e
	InvalidFilter          Code = 0x8f
	InvalidTopic           Code = 0x90
	IDInUse                Code = 0x91
	IDNotFound             Code = 0x92
	ReceiveMaximumExceeded Code = 0x93
	InvalidAlias           Code = 0x94
	TooLarge               Code = 0x95
	QuotaExceeded          Code = 0x97
	AdministrativeAction   Code = 0x98
	QoSNotSupported        Code = 0x9b
	UseAnotherServer       Code = 0x9c
	RateExceeded           Code = 0x9f
)

// Failed reports whether the code is an error.
func (c Code) Failed() bool { return c >= Unspecified }

// returnCode returns the MQTT 3.1.1 CONNACK code. ok is false if that version closes without CONNACK.
func (c Code) returnCode() (code byte, ok bool) {
	switch c {
	case Success:
		return 0, true
	case UnsupportedVersion:
		return 1, true
	case InvalidClientID:
		return 2, true
	case ServerUnavailable, QuotaExceeded, ShuttingDown, UseAnotherServer:
		return 3, true
	case BadCredentials:
		return 4, true
	case NotAuthorized, Banned:
		return 5, true
	case QoSNotSupported:
		return 0x10, true // as nats-server does
	}
	return 0, false
}

// Error is a violation of the protocol.
type Error struct {
	Code Code
	Text string
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an error with a reason code.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

func truncated(field string) *Error {
	return Errorf(Malformed, "error reading %s: unexpected EOF", field)
}

var errZeroID = Errorf(ProtocolError, "packet identifier cannot be 0")
