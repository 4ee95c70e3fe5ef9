package delivery

import (
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// A delegated message is sent on someone's behalf, as a response or a delivery is: one party chooses its subject, and
// it travels with the rights of another. It stays delegated however it is renamed, and readerCheck keeps it from every
// receiver that would get it on the subject of a command.

const (
	flowControlPrefix = "$JS.FC."
	advisoryPrefix    = "$JS.EVENT."
)

// isCommand reports whether the server acts on a message with this subject, or is taken for its author.
func isCommand(name []byte) bool {
	if replypath.HasPrefix(name) { // the next server removes it
		name = name[replypath.PrefixLen:]
	}
	return len(name) > 0 && name[0] == '$' && reserved.Command.Covers(name) // inboxes skip the table
}

// isRequest reports whether a subject belongs to the API of JetStream or of the system account.
func isRequest(name []byte) bool {
	// For a stream that is named API, these look like requests to a domain.
	confirms := header.HasPrefix(name, ackPrefix) || header.HasPrefix(name, flowControlPrefix)
	return !confirms && reserved.Request.Covers(name)
}

// MarkDelegated declares that someone other than its sender has chosen the subject of m.
//
// A message that is addressed as an acknowledgement or an advisory remains one. The server has chosen that subject
// itself, or has checked it with the request that named it.
func (m *Message) MarkDelegated() {
	m.delegated = !isCommand(m.Subject) || replypath.HasPrefix(m.Subject) || isRequest(m.Subject)
}

// SendForOthers makes the messages of a service delegated ones. It is for a service that sends where users ask, and
// must precede its first message.
func (t *Target) SendForOthers() { t.sendsForOthers = true }

// expectsResponse reports whether m has a reply subject of its own, as a request has. A response has none, and that of
// a delivery or a snapshot takes acknowledgements.
func (m *Message) expectsResponse() bool {
	return len(m.Reply) > 0 && !peerproto.IsAck(m.Reply) && !isCommand(m.Reply)
}

// inferDelegated marks a message from another server that is neither a request nor addressed as a command. e is the
// entry for its subject. This needs no help from that server, which cannot tell its clients' responses from their
// other messages, and may be a nats-server.
func (m *Message) inferDelegated(e *matchEntry) {
	m.delegated = m.delegated || !e.command && !m.expectsResponse()
}

// needsDelegatedMark reports whether m is delegated, but looks like a request to another server, as a dead letter does.
func (m *Message) needsDelegatedMark() bool { return m.delegated && m.expectsResponse() }

// cutDelegatedMark reports whether the peer has marked a frame as delegated, and returns the rest of its queue list.
func (p *Peer) cutDelegatedMark(queues []byte) (rest []byte, marked bool) {
	if len(queues) == 0 || !p.Delegated {
		return queues, false
	}
	return peerproto.CutDelegated(queues)
}

// checksDelegated reports whether a destination may refuse the delegated message m, or needs a mark on it.
func (e *matchEntry) checksDelegated(m *Message) bool {
	return e.reachesCommand || (e.hasPeers || e.storesImported) && m.needsDelegatedMark()
}

// useResponse reports whether allow_responses permits a message on the subject of e. If so, it uses up one response
// and marks the message as delegated.
func (e *matchEntry) useResponse(from *profile, m *Message) bool {
	if isRequest(e.subject) || !from.sender.UseResponse(m.Subject) {
		return false
	}
	m.MarkDelegated()
	return true
}
