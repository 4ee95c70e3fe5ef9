package jetstream

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// create makes a consumer, or updates the one that has its name. It returns the consumer as it was before it delivered anything.
func (s *consumers) create(by *request, r *api.ConsumerCreateRequest) (*api.ConsumerInfo, error) {
	config := r.Config
	place := s.stream.consumerPlace()
	if err := config.Complete(place, r.Pedantic); err != nil {
		return nil, err
	}
	if err := checkStorable(&config); err != nil {
		return nil, err
	}
	if err := config.Check(place); err != nil {
		return nil, err
	}
	if err := checkDeadLetters(&config, place.Stream); err != nil {
		return nil, err
	}
	s.changing.Lock()
	defer s.changing.Unlock()
	switch old, err := s.get(config.Name); {
	case err == nil:
		info, err := s.update(by, old, &config, r.Action)
		if err == nil && info.Paused {
			old.tellPause(config.PauseUntil)
		}
		return info, err
	case !errors.Is(err, api.ErrConsumerNotFound):
		return nil, err
	}
	if r.Action == api.UpdateOnly {
		return nil, api.ErrConsumerDoesNotExist
	}
	if err := s.admit(&config, place.Stream); err != nil {
		return nil, err
	}
	config.Stamp()
	return s.start(by, &config)
}

// admit tells why the stream has no room for another consumer.
func (s *consumers) admit(config *api.ConsumerConfig, stream *api.StreamConfig) error {
	if limit := s.stream.maxConsumers(); limit > 0 && countsForLimit(config) && s.counted() >= limit {
		return api.ErrMaximumConsumersLimit
	}
	if stream.Retention == api.WorkQueueRetention {
		if err := config.CheckWorkQueue(s.configs("")); err != nil {
			return err
		}
	}
	if len(config.Durable) > maxConsumerName {
		return api.ErrConsumerNameTooLong.With(maxConsumerName)
	}
	if len(config.Name) > maxConsumerName {
		return api.ErrConsumerCreate.With("error creating store for consumer: its name is too long")
	}
	return nil
}

const maxConsumerName = 255

// countsForLimit reports whether a consumer counts towards max_consumers. Those of mirrors and sources do not.
func countsForLimit(c *api.ConsumerConfig) bool { return !c.Direct && !c.Sourcing }

// counted returns the number of consumers that count towards max_consumers.
func (s *consumers) counted() (n int) {
	for config := range s.configs("") {
		if countsForLimit(config) {
			n++
		}
	}
	return n
}

// configs are the configurations of all consumers but one.
func (s *consumers) configs(but string) iter.Seq[*api.ConsumerConfig] {
	return func(yield func(*api.ConsumerConfig) bool) {
		s.mu.RLock()
		defer s.mu.RUnlock()
		for name, c := range s.byName {
			if name != but && !yield(c.config.Load()) {
				return
			}
		}
	}
}

// start makes a consumer. It delivers as soon as whoever asked for it was told of it.
func (s *consumers) start(by *request, config *api.ConsumerConfig) (*api.ConsumerInfo, error) {
	name := config.Name
	for name == "" {
		name = randomName()
		if _, err := s.get(name); err == nil {
			name = ""
		}
	}
	document := consumerDocument{Created: time.Unix(0, s.stream.now()).UTC(), Config: *config}
	e, err := s.stream.engine.AddConsumer(by, name, settings(config, s.stream.volatile()), document.encode())
	if err != nil {
		return nil, clientError(err, api.ErrConsumerCreate)
	}
	c := newConsumer(s.stream, e, &document)
	info := c.describe()
	s.add(c)
	if err := c.listen(); err != nil {
		return nil, clientError(err, api.ErrConsumerCreate)
	}
	by.afterwards = func() { c.do(c.recheck) }
	c.tellAction("CREATED", "create")
	if instantOf(config.PauseUntil) > s.stream.now() {
		c.tellPause(config.PauseUntil)
	}
	return info, nil
}

// randomName is for consumers that nobody gave a name.
func randomName() string {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	name := make([]byte, 8)
	for i := range name {
		name[i] = letters[rand.IntN(len(letters))]
	}
	return string(name)
}

// update gives a consumer another configuration.
func (s *consumers) update(ctx context.Context, c *consumer, config *api.ConsumerConfig, action api.ConsumerAction) (*api.ConsumerInfo, error) {
	old := c.config.Load()
	config.PauseUntil = old.PauseUntil
	if action == api.CreateOnly {
		if !old.Same(config) {
			return nil, api.ErrConsumerAlreadyExists
		}
		return c.info(), nil
	}
	if s.stream.configuration().Retention == api.WorkQueueRetention && len(config.Filters()) > 0 {
		if err := config.CheckUnique(s.configs(c.name)); err != nil {
			return nil, err
		}
	}
	if err := old.CheckUpdate(config); err != nil {
		return nil, err
	}
	if config.DeliverSubject != old.DeliverSubject && s.stream.broker.Interested(s.stream.account, old.DeliverSubject) {
		return nil, api.ErrConsumerNameExist
	}
	config.Stamp()
	if err := c.configure(ctx, config); err != nil {
		return nil, clientError(err, api.ErrConsumerCreate)
	}
	return c.info(), nil
}
