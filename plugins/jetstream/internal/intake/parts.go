package intake

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

var errSplitSchedule = api.ErrStreamStoreFailed.With(
	"a transform has split a schedule into parts on one subject, which can hold only one")

// JoinParts makes the engine store the validated parts of a split message together.
//
// The parts inherit the message's headers, but no part may roll up another or count as its duplicate. That holds in
// mirrors and sources too, so the headers are removed where they repeat.
func JoinParts(parts []engine.Message) {
	if len(parts) < 2 {
		return
	}
	ids := make(map[string]bool)
	subjects := make(map[string]bool)
	schedules := make(map[string]bool)
	for i := range parts {
		m := &parts[i]
		m.Continued = i < len(parts)-1
		name := string(m.Subject)
		schedules[name] = schedules[name] || header.Has(m.Header, wire.HeaderSchedule)
		if subjects[name] && schedules[name] {
			m.Refusals[engine.AfterSequences] = errSplitSchedule
		}
		if m.Rollup == engine.RollupOfAll && i > 0 || m.Rollup == engine.RollupOfSubject && subjects[name] {
			m.Rollup = engine.RollupNone
			RemoveHeader(m, wire.HeaderRollup)
		}
		id := string(header.Get(m.Header, wire.HeaderMsgID))
		if id != "" && ids[id] {
			RemoveHeader(m, wire.HeaderMsgID)
		}
		ids[id] = true
		subjects[name] = true
	}
}

// RemoveHeader removes a field from the header block of a message.
func RemoveHeader(m *engine.Message, name string) {
	m.Header = header.AppendWithout(nil, m.Header, func(other []byte) bool { return string(other) == name })
}
