package pipeline

import (
	"bytes"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// headerEditor is a transformer that may know that it removes only the fields that it was told to.
type headerEditor interface{ EditsHeaders() bool }

// KeepConditions returns the new header block of one of a result's messages. If it has lost all of the publisher's
// instructions to a stream, it gets them back: the meaning of the acknowledgement rests on them.
func (s *Stage) KeepConditions(old, changed []byte, messages int) []byte {
	if len(old) == 0 || s.Hook == transform.OnDeliver || len(changed) == 0 && messages == 1 ||
		!bytes.Contains(old, []byte("Nats-")) {
		return changed
	}
	if editor, ok := s.Transformer.(headerEditor); ok && editor.EditsHeaders() {
		return changed
	}
	kept := changed
	for _, name := range conditionFields {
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

var conditionFields = []string{
	"Nats-Msg-Id", "Nats-Expected-Last-Msg-Id", "Nats-Expected-Last-Sequence", "Nats-Expected-Last-Subject-Sequence",
	"Nats-Expected-Last-Subject-Sequence-Subject", "Nats-Batch-Id", "Nats-Batch-Sequence", "Nats-Batch-Commit",
	"Nats-Expected-Stream", "Nats-TTL", "Nats-Rollup", "Nats-Incr", "Nats-Scheduler", "Nats-Schedule",
	"Nats-Schedule-Next", "Nats-Schedule-Target", "Nats-Schedule-Source", "Nats-Schedule-TTL", "Nats-Schedule-Rollup",
	"Nats-Schedule-Time-Zone",
}
