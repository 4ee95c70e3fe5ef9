package jetstream

import (
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// adoptRepublished removes from a message that another stream has republished the headers that were about that stream,
// and for which this one would refuse it. Subscribers still get them, as from nats-server. h has the parsed headers.
func adoptRepublished(c *api.StreamConfig, m *engine.Message, h *wire.PublishHeaders) {
	instructs := h.Conditional() || len(h.StreamSource)+len(h.BatchID)+len(h.Scheduler)+len(h.TTL) > 0
	if !instructs || !isRepublishedWithoutCycle(m.Header) {
		return
	}
	m.Header = header.AppendWithout(nil, m.Header, func(name []byte) bool {
		switch string(name) {
		case wire.HeaderStreamSource, wire.HeaderScheduler, wire.HeaderScheduleNext:
			return true
		case wire.HeaderTTL:
			return !c.AllowMsgTTL
		case wire.HeaderRollup:
			return !c.AllowRollup || c.DenyPurge
		}
		return header.HasPrefix(name, wire.ExpectedPrefix, wire.BatchPrefix)
	})
	*h = wire.PublishHeaders{}
	h.Parse(m.Header)
}

// isRepublishedWithoutCycle reports whether a message was republished, and by no stream twice. A stream that
// republishes into its own source forms a cycle, which the refusal of the source header ends.
func isRepublishedWithoutCycle(block []byte) bool {
	if !header.Has(block, wire.HeaderLastSequence) {
		return false
	}
	streams := make(map[string]bool)
	for name, value := range header.Fields(block) {
		if string(name) != wire.HeaderStream {
			continue
		}
		if streams[string(value)] {
			return false
		}
		streams[string(value)] = true
	}
	return len(streams) > 0
}
