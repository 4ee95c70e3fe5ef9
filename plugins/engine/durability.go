package engine

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/storage"
)

// durableFront is a Front that knows whether its stream has to survive a restart.
type durableFront interface{ Durable() bool }

var errVolatileTarget = errors.New("the stream has to survive a restart, and that store keeps nothing")

// Volatile reports whether a store exists and loses everything when the process ends.
func (e *Engine) Volatile(ctx context.Context, store string) bool {
	session, err := e.stores.Open(ctx, store)
	if err != nil {
		return false
	}
	_ = closeSession(ctx, session) // nothing was written
	return session.Description.Capabilities&storage.Persistent == 0
}

// checkTarget refuses a move that would make a durable stream volatile. The front checks that when the move is
// requested, but the name may stand for another store by the time it is carried out.
func (s *Stream) checkTarget(target *Session) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	front, ok := s.front.(durableFront)
	if ok && s.lasting && target.Description.Capabilities&storage.Persistent == 0 && front.Durable() {
		return errVolatileTarget
	}
	return nil
}
