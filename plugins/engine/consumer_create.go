package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// consumerDocument is what the store knows of a consumer besides the log.
type consumerDocument struct {
	Number   uint64
	Since    uint64 // the record of the log from which on it is about this consumer and these settings
	Created  time.Time
	Settings ConsumerSettings
	Config   []byte // the front's
}

// documentLocked has a step keep what is said of the consumer. Its latest image is in the same step.
func (c *Consumer) documentLocked(st *step) {
	c.revision++
	value, err := json.Marshal(consumerDocument{c.number, c.image, c.created, c.settings, c.config})
	if err != nil {
		panic(fmt.Sprintf("a consumer's settings cannot be written: %v", err)) // they are plain values
	}
	c.stream.putLocked(st, storage.Document{Key: c.stream.id.consumer(c.name), Value: value, Revision: c.revision}, &c.spare)
}

// AddConsumer makes a consumer and returns when it is durable. The config is a document of the front's own that is kept with it.
func (s *Stream) AddConsumer(ctx context.Context, name string, settings ConsumerSettings, config []byte) (*Consumer, error) {
	from := uint64(0)
	if settings.Start == StartAtTime {
		var err error
		if from, err = s.since(ctx, settings.StartTime); err != nil {
			return nil, err
		}
	}
	return s.create(ctx, name, settings, config, func(c *Consumer) {
		if settings.Start == StartAtTime {
			from = max(from, s.state.First)
		} else {
			from = c.startLocked()
		}
		c.ledger = newLedger(settings.terms(), from)
		if settings.Start == StartWithLastPerSubject {
			c.chooseLocked()
		}
	})
}

// create makes a consumer, which begins with the ledger that begin gives it.
func (s *Stream) create(ctx context.Context, name string, settings ConsumerSettings, config []byte, begin func(*Consumer)) (*Consumer, error) {
	s.mu.Lock()
	if err := cmp.Or(s.addableLocked(name), s.checkConsumerLocked(name, settings, config)); err != nil {
		s.mu.Unlock()
		return nil, err
	}
	s.consumers.last++
	c := &Consumer{
		stream: s, name: name, created: s.engine.clock.Now(), number: s.consumers.last,
		settings: settings, config: config, filter: s.index.filter(settings.Filters),
	}
	begin(c)
	c.attach()
	s.consumers.enter(c)
	c.movedLocked()
	if settings.Volatile {
		s.mu.Unlock()
		return c, nil
	}
	if err := c.keepLocked(ctx); err != nil {
		return nil, fmt.Errorf("creating consumer %q: %w", name, err)
	}
	return c, nil
}

func (s *Stream) addableLocked(name string) error {
	if s.stopped != nil {
		return s.stopped
	}
	if s.consumers.byName[name] != nil {
		return fmt.Errorf("%w: %q", ErrConsumerExists, name)
	}
	return nil
}

// attach makes the ledger tell what the consumer needs to know.
func (c *Consumer) attach() {
	c.ledger.tells = c.stream.settings.Retention != Limits
	if !c.settings.Volatile {
		c.ledger.log = &c.changes
	}
}

// keepLocked writes document and image of the consumer, unlocks the stream, and waits until they are durable.
func (c *Consumer) keepLocked(ctx context.Context) error {
	s := c.stream
	st := s.openLocked()
	c.writeLocked(st)
	c.documentLocked(st)
	return s.finishLocked(ctx)
}
