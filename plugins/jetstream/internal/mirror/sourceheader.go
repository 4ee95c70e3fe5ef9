package mirror

import (
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// Each message copied from a source gets the header Nats-Stream-Source, with these blank-separated fields:
//
//	<label> <upstream sequence> <filter sources> <filter destinations> <upstream subject> [<upstream identity>]
//
// The third and fourth field together are called the rules.

// sourceLabel returns the upstream's name, with hashes of its API prefix and its configured consumer.
func sourceLabel(u *api.StreamSource) string {
	label := u.Name
	if u.External != nil && u.External.APIPrefix != "" {
		label += ":" + wire.HashName(u.External.APIPrefix)
	}
	if u.Consumer != nil {
		label += ":C=" + wire.HashName(u.Consumer.Name)
	}
	return label
}

func sourceRules(filters []filter) string {
	var sources, destinations []string
	for _, f := range filters {
		sources, destinations = append(sources, f.source), append(destinations, f.destination)
	}
	return strings.Join(sources, "\f") + " " + strings.Join(destinations, "\f")
}

// copyHeader returns the header block to store for a delivery. It is valid until the next call.
func (w *worker) copyHeader(m *broker.Message, seq uint64, identity string) []byte {
	if w.isMirror {
		w.headerBuf = header.AppendWithout(w.headerBuf[:0], m.Header(), appliesOnlyUpstream)
		return w.headerBuf
	}
	value := append(append(w.locationBuf[:0], w.label...), ' ')
	value = append(strconv.AppendUint(value, seq, 10), ' ')
	value = append(append(append(value, w.rules...), ' '), m.Subject...)
	if identity != "" {
		value = append(append(value, ' '), identity...)
	}
	fields := header.New(w.headerBuf[:0])
	fields.Copy(m.Header(), func(name []byte) bool {
		return appliesOnlyUpstream(name) || string(name) == wire.HeaderStreamSource
	})
	fields.AddBytes(wire.HeaderStreamSource, value)
	w.headerBuf, w.locationBuf = fields.End(), value
	return w.headerBuf
}

func appliesOnlyUpstream(name []byte) bool {
	return header.HasPrefix(name, wire.ExpectedPrefix, wire.BatchPrefix)
}

// parseSourceHeader returns the upstream sequence and identity of a stored message, if this worker copied it.
func (w *worker) parseSourceHeader(block []byte) (seq uint64, identity string, ok bool) {
	value := header.Get(block, wire.HeaderStreamSource)
	if metadata, ok := wire.ParseAckSubject(value); ok { // early versions of nats-server stored the reply subject
		return metadata.StreamSeq, "", strings.HasPrefix(string(value), wire.AckPrefix+w.upstream.Name+".")
	}
	fields := strings.Split(string(value), " ")
	if len(fields) < 2 || fields[0] != w.label {
		return 0, "", false
	}
	if len(fields) > 3 && fields[2]+" "+fields[3] != w.rules {
		return 0, "", false // another source with the same upstream
	}
	if len(fields) > 5 {
		identity = fields[5]
	}
	return wire.ParseSequence([]byte(fields[1])), identity, true
}
