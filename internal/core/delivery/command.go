package delivery

import (
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// A requester chooses where the response goes, and the response has the responder's rights. So it must not become a
// command to the server. A reply subject that is a command is checked with the request. One that a service import turns
// into a command is checked with the response, whose server applies the import.

const flowControlPrefix = "$JS.FC."

// leadsToCommand reports whether the import, or a later one, gives a message the subject of a command.
func (r *serviceRoute) leadsToCommand(s *Source) bool {
	e := r.entry
	if e.mapping != nil {
		e = s.matcher.applyMapping(e)
	}
	return reserved.Command.Covers(e.subject) || e.importsCommand(s)
}

func (e *matchEntry) importsCommand(s *Source) bool {
	return slices.ContainsFunc(e.services, func(r serviceRoute) bool { return r.leadsToCommand(s) })
}

// isAliasOfCommand reports whether the import turns an ordinary subject into that of a command.
func (r *serviceRoute) isAliasOfCommand(s *Source, name []byte) bool {
	return !reserved.Command.Covers(name) && r.leadsToCommand(s)
}

// mayBeLeafResponse reports whether m may be a response or a delivery of a leaf node's JetStream, which does not know
// the imports of this server. A request has a reply subject of its own.
func (im *importer) mayBeLeafResponse(m *Message) bool {
	return im.source.leaf != nil && m.requester == nil && (len(m.Reply) == 0 || reserved.Command.Covers(m.Reply))
}

// useResponse reports whether allow_responses permits a message on the subject of e, and uses up one response.
func (e *matchEntry) useResponse(s *Source, m *Message) bool {
	// For a stream that is named API, these look like requests to a domain.
	confirms := header.HasPrefix(e.subject, ackPrefix) || header.HasPrefix(e.subject, flowControlPrefix)
	isRequest := reserved.Request.Covers(e.subject) && !confirms
	isAlias := !reserved.Command.Covers(e.subject) && e.importsCommand(s)
	return !isRequest && !isAlias && s.sender.UseResponse(m.Subject)
}
