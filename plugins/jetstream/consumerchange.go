package jetstream

import (
	"context"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// configure gives the consumer another configuration, which is complete and may take the place of its own.
func (c *consumer) configure(ctx context.Context, config *api.ConsumerConfig) error {
	if err := checkStorable(config); err != nil {
		return err
	}
	document := consumerDocument{Created: c.created, Config: *config}
	if err := c.engine.Update(ctx, settings(config, c.stream.volatile()), document.encode()); err != nil {
		return err
	}
	if old := c.config.Load().DeliverSubject; old != config.DeliverSubject {
		c.stream.owner.listeners.watch(c, config.DeliverSubject, old)
		c.engine.Repeat()
	}
	c.ask(func() {
		c.adopt(config)
		c.used.Store(c.stream.now())
		c.recheck()
	})
	return nil
}

// pause has nothing delivered until a time; the zero time lets it go on.
func (s *consumers) pause(ctx context.Context, c *consumer, until time.Time) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	config := *c.config.Load()
	changed := !config.PauseUntil.Equal(until)
	config.PauseUntil = until
	config.Stamp()
	if err := c.configure(ctx, &config); err != nil {
		return err
	}
	if changed {
		c.tellPause(until)
	}
	return nil
}

// recheck finds out whether somebody listens at the subject of a push consumer.
func (c *consumer) recheck() {
	if c.push == nil {
		return
	}
	config, now := c.config.Load(), c.stream.now()
	active := c.stream.broker.Listens(c.stream.account, config.DeliverSubject, config.DeliverGroup)
	if !active && c.push.active {
		c.used.Store(now)
	}
	c.push.activate(active, now)
}
