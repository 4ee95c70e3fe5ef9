package natsconn

import (
	"cmp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// reservedPrefixes begin the subjects of servers: JetStream, the system account, MQTT, NATS Streaming and gateways.
var reservedPrefixes = []string{"$", "_STAN.", "_GR_."}

// isInbox reports whether a subject is where client libraries get responses, or acknowledgements of their publishes.
func isInbox(name string) bool {
	return strings.HasPrefix(name, "_INBOX.") || strings.HasPrefix(name, "_STAN.acks.")
}

// Reserved reports whether a subject belongs to a server, so that no client may name it as its inbox.
func Reserved(name string) bool {
	return !isInbox(name) && hasAnyPrefix(name, reservedPrefixes)
}

func hasAnyPrefix(name string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Confine returns a network for connections that send to subjects which clients choose. They drop messages to
// [Reserved] subjects. In process, their other messages reach no stream or other service either, except on an inbox.
// Subjects that begin with one of own are exempt from both rules.
func Confine(n Network, own ...string) Network { return confined{n, own} }

type confined struct {
	network Network
	own     []string
}

func (n confined) Connect(name string, h Handler) (Conn, error) {
	h.reachesServices = func(name []byte) bool {
		return isInbox(subject.View(name)) || hasAnyPrefix(subject.View(name), n.own)
	}
	conn, err := n.network.Connect(name, h)
	if err != nil {
		return nil, err
	}
	return confinedConn{conn, n.own}, nil
}

type confinedConn struct {
	Conn
	own []string
}

func (c confinedConn) Send(batch []Outgoing) error {
	return sendAllowed(c.Conn, batch, func(name []byte) bool {
		return !Reserved(subject.View(name)) || hasAnyPrefix(subject.View(name), c.own)
	})
}

// sendAllowed sends the messages whose subjects are allowed, and marks the others as not reached.
func sendAllowed(c Conn, batch []Outgoing, allows func(subject []byte) bool) error {
	var first error
	start := 0
	for i := range batch {
		if allows(batch[i].Subject) {
			continue
		}
		batch[i].Reached = false
		first = cmp.Or(first, c.Send(batch[start:i]))
		start = i + 1
	}
	return cmp.Or(first, c.Send(batch[start:]))
}
