package origin

import (
	"bytes"
	"iter"
	"slices"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
)

// The fields that name an origin. A header block has them in the order of the copies, oldest first.
const (
	SubjectField = fieldPrefix + "Subject" // of dead letters and rejected messages
	Field        = fieldPrefix + "Origin"  // of all other copies

	fieldPrefix = "Trellis-"
)

// ConsumerField names the consumer that has made a dead letter, and SchedulerField the schedule of a message.
const ConsumerField, SchedulerField = fieldPrefix + "Consumer", "Nats-Scheduler"

// Values of [Field] that are no subjects.
const (
	// fromLeaf follows the origins that a leaf node has sent. Any of its clients may have written them.
	fromLeaf = "(leaf node)"
	// removed stands for the origins that a transform has taken out of the response to a get.
	removed = "(removed by a transform)"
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
func Of(subject, block []byte) [][]byte {
	origins, _ := Verified(subject, block)
	return origins
}

// Verified is Of, and also returns the index of the first origin that has not come from a leaf node.
func Verified(subject, block []byte) (origins [][]byte, first int) {
	for name := range InHeader(block) {
		switch string(name) {
		case fromLeaf:
			first = len(origins)
		case removed:
		default:
			origins = append(appendMQTT(origins, name), name)
		}
	}
	return appendMQTT(origins, subject), first
}

// Unverified returns a header block in which all origins count as those of a leaf node.
func Unverified(block []byte) []byte {
	var last []byte
	for name := range InHeader(block) {
		last = name
	}
	if last == nil || string(last) == fromLeaf {
		return block
	}
	return with(block, []byte(fromLeaf))
}

// NoteRemoval returns a transform's new header block, with a mark if it lacks an origin of the old one.
func NoteRemoval(old, changed []byte) []byte {
	left := slices.Collect(InHeader(changed))
	for name := range InHeader(old) {
		if !slices.ContainsFunc(left, func(other []byte) bool { return bytes.Equal(name, other) }) {
			return with(changed, []byte(removed))
		}
	}
	return changed
}

// Removed reports whether a header block has the mark of [NoteRemoval].
func Removed(block []byte) bool {
	for name := range InHeader(block) {
		if string(name) == removed {
			return true
		}
	}
	return false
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
	present := false
	for name := range InHeader(block) {
		present = present && string(name) != fromLeaf || bytes.Equal(name, subject)
	}
	if present {
		return block
	}
	return with(block, subject)
}

func with(block, value []byte) []byte {
	w := header.Extend(nil, block)
	w.AddBytes(Field, value)
	return w.End()
}

// Remove returns a copy of a header block without its origins and its status.
func Remove(block []byte) []byte { return header.AppendWithout(nil, block, IsField) }

// Keep returns a transform's new header block with the provenance of the old one, if that has an origin.
func Keep(old, changed []byte) []byte {
	if !Present(old) || slices.EqualFunc(provenance(old), provenance(changed), bytes.Equal) {
		return changed
	}
	w := header.Extend(nil, header.AppendWithout(nil, changed, isProvenance))
	w.Copy(old, func(name []byte) bool { return !isProvenance(name) })
	return w.End()
}

// IsForward reports whether the latest copy that a header block names is a forward.
func IsForward(block []byte) bool {
	fields := provenance(block)
	return len(fields) > 0 && string(fields[len(fields)-2]) == forward.HopField
}

// isProvenance reports whether a header field is an origin, or names what has made a copy. The latter
// keeps a masked copy within its account, and ends a cycle of forwards.
func isProvenance(name []byte) bool {
	switch string(name) {
	case ConsumerField, SchedulerField, forward.HopField:
		return true
	}
	return IsField(name)
}

// provenance returns the name and the value of each such field in turn.
func provenance(block []byte) (fields [][]byte) {
	for name, value := range header.Fields(block) {
		if isProvenance(name) {
			fields = append(fields, name, value)
		}
	}
	return fields
}
