package transform

import "github.com/trellismq/trellis/sdk/auth"

// Parts is a set of parts of a message.
type Parts uint8

// The parts. Account, Connection, Subscriber and Publisher are those of the batch.
const (
	Subject Parts = 1 << iota
	Reply
	Header
	Payload
	Account
	Connection
	Subscriber
	Publisher

	writable  = Subject | Reply | Header | Payload
	cacheable = Subject | Account | Connection | Subscriber // all that a result cached by subject may read
	allParts  = writable | cacheable | Publisher
)

var partNames = []string{"subject", "reply", "header", "payload", "account", "connection", "subscriber", "publisher"}

// String lists the parts.
func (p Parts) String() string { return bitNames(uint8(p), partNames) }

// Batch holds consecutive messages from one source and one account, in order of arrival. It is never empty. Its bytes
// are valid until Transform returns.
type Batch struct {
	// Hook is the hook at which the transformer is called.
	Hook Hooks
	// Account is the messages' account, and Connection is the type of the publisher's connection. With OnDeliver, both
	// describe the subscribers.
	Account    string
	Connection auth.ConnectionType
	// Subscriber is the name of the receiving user, with OnDeliver. A driver that reads it is called once for each user
	// instead of once for all.
	Subscriber string
	// Publisher is the client that published the messages. It is nil if the driver does not read it, or if the server
	// does not know it at this hook.
	Publisher *Identity
	Messages  []Message
}

// Identity describes an authenticated client. It must not be modified.
type Identity struct {
	User    string   // the user's name or public nkey; empty without authentication
	Account string   // the account that the user is bound to
	Tags    []string // the user's tags
	Address string   // the client's IP address, without a port; empty for an in-process connection
	ID      uint64   // identifies the connection on its server
	// ClientID is the ID that an MQTT client has chosen for itself. It is empty for other clients.
	ClientID string `json:"client_id,omitempty"`
}

// Message is one message. Parts that the driver does not read are nil.
type Message struct {
	Subject []byte
	Reply   []byte // the reply subject, or nil
	// Header is the raw header block, including the version line and the final empty line. It is nil if the message has
	// no headers.
	Header  []byte
	Payload []byte // the body, without the header block
}

// Only returns m with all parts cleared except the given ones.
func (m Message) Only(parts Parts) Message {
	if parts&Subject == 0 {
		m.Subject = nil
	}
	if parts&Reply == 0 {
		m.Reply = nil
	}
	if parts&Header == 0 {
		m.Header = nil
	}
	if parts&Payload == 0 {
		m.Payload = nil
	}
	return m
}

// Change describes a replacement message by the parts in which it differs from the original. The zero Change changes
// nothing.
type Change struct {
	parts   Parts
	message Message
}

// ChangeOf returns a Change that sets the given parts to their values in m. It ignores parts that are not writable.
func ChangeOf(parts Parts, m *Message) Change { return Change{parts & writable, *m} }

// WithSubject returns c with another subject.
func (c Change) WithSubject(subject []byte) Change {
	c.parts |= Subject
	c.message.Subject = subject
	return c
}

// WithReply returns c with another reply subject; an empty one removes it.
func (c Change) WithReply(reply []byte) Change {
	c.parts |= Reply
	c.message.Reply = reply
	return c
}

// WithHeader returns c with another header block; an empty one removes all headers.
func (c Change) WithHeader(header []byte) Change {
	c.parts |= Header
	c.message.Header = header
	return c
}

// WithPayload returns c with another payload.
func (c Change) WithPayload(payload []byte) Change {
	c.parts |= Payload
	c.message.Payload = payload
	return c
}
