package consumer

import (
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// storedConfig is the document that the engine stores with a consumer's state.
type storedConfig struct {
	Created time.Time          `json:"created"`
	Config  api.ConsumerConfig `json:"config"`
	// Author is set if the metadata has a filter, a transform or an order. Without it they have no effect, as in the
	// earlier version that must then have stored them.
	Author *selector.Author `json:"author,omitempty"`
}

// encode requires a configuration that has passed [document.CheckStorable].
func (s *storedConfig) encode() []byte { return wire.MustMarshal(s) }

func decodeStoredConfig(text []byte) (*storedConfig, error) {
	stored := new(storedConfig)
	if err := document.Decode(text, stored); err != nil {
		return nil, err
	}
	return stored, document.CheckLevel(stored.Config.Metadata)
}

var startPolicies = map[api.DeliverPolicy]engine.Start{
	api.DeliverAll:             engine.StartWithAll,
	api.DeliverLast:            engine.StartWithLast,
	api.DeliverNew:             engine.StartWithNew,
	api.DeliverByStartSequence: engine.StartAtSequence,
	api.DeliverByStartTime:     engine.StartAtTime,
	api.DeliverLastPerSubject:  engine.StartWithLastPerSubject,
}

// engineSettings translates a consumer's configuration for the engine.
func (s *Set) engineSettings(stored *storedConfig) engine.ConsumerSettings {
	c := &stored.Config
	settings := storedSettings(c)
	settings.Selective = stored.Author != nil
	settings.Volatile = c.Direct || !s.clustered && (s.stream.Config().Storage == api.MemoryStorage || c.MemoryStorage)
	settings.Ordered = !settings.Volatile && isOrdered(c)
	return settings
}

// isOrdered reports whether a configuration is the one that clients use for ordered consumers, and so for watchers and
// key listings.
func isOrdered(c *api.ConsumerConfig) bool {
	return c.Durable == "" && c.AckPolicy == api.AckNone && c.MemoryStorage && c.Replicas == 1 &&
		(!c.Push() || c.FlowControl && c.DeliverGroup == "")
}

// storedSettings is engineSettings for a consumer whose state is stored with its stream.
func storedSettings(c *api.ConsumerConfig) engine.ConsumerSettings {
	settings := engine.ConsumerSettings{
		Start: startPolicies[c.DeliverPolicy], StartSeq: c.StartSequence, StartTime: c.Start(), Filters: c.Filters(),
		Paused: c.PauseUntil, Hidden: c.Direct, Passive: c.Metadata[metakey.Reader] != "",
	}
	switch c.AckPolicy {
	case api.AckNone:
		settings.Ack = engine.AckNone
		return settings
	case api.AckAll, api.AckFlowControl:
		settings.Ack = engine.AckAllBelow
	case api.AckExplicit:
		settings.Ack = engine.AckExplicit
	}
	settings.AckWait, settings.Backoff = c.AckWait, c.Backoff
	settings.MaxDeliver, settings.MaxPending = c.MaxDeliver, c.MaxAckPending
	if forwards(c) { // the forwarder applies these itself, and not to the time in which its target is away
		settings.AckWait = 0
		settings.Backoff = nil
		settings.MaxDeliver = 0
	}
	settings.DeadLetters = c.Metadata[metakey.DeadLetter] != ""
	return settings
}
