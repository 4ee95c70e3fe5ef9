package session

// Reason says why a connection was closed. Monitoring and system events show its text.
type Reason string

// The close reasons.
const (
	ClientClosed             Reason = "Client Closed"
	AuthTimeout              Reason = "Authentication Timeout"
	AuthFailure              Reason = "Authentication Failure"
	AuthExpired              Reason = "Authentication Expired"
	AuthUnavailable          Reason = "Authentication Unavailable"
	CredentialsRevoked       Reason = "Credentials Revoked"
	ProxyNotTrusted          Reason = "Proxy Not Trusted"
	ProxyRequired            Reason = "Proxy Required"
	SlowPending              Reason = "Slow Consumer (Pending Bytes)"
	SlowDeadline             Reason = "Slow Consumer (Write Deadline)"
	WriteError               Reason = "Write Error"
	ReadError                Reason = "Read Error"
	ParseError               Reason = "Parse Error"
	ProtocolViolation        Reason = "Protocol Violation"
	StaleConnection          Reason = "Stale Connection"
	BadClientVersion         Reason = "Bad Client Protocol Version"
	NoRespondersNeedsHeaders Reason = "No Responders Requires Headers"
	TooManyConnections       Reason = "Maximum Connections Exceeded"
	TooManyInAccount         Reason = "Maximum Account Connections Exceeded"
	PayloadTooLarge          Reason = "Maximum Message Payload Exceeded"
	ControlLineTooLong       Reason = "Maximum Control Line Exceeded"
	TooManySubscriptions     Reason = "Maximum Subscriptions Exceeded"
	ServerShutdown           Reason = "Server Shutdown"
	ServerLost               Reason = "Server Lost" // its process has ended, or its cluster has given it up
	TLSHandshake             Reason = "TLS Handshake Failure"
	Kicked                   Reason = "Kicked"
	DuplicateClientID        Reason = "Duplicate Client ID"
	MissingAccount           Reason = "Missing Account"
)

// Flushes reports whether queued output is still written when a connection closes for this reason.
func (r Reason) Flushes() bool {
	switch r {
	case WriteError, ReadError, SlowPending, SlowDeadline, TLSHandshake:
		return false
	}
	return true
}
