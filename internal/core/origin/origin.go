package origin

import (
	"bytes"
	"iter"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
)

// The fields that name an origin. A header block has them in the order of the copies, oldest first.
const (
	SubjectField = fieldPrefix + "Subject" // of dead letters and rejected messages
	Field        = fieldPrefix + "Origin"  // of all other copies

	fieldPrefix = "Trellis-"
)

// IsField reports whether a header field of this name is an origin.
func IsField(name []byte) bool { return string(name) == Field || string(name) == SubjectField }

// InHeader yields the origins that a header block names, oldest first.
func InHeader(block []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if !bytes.Contains(block, []byte(fieldPrefix)) {
			return
		}
		for name, value := range header.Fields(block) {
			if IsField(name) && len(value) > 0 && !yield(value) {
				return
			}
		}
	}
}

// Present reports whether a header block names an origin.
func Present(block []byte) bool {
	for range InHeader(block) {
		return true
	}
	return false
}

// Of returns all origins of a message, oldest first. MQTT's copies name theirs in the subject.
func Of(subject, block []byte) (origins [][]byte) {
	for name := range InHeader(block) {
		origins = append(appendMQTT(origins, name), name)
	}
	return appendMQTT(origins, subject)
}

func appendMQTT(origins [][]byte, subject []byte) [][]byte {
	if len(subject) == 0 || subject[0] != '$' {
		return origins
	}
	originals := slices.Collect(mqttcopy.Originals(subject))
	slices.Reverse(originals)
	return append(origins, originals...)
}

// Add returns a header block with one more origin. If the block has it already, it is returned itself, so that copies
// which go round in a circle do not grow.
func Add(block, subject []byte) []byte {
	for name := range InHeader(block) {
		if bytes.Equal(name, subject) {
			return block
		}
	}
	w := header.Extend(nil, block)
	w.AddBytes(Field, subject)
	return w.End()
}

// Remove returns a copy of a header block without its origins and its status.
func Remove(block []byte) []byte { return header.AppendWithout(nil, block, IsField) }

// Keep returns a transform's new header block with the origins of the old one, if that has any.
func Keep(old, changed []byte) []byte {
	want := slices.Collect(InHeader(old))
	if len(want) == 0 || slices.EqualFunc(want, slices.Collect(InHeader(changed)), bytes.Equal) {
		return changed
	}
	w := header.Extend(nil, Remove(changed))
	w.Copy(old, func(name []byte) bool { return !IsField(name) })
	return w.End()
}
