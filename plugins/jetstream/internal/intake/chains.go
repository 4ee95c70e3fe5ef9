package intake

import (
	"errors"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// recentChains is the least number of the latest chains that Chains remembers. It has at most twice as many. A chain
// matters only while several of its messages are on their way.
const recentChains = 1 << 13

// Chains keeps a stream from storing a message of an MQTT client ahead of an earlier one that MQTT has to send again.
// The zero value is ready. It is not safe for concurrent use.
type Chains struct {
	current, previous map[string]*engine.Chain
}

// Join adds a validated message to the chain that its publisher's reply subject names, if any.
func (c *Chains) Join(m *engine.Message, reply []byte) {
	name := mqttcopy.CaptureChain(reply)
	if name == nil || isRefusedForGood(m) {
		return
	}
	m.Chain = c.current[string(name)]
	if m.Chain != nil {
		return
	}
	m.Chain = c.previous[string(name)]
	if m.Chain == nil {
		m.Chain = new(engine.Chain)
	}
	if c.current == nil || len(c.current) == recentChains {
		c.previous = c.current
		c.current = make(map[string]*engine.Chain)
	}
	c.current[string(name)] = m.Chain
}

// isRefusedForGood reports whether a transform has refused a message. Later messages need not wait for such a one.
func isRefusedForGood(m *engine.Message) bool {
	r, isRejection := errors.AsType[rejection.Rejection](m.Refusals[engine.OnArrival])
	return isRejection && r.Kind == rejection.Refused
}
