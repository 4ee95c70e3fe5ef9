package jetstream

import (
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// recallHeaders gives the headers of stored copies the effect that an update has switched on. It must precede the
// subscriptions of a promoted mirror. A failure is only logged, because the update is already stored.
func (s *stream) recallHeaders(old, c *api.StreamConfig) {
	if c.Sealed {
		return
	}
	ctx := s.js.ctx // not that of the request, since repeating the update would change nothing
	if old.Mirror != nil && c.Mirror == nil {
		err := s.engine.RecallIDs(ctx, func(block []byte) []byte { return header.Get(block, wire.HeaderMsgID) })
		if err != nil {
			s.Log.Error("The promoted mirror may store duplicates of the messages that it copied", "error", err)
		}
	}
	if !old.AllowMsgTTL && c.AllowMsgTTL {
		err := s.engine.RecallTTLs(ctx, func(block []byte) time.Duration { return storedTTL(c, block) })
		if err != nil {
			s.Log.Error("Messages that were copied before allow_msg_ttl was set may not expire", "error", err)
		}
	}
}

// storedTTL returns the lifetime that the header of a stored message asks for, or 0.
func storedTTL(c *api.StreamConfig, block []byte) time.Duration {
	text := header.Get(block, wire.HeaderTTL)
	if len(text) == 0 {
		return 0
	}
	ttl, err := wire.ParseTTL(text)
	if err != nil {
		return 0
	}
	if expiresBeforeMarker(c, ttl) {
		return c.MarkerTTL.Truncate(time.Second)
	}
	return ttl
}
