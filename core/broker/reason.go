package broker

import "github.com/trellismq/trellis/core/session"

// CloseReason says why a connection was closed. Monitoring and system events show its text.
type CloseReason string

// The close reasons.
const (
	ClientClosed         = CloseReason(session.ClientClosed)
	AuthTimeout          = CloseReason(session.AuthTimeout)
	AuthFailure          = CloseReason(session.AuthFailure)
	AuthExpired          = CloseReason(session.AuthExpired)
	CredentialsRevoked   = CloseReason(session.CredentialsRevoked)
	ProxyNotTrusted      = CloseReason(session.ProxyNotTrusted)
	ProxyRequired        = CloseReason(session.ProxyRequired)
	SlowPending          = CloseReason(session.SlowPending)
	SlowDeadline         = CloseReason(session.SlowDeadline)
	WriteError           = CloseReason(session.WriteError)
	ReadError            = CloseReason(session.ReadError)
	ParseError           = CloseReason(session.ParseError)
	ProtocolViolation    = CloseReason(session.ProtocolViolation)
	StaleConnection      = CloseReason(session.StaleConnection)
	BadClientVersion     = CloseReason(session.BadClientVersion)
	NoRespondersNeedsHdr = CloseReason(session.NoRespondersNeedsHeaders)
	TooManyConnections   = CloseReason(session.TooManyConnections)
	TooManyInAccount     = CloseReason(session.TooManyInAccount)
	PayloadTooLarge      = CloseReason(session.PayloadTooLarge)
	ControlLineTooLong   = CloseReason(session.ControlLineTooLong)
	TooManySubscriptions = CloseReason(session.TooManySubscriptions)
	ServerShutdown       = CloseReason(session.ServerShutdown)
	TLSHandshake         = CloseReason(session.TLSHandshake)
	Kicked               = CloseReason(session.Kicked)
	MissingAccount       = CloseReason(session.MissingAccount)
)
