package mqttcopy

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
)

// A live message with a stored copy is not sent to filters with QoS above 0, which get the copy. It is recognized by
// the exact start of its header block, as servers write it. Most clients that forward a header write it differently,
// and a server that passes a message on without its copy calls [ClearQoS].

const (
	pubField = "Nmqtt-Pub"
	pubStart = header.VersionLine + pubField + ":"

	flagsField = "Nmqtt-RFlags" // the PUBLISH flags of a retained copy

	idField     = "Nats-Msg-Id"
	idPrefix    = "q2-"
	streamField = "Nats-Stream"
)

// Announced reports whether a header block starts like that of a live message with a stored copy.
func Announced(block []byte) bool {
	if len(block) <= len(pubStart) {
		return false
	}
	qos := block[len(pubStart)]
	return (qos == '1' || qos == '2') && string(block[:len(pubStart)]) == pubStart
}

// HasStoredCopy reports whether a live message has a stored copy. One that a stream republishes or returns has none.
func HasStoredCopy(block []byte) bool {
	const plainSize = len(pubStart + "13\r\n\r\n")
	return Announced(block) && (len(block) <= plainSize || !header.Has(block, streamField))
}

// ClearQoS sets the QoS to 0 in a block for which Announced is true.
func ClearQoS(block []byte) { block[len(pubStart)] = '0' }

// Reannounce returns the block that a transform made of one that was announced, with its QoS field restored to the
// exact form. It returns the block itself if that has no such field.
func Reannounce(block []byte) []byte {
	if Announced(block) {
		return block
	}
	value := bytes.TrimSpace(header.Get(block, pubField))
	if len(value) == 0 {
		return block
	}
	rest := header.AppendWithout(nil, block, func(name []byte) bool { return string(name) == pubField })
	if len(rest) == 0 {
		return slices.Concat([]byte(pubStart), value, []byte("\r\n\r\n"))
	}
	return slices.Concat([]byte(pubStart), value, rest[len(header.Version):])
}

// KeepQoS returns the block that a transform made of an announced one, with the QoS field of that.
func KeepQoS(announced, block []byte) []byte {
	return Reannounce(header.AppendSet(nil, block, pubField, header.Get(announced, pubField)))
}

// QualifyID returns a stored copy's block with a domain added to the ID that nats-server gives a QoS 2 message. That
// ID is a sequence of its own domain's stream, so the streams of other domains would take it for a duplicate.
func QualifyID(block []byte, domain string) []byte {
	id := header.Get(block, idField)
	seq, ok := bytes.CutPrefix(id, []byte(idPrefix))
	if !ok || bytes.IndexByte(seq, '-') >= 0 {
		return block
	}
	return header.AppendReplaced(nil, block, idField, string(id)+"-"+domain)
}
