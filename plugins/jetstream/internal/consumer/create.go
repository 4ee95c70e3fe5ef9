package consumer

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"strings"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/document"
	"github.com/trellismq/trellis/plugins/jetstream/internal/selector"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// maxNameLength is the longest consumer name, in bytes.
const maxNameLength = 255

// Created is the result of [Set.Create].
type Created struct {
	// Info describes a new consumer before its first delivery.
	Info *api.ConsumerInfo
	// Activate starts delivery. Call it after sending the response, so that no message overtakes the response. It is
	// nil if an existing consumer was updated.
	Activate func()
	// Unchanged says that the consumer existed with the requested configuration.
	Unchanged bool
}

// Requester is who asks for a consumer.
type Requester struct {
	Client  func() *api.ClientInfo
	Rights  rights.Set // the subjects on which it may publish
	Imports bool       // it belongs to another account
	Limits  jsrights.Limits
}

type createRequest struct {
	*api.ConsumerCreateRequest
	by Requester
}

// Create creates a consumer, or updates the one of the same name.
func (s *Set) Create(ctx context.Context, request *api.ConsumerCreateRequest, by Requester) (Created, error) {
	r := &createRequest{request, by}
	if err := s.checkKind(&r.Config, by.Limits); err != nil {
		return Created{}, err
	}
	if r.Config.Direct && r.Config.Sourcing && r.Config.Name != "" {
		return s.createForSource(ctx, r)
	}
	return s.createOrUpdate(ctx, r)
}

// createOrUpdate first does the checks that need no lock. The choice between creating and updating needs the lock of
// the name, so that no other request changes the consumer in between.
func (s *Set) createOrUpdate(ctx context.Context, r *createRequest) (Created, error) {
	config := r.Config
	rules := s.stream.ConsumerRules(config.Replicas)
	if err := resolveConfig(s.env.Log, &config, rules, r.Pedantic); err != nil {
		return Created{}, err
	}
	// The filter, transform and order must be valid and fit the memory budget. admitted holds their memory meanwhile.
	admitted, err := s.checkSelection(&config, r.by.Client)
	if err != nil {
		return Created{}, err
	}
	defer admitted.Close()
	name := config.Name
	if name == "" {
		name = s.unusedName()
	}
	denied := s.deniedDestinations(&config, r.by)

	// An answer without a commit may rest on outdated state, so change then confirms that this server still leads.
	var result Created
	apply := func() (committed bool, err error) {
		if err := s.checkLimits(name, &config, r.by.Limits); err != nil {
			return false, err
		}
		// This needs the lock, because a denied destination is allowed if the existing consumer already sends the same
		// messages there.
		if err := s.checkRights(name, r.by.Limits.Owner, &config, denied); err != nil {
			return false, err
		}
		if err := s.settleOwner(ctx, name, &config, r); err != nil {
			return false, err
		}
		existing, err := s.findTarget(name, r, rules.Stream)
		switch {
		case err != nil:
			return false, err
		case existing == nil:
			result, err = s.createNew(ctx, name, &config, admitted, rules.Stream)
			return err == nil, err
		default:
			result, committed, err = existing.answerUpdate(ctx, &config, admitted, r.Action)
			return committed, err
		}
	}
	err = s.change(ctx, name, apply)
	for errors.Is(err, api.ErrMaximumConsumersLimit) && ctx.Err() == nil {
		hasDeleted := s.makeRoom(ctx, &config, r.by.Limits)
		if !hasDeleted {
			break
		}
		err = s.change(ctx, name, apply)
	}
	return result, err
}

// unusedName returns a random name that no consumer has now.
func (s *Set) unusedName() string {
	for {
		name := wire.RandomName()
		if _, err := s.Get(name); err != nil {
			return name
		}
	}
}

// findTarget returns the existing consumer that a request applies to, nil if the request creates one, or the error that
// refuses the request. The caller has locked the name.
func (s *Set) findTarget(name string, r *createRequest, stream *api.StreamConfig) (*Consumer, error) {
	existing, err := s.Get(name)
	missing := errors.Is(err, api.ErrConsumerNotFound)
	switch {
	case s.resigned:
		// This server no longer leads the stream. This set has given up its consumers, so each would seem to be
		// missing.
		return nil, api.ErrClusterNotAvailable
	case missing && r.Action == api.UpdateOnly:
		// The client has forbidden a new consumer.
		return nil, api.ErrConsumerDoesNotExist
	case missing:
		return nil, nil
	case err != nil:
		// The consumer is offline, because this version cannot read its configuration. It stays untouched until it is
		// deleted.
		return nil, err
	case r.Action == api.CreateOnly && !s.clustered && omitsThreshold(&r.Config, stream):
		// To a single nats-server, such a request differs from every stored consumer, even from the one that the same
		// request has created. Clients rely on this error; see omitsThreshold.
		return nil, api.ErrConsumerAlreadyExists
	default:
		// That includes CreateOnly: a repeated request succeeds if its configuration is the same, and changes nothing.
		return existing, nil
	}
}

