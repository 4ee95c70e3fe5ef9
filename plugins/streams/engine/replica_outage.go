package engine

import (
	"context"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/catchup"
)

// outageHandler is a Replicator that can pass the leadership to a replica whose store works.
type outageHandler interface {
	// HandleOutage is called repeatedly, one call at a time, while messages are unavailable. canRead reports whether
	// the replica that answers a function like Replicator.Ask can read them.
	HandleOutage(ctx context.Context, canRead func(ask catchup.Call) bool)
}

// reportOutage tells a replica's replicator of messages that its store fails to read. Damage is repaired instead.
func (s *Stream) reportOutage(ctx context.Context) {
	s.mu.Lock()
	r := s.replica
	s.mu.Unlock()
	unavailable, cause := s.store.Losses.Unavailable()
	if _, damaged := catchup.DamageIn(cause); r == nil || damaged || len(unavailable) == 0 {
		return
	}
	handler, handles := r.replicator.(outageHandler)
	if !handles {
		return
	}
	handler.HandleOutage(ctx, func(ask catchup.Call) bool {
		ctx, cancel := context.WithTimeout(ctx, repairTimeout)
		defer cancel()
		return r.copier(nil).CanRead(ctx, ask, unavailable[0])
	})
}
