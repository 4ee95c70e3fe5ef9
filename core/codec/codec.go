package codec

// Codec is the protocol of one connection. Its methods never run concurrently, and must not block. They must neither
// keep nor change the slices that they get, except by appending to dst.
//
// The server answers each [Login], [Publish], [Subscribe] and [Unsubscribe] with AppendOK or AppendError, in order.
// It may decode further operations before it answers.
type Codec interface {
	// Decode returns the first operation in p and its length. The length is 0 if the operation is incomplete. A nil
	// operation skips the bytes. The operation may refer to p.
	//
	// An error is sent to the client with the code [Protocol], and closes the connection. io.EOF only closes it. So
	// does, with the code [PayloadLimit], an operation longer than max_control_line plus twice max_payload.
	Decode(p []byte) (op Op, n int, err error)

	// AppendGreeting appends what the server sends first, if anything. nonce is what a client with an nkey must sign,
	// or nil.
	AppendGreeting(dst, nonce []byte) []byte
	// AppendOK appends the answer to an operation that has succeeded, if the protocol has one.
	AppendOK(dst []byte) []byte
	// AppendError appends the answer to an operation that has failed. It is also called without an operation, when
	// the server closes the connection or a reload ends a subscription.
	AppendError(dst []byte, err Error) []byte
	// AppendMessage appends a message for one of the connection's subscriptions.
	AppendMessage(dst []byte, to Subscribe, m Message) []byte
}

// Message is a message of the broker. Any part may hold bytes that are not UTF-8.
type Message struct {
	// Subject and Reply have no blanks or line breaks. Reply may be empty.
	Subject, Reply []byte
	// Header is empty, or a NATS header block from "NATS/1.0" to its blank line.
	Header []byte
	// Payload is only the body, whereas broker.Message.Payload begins with the header block.
	Payload []byte
}

// Op is an operation of a client: a value of type [Login], [Publish], [Subscribe], [Unsubscribe] or [Send].
type Op interface{ isOp() }

// Login presents credentials, once, within max_control_line bytes. A client that publishes or subscribes first is
// logged in without credentials, which suits an open server, no_auth_user and client certificates. A login that fails
// closes the connection.
type Login struct {
	// Password may also be a bearer JWT.
	User, Password string
	Token          string
	// Signature is that of the greeting's nonce, in base64, by NKey or by the user of JWT.
	NKey, JWT, Signature string
	// Name is what the client calls itself, for logs and monitoring.
	Name string
}

// Publish publishes a message. The connection's own subscriptions receive it too. If it has a Reply that
// the connection subscribes to, and no receiver, the response is an empty message with the header "NATS/1.0 503".
type Publish Message

// Subscribe adds a subscription, unless the connection has an equal one.
type Subscribe struct {
	// Subject may have wildcards.
	Subject string
	// Queue is the queue group, or empty.
	Queue string
}

// Unsubscribe ends the equal subscription, if there is one.
type Unsubscribe Subscribe

// Send sends bytes to the client, in order with the answers, such as the answer to a ping. It needs no login.
type Send []byte

func (Login) isOp()       {}
func (Publish) isOp()     {}
func (Subscribe) isOp()   {}
func (Unsubscribe) isOp() {}
func (Send) isOp()        {}
