package peerproto

import "errors"

// Dialect selects the verbs of one kind of connection.
type Dialect uint8

// The dialects.
const (
	Route Dialect = 1 << iota
	Gateway
	Leaf
)

// Kind identifies an operation.
type Kind uint8

// The operations.
const (
	None         Kind = iota
	OpInfo            // INFO
	OpConnect         // CONNECT
	OpPing            // PING
	OpPong            // PONG
	OpErr             // -ERR
	OpSub             // RS+ or LS+
	OpUnsub           // RS- or LS-
	OpAccountSub      // A+
	OpAccountEnd      // A-
	OpMessage         // RMSG, HMSG or LMSG
	OpIgnored         // +OK, and client operations
	OpMark            // RJ+; see ToStreamMark
	OpUnmark          // RJ-
)

// MaxWeight is the largest weight of a queue group.
const MaxWeight = 999_999_999

// NoOrigin is the origin of leaf interest from a server that has no cluster name. It is not a valid cluster name.
const NoOrigin = "_"

// Op is one operation. Its slices alias the parsed bytes. Fields that the operation does not have are zero.
type Op struct {
	Kind Kind
	// Leaf is set for LS+, LS- and LMSG.
	Leaf bool
	// Line is the control line without its line ending.
	Line []byte
	// Arg is the argument of INFO, CONNECT and -ERR.
	Arg []byte

	Origin  []byte // cluster of the leaf node, on routes only
	Account []byte // nil if the connection implies it
	Subject []byte
	Reply   []byte
	// Queue is the group of a subscription. For a message it is a list of groups, separated by single spaces.
	Queue  []byte
	Weight int

	// HeaderSize is the length of the header block at the start of Payload.
	HeaderSize int
	// Payload is the header block and the body. CRLF follows it in memory.
	Payload []byte
	// Tail is "[reply ]sizes CRLF payload CRLF" as a client's MSG or HMSG line ends, if the input has it in that form.
	Tail []byte
}

// Parse errors. After any of them, nothing more can be read from the stream.
var (
	ErrUnknownOperation = errors.New("unknown protocol operation")
	ErrArguments        = errors.New("invalid arguments")
	ErrControlLine      = errors.New("maximum control line exceeded")
	ErrPayload          = errors.New("maximum payload exceeded")
	ErrPayloadEnd       = errors.New("payload is not followed by CRLF")
)
