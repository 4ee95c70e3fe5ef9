package consumer

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// Delete deletes the named consumer, which may be offline, with its stored state.
func (s *Set) Delete(ctx context.Context, name string) error {
	return s.change(ctx, name, func() (bool, error) {
		err := s.deleteNamed(ctx, name)
		return err == nil, err
	})
}

// DeleteUnlessUpdated deletes the named consumer if it still has the very configuration that its Config has returned.
func (s *Set) DeleteUnlessUpdated(ctx context.Context, name string, config *api.ConsumerConfig) error {
	return s.change(ctx, name, func() (bool, error) {
		c, _ := s.Get(name) // nil if it is gone
		if c == nil || c.Config() != config {
			return false, nil
		}
		err := c.delete(ctx)
		return err == nil, err
	})
}

// deleteNamed requires the lock of the name.
func (s *Set) deleteNamed(ctx context.Context, name string) error {
	s.mu.RLock()
	c := s.byName[name]
	o, isOffline := s.offline[name]
	s.mu.RUnlock()
	switch {
	case c != nil:
		return c.delete(ctx)
	case !isOffline:
		return api.ErrConsumerNotFound
	}
	if err := o.engine.Delete(ctx); err != nil {
		return wire.ClientError(err, api.ErrConsumerStoreFailed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.offline, name)
	return nil
}

// delete requires the lock of the name.
func (c *Consumer) delete(ctx context.Context) error {
	if err := c.engine.Delete(ctx); err != nil {
		return err
	}
	c.stop(true)
	return nil
}

// deleteRetryDelay is the pause after a failure to delete an inactive consumer, as on a full disk.
const deleteRetryDelay = time.Second

// deleteInactive starts deleting a consumer that has reached its inactive threshold. It runs on the consumer's
// goroutine, which deletion needs and which therefore must not wait for it.
func (s *Set) deleteInactive(c *Consumer) {
	c.stopped = true
	go func() {
		defer s.lockName(c.name)()
		if current, _ := s.Get(c.name); current != c {
			return // already deleted
		}
		if err := c.delete(context.Background()); err != nil {
			retryAt := s.env.Now() + int64(deleteRetryDelay)
			s.env.Log.Warn("Failed to delete an inactive consumer", "consumer", c.name, "error", err)
			c.post(func() {
				c.stopped = false
				c.retryAt = retryAt
			})
		}
	}()
}

// StreamDeleted stops all consumers after the engine has deleted them with their stream.
func (s *Set) StreamDeleted() {
	for _, c := range s.All() {
		c.stop(true)
	}
}

// AnnounceShutdown ends the waiting pull requests, whose clients are about to be disconnected. It returns when their
// statuses are sent or ctx ends.
func (s *Set) AnnounceShutdown(ctx context.Context) {
	s.callAll(ctx, func(c *Consumer) {
		if c.pull != nil {
			c.pull.Stop(false)
			c.flushOutbox()
		}
	})
}

// Close stops serving all consumers. The engine keeps their state.
func (s *Set) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	for _, c := range s.All() {
		c.stop(false)
	}
}

// stop removes the consumer from its set and returns when its waiting clients have been sent a final status.
func (c *Consumer) stop(deleted bool) {
	c.unsubscribe()
	c.set.remove(c)
	c.cancel() // interrupts a read from the store
	c.call(func() {
		c.stopped = true
		c.selector.Close()
		if d := c.deadLetters.Load(); d != nil {
			d.copier.reset()
		}
		if f := c.forwarder.Load(); f != nil {
			f.copier.reset()
		}
		c.demand.Stop(deleted)
		c.flushOutbox()
		c.env.Wheel.Stop(&c.timer)
	})
	if deleted {
		c.adviseAction("DELETED", "delete")
	}
}
