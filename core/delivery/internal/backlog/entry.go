package backlog

import (
	"bytes"
	"slices"
)

// Message is the content of an [Entry].
type Message struct {
	Subject, Reply []byte
	Payload        []byte // the header block and the body; in an entry, CRLF follows it within its capacity
	HeaderSize     int
	Stored         []byte // the subject under which a stream holds it, or nil
	Exported       []byte // its subject before a stream import, or nil
	Connection     uint64
}

// Route says who gets a message, and where that comes from. The queue does not look into it.
type Route interface {
	// Receivers returns the number of subscriptions, for which the entry is charged.
	Receivers() int
	// Equal reports whether a message with another route could have this one instead.
	Equal(Route) bool
}

// Entry is one message for subscribers of one account.
type Entry struct {
	Route Route

	next     *Entry
	memory   []byte // subject, reply, payload and CRLF
	stored   []byte
	exported []byte
	run      []byte // the following messages, packed
	packed   bool   // the message is charged as part of a run

	subjectSize, replySize, headerSize int

	connection uint64
}

const crlf = "\r\n"

// NewEntry returns an entry with a copy of m. Its route must not change once it is queued.
func NewEntry(m *Message, route Route) *Entry {
	return &Entry{
		Route: route, memory: slices.Concat(m.Subject, m.Reply, m.Payload, []byte(crlf)),
		stored: bytes.Clone(m.Stored), exported: bytes.Clone(m.Exported),
		subjectSize: len(m.Subject), replySize: len(m.Reply), headerSize: m.HeaderSize, connection: m.Connection,
	}
}

// Message returns the content, which refers to the entry's memory.
func (e *Entry) Message() Message {
	payload := e.subjectSize + e.replySize
	return Message{
		Subject: e.memory[:e.subjectSize], Reply: e.memory[e.subjectSize:payload],
		Payload: e.memory[payload : len(e.memory)-len(crlf)], HeaderSize: e.headerSize,
		Stored: e.stored, Exported: e.exported, Connection: e.connection,
	}
}

// Holds reports whether the entry has the content of m.
func (e *Entry) Holds(m *Message) bool {
	own := e.Message()
	sameSubjects := bytes.Equal(own.Subject, m.Subject) && bytes.Equal(own.Reply, m.Reply) &&
		bytes.Equal(own.Stored, m.Stored) && bytes.Equal(own.Exported, m.Exported)
	return sameSubjects && own.HeaderSize == m.HeaderSize && bytes.Equal(own.Payload, m.Payload)
}

// size returns the bytes that are charged for the message, without its run.
func (e *Entry) size() int64 {
	if e.packed {
		return int64(packedOverhead + e.contentSize())
	}
	return int64(entrySize + e.contentSize() + e.Route.Receivers()*receiverSize)
}
