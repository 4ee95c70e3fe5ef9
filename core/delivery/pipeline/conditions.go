package pipeline

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// headerEditor is a transformer that may know that it removes only the fields that it was told to.
type headerEditor interface{ EditsHeaders() bool }

// KeepConditions returns the new header block of one of a result's messages. If it has lost all of the publisher's
// instructions to a stream, it gets them back: the meaning of the acknowledgement rests on them.
func (s *Stage) KeepConditions(old, changed []byte, messages int) []byte {
	if len(old) == 0 || s.Hook == transform.OnDeliver || !bytes.Contains(old, []byte("Nats-")) {
		return changed
	}
	if editor, ok := s.Transformer.(headerEditor); ok && editor.EditsHeaders() {
		return changed
	}
	kept := changed
	for _, name := range s.keptFields(changed, messages) {
		value := header.Get(old, name)
		if len(value) == 0 {
			continue
		}
		own, found := header.Lookup(changed, name)
		if bytes.Equal(own, value) {
			return changed
		}
		if !found {
			kept = header.AppendSet(nil, kept, name, value)
		}
	}
	return kept
}

// keptFields returns the names of the fields that KeepConditions puts back.
func (s *Stage) keptFields(changed []byte, messages int) []string {
	switch {
	case len(changed) > 0 || messages > 1:
		return conditionFields
	case s.Hook == transform.OnExport || s.Hook == transform.OnImport:
		// A transform that removes all headers may be there to hide them from another account.
		return nil
	default:
		// It may be there to keep publishers from rollups and schedules. Checks give a publisher no such power.
		return checkFields
	}
}

// checkFields only decide whether a stream stores a message.
var checkFields = []string{
	"Nats-Msg-Id", "Nats-Expected-Last-Msg-Id", "Nats-Expected-Last-Sequence", "Nats-Expected-Last-Subject-Sequence",
	"Nats-Expected-Last-Subject-Sequence-Subject", "Nats-Batch-Id", "Nats-Batch-Sequence", "Nats-Batch-Commit",
	"Nats-Expected-Stream",
}

// conditionFields are all instructions of a publisher to a stream.
var conditionFields = slices.Concat(checkFields, []string{
	"Nats-TTL", "Nats-Rollup", "Nats-Incr", "Nats-Scheduler", "Nats-Schedule", "Nats-Schedule-Next",
	"Nats-Schedule-Target", "Nats-Schedule-Source", "Nats-Schedule-TTL", "Nats-Schedule-Rollup",
	"Nats-Schedule-Time-Zone",
})

// expectationPrefix begins the fields with which a publisher makes storing depend on the stream and its state.
const expectationPrefix = "Nats-Expected-"

// HasExpectations reports whether a header block may have such a field.
func HasExpectations(block []byte) bool { return bytes.Contains(block, []byte(expectationPrefix)) }

// WithoutExpectations returns the header block of a part that goes to another stream than its original. It lacks the
// expectations of the original, which concern only the original's stream. Those that a transform has set remain.
func WithoutExpectations(original, part []byte) []byte {
	if !HasExpectations(part) {
		return part
	}
	return header.AppendWithout(nil, part, func(name []byte) bool {
		if !header.HasPrefix(name, expectationPrefix) {
			return false
		}
		inherited, found := header.Lookup(original, string(name))
		return found && bytes.Equal(inherited, header.Get(part, string(name)))
	})
}

// confineExpectations takes the expectations of a request from those of its parts that have another subject, provided
// that one part has kept the subject. Between accounts, the streams behind the subjects are not known.
func (c *Chain) confineExpectations(original *Item, parts []Item) {
	isOwn := func(part Item) bool { return bytes.Equal(part.Subject, original.Subject) }
	betweenAccounts := c.Hook == transform.OnImport || c.Hook == transform.OnExport
	if !betweenAccounts || !HasExpectations(original.Header) || !slices.ContainsFunc(parts, isOwn) {
		return
	}
	for i := range parts {
		if !isOwn(parts[i]) {
			parts[i].Header = WithoutExpectations(original.Header, parts[i].Header)
			parts[i].Changed |= transform.Header
		}
	}
}
