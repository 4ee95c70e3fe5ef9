package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/rights"
)

// A request for a consumer carries its requester's rights to the stream's leader; see package rights.

// cutConsumerRequest returns what precedes and follows the operation in the subject of a request to create or update a
// consumer. Any prefix counts, since another import or server may still rename it.
func cutConsumerRequest(name []byte) (prefix, arguments []byte, found bool) {
	prefix, arguments, found = bytes.Cut(name, []byte("CONSUMER.CREATE."))
	if !found {
		prefix, arguments, found = bytes.Cut(name, []byte("CONSUMER.DURABLE.CREATE."))
	}
	return prefix, arguments, found
}

// republishRequests takes the subject of a request for a consumer. It returns the patterns in the same API that each
// suffice to have a stream republish on any subject: to create any stream, and to update the consumer's.
func republishRequests(name []byte) []string {
	prefix, arguments, _ := cutConsumerRequest(name)
	patterns := []string{string(prefix) + "STREAM.CREATE.*"}
	if stream, _, _ := bytes.Cut(arguments, []byte(".")); len(stream) > 0 {
		patterns = append(patterns, string(prefix)+"STREAM.UPDATE."+string(stream))
	}
	return patterns
}

// userRights returns the subjects of its own account on which a source may publish.
func userRights(s *Source) rights.Set {
	if s.isHub() {
		return s.leaf.Gate.UserRights()
	}
	return rights.Of(s.permissions.PublishLists())
}

// addUserRights narrows the rights in a request to those of its source.
func addUserRights(s *Source, m *Message) {
	granted := rights.Read(m.Header()).Intersect(userRights(s))
	if !granted.Covers(">") {
		*m = *m.withBlock(blockWithRights(s, m.Subject, m.Header(), m.Body(), granted), m.Body())
	}
}

// withRights returns the header block of a request that crosses an import, with the requester's rights in the
// exporting account. e is the entry there.
func (im *importer) withRights(r *serviceRoute, e *matchEntry, m *Message, block []byte) []byte {
	s := im.source
	granted := rights.Read(m.Header())
	if m.requester == nil { // this is its first import
		granted = granted.Intersect(userRights(s))
	}
	var imports []*exchange.Service
	for _, service := range r.from.imports.Load().services {
		if service.exporter == r.service.exporter {
			imports = append(imports, service.Service)
		}
	}
	granted = granted.Across(imports)
	administers := len(e.services) == 0 && slices.ContainsFunc(republishRequests(r.entry.subject), granted.Covers)
	if administers {
		granted = rights.All()
	}
	return blockWithRights(s, r.entry.subject, block, m.Body(), granted)
}

// blockWithRights returns a copy of a request's header block with the rights. If they do not fit, it keeps only those
// that the request itself calls for.
func blockWithRights(s *Source, name, block, body []byte, granted rights.Set) []byte {
	room := rights.MaxSize
	if s.sender != nil && s.sender.MaxPayload() >= 0 {
		room = min(room, int(s.sender.MaxPayload())-len(block)-len(body)-len(rights.Field)-header.SetOverhead)
	}
	value := granted.String()
	if len(value) > room {
		deliveries, deadLetters, forwards := consumerDestinations(body)
		needed := append(republishRequests(name), string(deliveries), string(deadLetters), forwards)
		value = granted.Only(needed...).String()
	}
	return header.AppendSet(nil, block, rights.Field, []byte(value))
}