// answerUpdate is update with the result for the requester.
func (c *Consumer) answerUpdate(
	ctx context.Context, config *api.ConsumerConfig, admitted *selector.Selector, action api.ConsumerAction,
) (result Created, committed bool, err error) {
	committed, err = c.update(ctx, config, admitted, action)
	if err != nil {
		return Created{}, false, err
	}
	info := c.Info()
	if info.Paused { // an update never changes a pause, but nats-server announces it again
		c.advisePause(config.PauseUntil)
	}
	return Created{Info: info, Unchanged: !committed}, committed, nil
}

// omitsThreshold reports whether a request leaves the inactive threshold of an ephemeral consumer to the server's
// default. A single nats-server applies that default only to the stored consumer, so the same request then differs from
// it. Clients rely on the error to find that a name is taken.
func omitsThreshold(requested *api.ConsumerConfig, stream *api.StreamConfig) bool {
	return requested.Durable == "" && requested.InactiveThreshold <= 0 && stream.ConsumerLimits.InactiveThreshold <= 0
}

// resolveConfig fills in the defaults of a configuration and validates it.
func resolveConfig(log *slog.Logger, config *api.ConsumerConfig, rules *api.ConsumerPlace, pedantic bool) (err error) {
	defer panics.Recover(panics.Slog(log), &err)
	// A client that edits a consumer sends back the metadata of an info.
	maps.DeleteFunc(config.Metadata, func(key, _ string) bool { return strings.HasPrefix(key, api.ReportPrefix) })
	if err := config.Complete(rules, pedantic); err != nil {
		return err
	}
	if err := document.CheckStorable(config); err != nil {
		return err
	}
	if err := config.Check(rules); err != nil {
		return err
	}
	return checkDeadLetterSubject(config, rules.Stream)
}

// checkNew returns an error if the stream cannot have this consumer in addition to its others and the claimed ones.
func (s *Set) checkNew(config *api.ConsumerConfig, stream *api.StreamConfig, claimed configSet) error {
	if s.streamIsFull(config, claimed) || s.tierIsFull(config, claimed) {
		return api.ErrMaximumConsumersLimit
	}
	if err := s.checkDownstreams(config, claimed); err != nil {
		return err
	}
	if stream.Retention == api.WorkQueueRetention {
		if err := config.CheckWorkQueue(s.competitors(config, nil, claimed)); err != nil {
			return err
		}
	}
	if len(config.Durable) > maxNameLength {
		return api.ErrConsumerNameTooLong.With(maxNameLength)
	}
	if len(config.Name) > maxNameLength {
		return api.ErrConsumerCreate.With("error creating store for consumer: its name is too long")
	}
	return nil
}

// createNew stores and subscribes a consumer with a resolved configuration. The caller has locked the name.
func (s *Set) createNew(
	ctx context.Context, name string, config *api.ConsumerConfig, admitted *selector.Selector,
	stream *api.StreamConfig,
) (Created, error) {
	config.Stamp()
	release, err := s.claims.claim(config, func(claimed configSet) error { return s.checkNew(config, stream, claimed) })
	if err != nil {
		return Created{}, err
	}
	defer release()
	stored := storedConfig{Created: s.env.Time.Wall().UTC(), Config: *config, Author: authorOf(admitted)}
	e, err := s.stream.Engine().AddConsumer(ctx, name, s.engineSettings(&stored), stored.encode())
	if err != nil {
		return Created{}, err
	}
	c := newConsumer(s, e, &stored, admitted)
	info := c.info() // no other goroutine knows the consumer yet
	s.add(c)
	if err := c.subscribe(); err != nil {
		return Created{}, err
	}
	c.adviseAction("CREATED", "create")
	if config.PauseUntil.After(s.env.Time.Wall()) {
		c.advisePause(config.PauseUntil)
	}
	return Created{Info: info, Activate: c.activate}, nil
}
