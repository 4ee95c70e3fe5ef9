package jetstream

import (
	"errors"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// accountRefusal describes a message that a stream has refused at its account's storage limit.
type accountRefusal struct {
	at   time.Time
	size int64
}

// fullRefusal describes a stream with `discard: new` when it refused a message at one of its own limits.
type fullRefusal struct {
	at              time.Time
	option          string // that sets the limit
	config          *api.StreamConfig
	messages, bytes uint64
}

// noteAccountFull counts a message for which the account has no room, and remembers it for doctor.
func (s *stream) noteAccountFull(c *api.StreamConfig, size int64) {
	s.js.refusals.add(c)
	s.refusedForAccount.Store(&accountRefusal{s.js.Clock.Now(), size})
}

// noteIfFull remembers a refusal for doctor, if its reason is that the stream is full.
func (s *stream) noteIfFull(err error) {
	var option string
	switch {
	case errors.Is(err, engine.ErrMaxMessages):
		option = "max_msgs"
	case errors.Is(err, engine.ErrMaxBytes):
		option = "max_bytes"
	default:
		return
	}
	state := s.engine.State()
	s.refusedAsFull.Store(&fullRefusal{s.js.Clock.Now(), option, s.Config(), state.Messages, state.Bytes})
}
