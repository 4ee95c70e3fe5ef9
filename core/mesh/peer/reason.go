package peer

// Reason says why a connection was closed. Logs and monitoring show its text.
type Reason string

// The close reasons.
const (
	PeerClosed          Reason = "Client Closed"
	AuthTimeout         Reason = "Authentication Timeout"
	AuthFailure         Reason = "Authentication Failure"
	TLSHandshake        Reason = "TLS Handshake Failure"
	SlowPending         Reason = "Slow Consumer (Pending Bytes)"
	SlowDeadline        Reason = "Slow Consumer (Write Deadline)"
	WriteError          Reason = "Write Error"
	ReadError           Reason = "Read Error"
	ParseError          Reason = "Parse Error" // also for a received -ERR
	ProtocolViolation   Reason = "Protocol Violation"
	Stale               Reason = "Stale Connection"
	PayloadTooLarge     Reason = "Maximum Message Payload Exceeded"
	ControlLineTooLong  Reason = "Maximum Control Line Exceeded"
	WrongPort           Reason = "Incorrect Port"
	WrongGateway        Reason = "Wrong Gateway"
	DuplicateRoute      Reason = "Duplicate Route"
	RouteRemoved        Reason = "Route Removed"
	ClusterNameConflict Reason = "Cluster Name Conflict"
	DuplicateServerName Reason = "Duplicate Server Name"
	MissingAccount      Reason = "Missing Account"
	MissingModule       Reason = "Missing Module"
	Shutdown            Reason = "Server Shutdown"
)

// AuthViolation is the -ERR text for missing or wrong credentials.
const AuthViolation = "Authorization Violation"

// flushes reports whether queued output is still written.
func (r Reason) flushes() bool {
	switch r {
	case WriteError, ReadError, SlowPending, SlowDeadline, TLSHandshake:
		return false
	}
	return true
}
