package consumer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// update checks and applies a resolved configuration from a create request, and reports whether that took a commit. The
// caller has locked the name.
func (c *Consumer) update(
	ctx context.Context, config *api.ConsumerConfig, admitted *selector.Selector, action api.ConsumerAction,
) (committed bool, err error) {
	old := c.Config()
	config.PauseUntil = old.PauseUntil // only Pause changes it
	if action == api.CreateOnly {
		if !c.reportedConfig().Same(config) {
			return false, api.ErrConsumerAlreadyExists
		}
		return false, nil
	}
	config.Stamp()
	release, err := c.set.claims.claim(config, func(claimed configSet) error { return c.checkUpdate(config, claimed) })
	if err != nil {
		return false, err
	}
	defer release()
	if config.DeliverSubject != old.DeliverSubject && c.env.Broker.Interested(c.env.Account, old.DeliverSubject) {
		return false, api.ErrConsumerNameExist
	}
	return c.reconfigure(ctx, config, authorOf(admitted), admitted)
}

// checkUpdate returns an error if a configuration cannot replace the current one, beside the stream's other consumers
// and the claimed ones.
func (c *Consumer) checkUpdate(config *api.ConsumerConfig, claimed configSet) error {
	s, old := c.set, c.Config()
	competes := s.stream.Config().Retention == api.WorkQueueRetention && !isOfSource(config)
	if competes && !sameFilters(old, config) { // stored consumers may overlap
		if err := config.CheckUnique(s.competitors(config, c, claimed)); err != nil {
			return err
		}
	}
	if err := old.CheckUpdate(config); err != nil {
		return err
	}
	oldTier, _ := s.stream.ConsumerTier(old.Replicas)
	if tier, _ := s.stream.ConsumerTier(config.Replicas); tier != oldTier && s.tierIsFull(config, claimed) {
		return api.ErrMaximumConsumersLimit
	}
	return nil
}

// reconfigure applies a configuration that may replace the current one. It stores it unless the engine has the same,
// and reports whether it did. The caller has locked the name.
func (c *Consumer) reconfigure(
	ctx context.Context, config *api.ConsumerConfig, author *selector.Author, admitted *selector.Selector,
) (committed bool, err error) {
	if err := document.CheckStorable(config); err != nil {
		return false, err
	}
	stored := &storedConfig{Created: c.created, Config: *config, Author: author}
	old := c.Config()
	// The consumer takes no step and handles no event between the engine's change and its own. So nothing that the new
	// settings cause is handled under the old configuration.
	c.call(func() {
		committed, err = c.engine.UpdateIfChanged(ctx, c.nextSettings(stored), stored.encode())
		if err == nil {
			c.followUpdate(old, config, author, admitted)
		}
	})
	if err != nil {
		return false, err
	}
	c.set.reindex(c, old)
	return committed, nil
}

// followUpdate replaces old with a configuration that the engine already has. It runs on the consumer's goroutine.
func (c *Consumer) followUpdate(old, config *api.ConsumerConfig, author *selector.Author, admitted *selector.Selector) {
	c.applyConfig(config)
	c.applySelection(config, author, admitted)
	if old.DeliverSubject != config.DeliverSubject {
		c.set.interest.move(c, old.DeliverSubject, config.DeliverSubject)
		c.engine.RedeliverPending()
	}
	c.activeAt.Store(c.env.Now()) // unlike touch, this goes on waiting for a migrated consumer's first client
	c.updateBound()
}

// nextSettings returns the engine's settings for an update. It runs on the consumer's goroutine.
func (c *Consumer) nextSettings(stored *storedConfig) engine.ConsumerSettings {
	settings := c.set.engineSettings(stored)
	settings.FormerFilters = c.formerFilters(&stored.Config)
	if c.keptUntil.Load() != 0 {
		settings.KeptUntil = c.engine.Settings().KeptUntil
	}
	return settings
}

// Pause suspends delivery until a time. The zero time resumes it.
func (c *Consumer) Pause(ctx context.Context, until time.Time) error {
	return c.set.change(ctx, c.name, func() (bool, error) {
		config := *c.Config()
		changed := !config.PauseUntil.Equal(until)
		config.PauseUntil = until
		config.Stamp()
		committed, err := c.reconfigure(ctx, &config, c.author.Load(), nil)
		if err == nil && changed {
			c.advisePause(until)
		}
		return committed, err
	})
}

// Unpin releases the pinned client of a priority group.
func (c *Consumer) Unpin(group string) (err error) {
	c.call(func() { // on the consumer's goroutine no update can remove the groups after the check
		if !slices.Contains(c.Config().PriorityGroups, group) {
			err = api.ErrConsumerInvalidPriorityGroup
			return
		}
		c.pull.Unpin()
	})
	return err
}

// Reset forgets all deliveries and restarts at a stream sequence, or after the ack floor if seq is 0. It returns the
// consumer's info with the position of the restart, even if a waiting client has had messages since.
func (c *Consumer) Reset(ctx context.Context, seq uint64) (*api.ConsumerInfo, error) {
	defer c.set.lockName(c.name)()
	if seq == 0 {
		seq = c.engine.State().Floor.Stream + 1
	} else if err := c.checkReset(ctx, seq); err != nil {
		return nil, err
	}
	c.activeAt.Store(c.env.Now()) // the reset ends the ack waits that may have kept the consumer
	restart := api.SequencePair{Stream: seq - 1}
	var err error
	c.call(func() { // so that nothing is delivered between the engine's reset and its own
		err = c.engine.Reset(ctx, seq)
		if err != nil {
			return
		}
		restart.Consumer = c.engine.State().Delivered.Consumer // 1 if dead letters still wait, and otherwise 0
		c.ackedAt.Store(0)
		c.deliveredAt = 0
		c.deadLetters.Load().dropFrom(seq)
		if f := c.activeForwarder(); f != nil {
			f.restart()
		}
		if c.push != nil {
			c.push.ResetFlow()
		}
	})
	if err != nil {
		return nil, api.ErrConsumerInvalidReset.With(err)
	}
	info := c.Info()
	info.Delivered = restart
	info.AckFloor = restart
	return info, nil
}

// checkReset rejects a reset that could deliver messages which the deliver policy excludes.
func (c *Consumer) checkReset(ctx context.Context, seq uint64) error {
	switch config := c.Config(); config.DeliverPolicy {
	case api.DeliverAll:
		return nil
	case api.DeliverByStartSequence:
		if seq < config.StartSequence {
			return api.ErrConsumerInvalidReset.With("below start seq")
		}
		return nil
	case api.DeliverByStartTime:
		first, err := firstSequenceSince(ctx, c.engine.Stream(), config.Start())
		if err == nil && seq < first {
			err = api.ErrConsumerInvalidReset.With("below start time")
		}
		return err
	}
	return api.ErrConsumerInvalidReset.With("not allowed")
}

// firstSequenceSince returns the sequence of the first message stored at or after t, or the next sequence if none was.
func firstSequenceSince(ctx context.Context, stream *engine.Stream, t time.Time) (uint64, error) {
	var page storage.Frame
	_, err := stream.Get(ctx, &engine.Lookup{Select: engine.From, Since: t}, &page)
	if errors.Is(err, engine.ErrNotFound) {
		return stream.State().Last + 1, nil
	}
	if err != nil {
		return 0, err
	}
	return page.Records[0].Seq, nil
}
