package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
)

// abandonedStream is a stream whose creation has failed. Its store may have applied that all the same. The next start
// would then serve it, even after a second stream of its name has been created and deleted.
type abandonedStream struct {
	id    layout.StreamID
	name  Name
	store string
	mu    wait.Mutex // held during an attempt to discard it
}

// abandon deletes what a failed creation has left, as soon as the store allows that.
func (e *Engine) abandon(id layout.StreamID, n Name, store string) {
	a := &abandonedStream{id: id, name: n, store: store}
	e.abandoned.Store(id, a)
	e.tasks.Go(func() {
		backoff := wait.Backoff{First: minRetryDelay, Limit: maxReopenDelay}
		for e.ctx.Err() == nil && e.discard(e.ctx, a) != nil {
			wait.SleepOn(e.ctx, e.clock, backoff.Next())
		}
	})
}

// discardAbandoned precedes the creation of a stream. So a store has at most one abandoned stream of each name.
func (e *Engine) discardAbandoned(ctx context.Context, n Name, store string) error {
	for _, value := range e.abandoned.Range {
		if a := value.(*abandonedStream); a.name == n && a.store == store {
			return e.discard(ctx, a)
		}
	}
	return nil
}

func (e *Engine) discard(ctx context.Context, a *abandonedStream) error {
	if !a.mu.LockContext(ctx) {
		return ctx.Err()
	}
	defer a.mu.Unlock()
	if _, isPending := e.abandoned.Load(a.id); !isPending {
		return nil
	}
	// A store that a reload has removed is loaded as a whole when it returns, and so may serve the stream.
	_, isLoaded := e.liveCopy(a.id)
	if !isLoaded && slices.Contains(e.stores.Names(), a.store) {
		if err := e.discardFromStore(ctx, a); err != nil {
			return err
		}
	}
	e.abandoned.Delete(a.id)
	return nil
}

func (e *Engine) discardFromStore(ctx context.Context, a *abandonedStream) error {
	opened, err := e.stores.Open(ctx, a.store)
	if err != nil {
		return err
	}
	session := numbered(&opened)
	if err := errors.Join(session.Discard(ctx, a.id), storeio.Close(ctx, opened)); err != nil {
		return err
	}
	return e.forget(a.id)
}
