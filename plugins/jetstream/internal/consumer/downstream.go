package consumer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A downstream is a mirror or source that copies this stream, which is its upstream. The kind of its consumer follows
// from the stream's retention.

// downstreamPatience is how long a downstream may take to ask for the consumer that a change of retention gave it.
const downstreamPatience = time.Hour

// createForSource creates the consumer through which a mirror or source copies this stream.
//
// With limits retention, each attempt gets a direct consumer of its own. With interest or work queue retention that
// would lose messages between attempts, so the consumer is durable and acknowledges by flow control. A repeated request
// rewinds it to its ack floor.
func (s *Set) createForSource(ctx context.Context, r *createRequest) (Created, error) {
	s.retentionMu.RLock()
	defer s.retentionMu.RUnlock()
	c := &r.Config
	if stream := s.stream.Config(); stream.Retention == api.LimitsRetention {
		durable := c.Name
		c.Name += "-" + wire.RandomName()
		if limit := stream.ConsumerLimits.InactiveThreshold; limit > 0 {
			c.InactiveThreshold = min(c.InactiveThreshold, limit)
		}
		created, err := s.createOrUpdate(ctx, r)
		if err == nil {
			err = s.deleteDurable(ctx, durable)
		}
		return created, err
	}
	makeDurable(c)
	existing, err := s.GetOwned(c.Name, "")
	if err != nil {
		created, err := s.createOrUpdate(ctx, r)
		if err == nil {
			err = s.deleteSuperseded(ctx, c)
		}
		return created, err
	}
	old := existing.Config()
	c.DeliverPolicy = old.DeliverPolicy
	c.StartSequence = old.StartSequence
	c.StartTime = old.StartTime
	result, err := s.createOrUpdate(ctx, r)
	if err != nil {
		return result, err
	}
	result.Unchanged = false
	result.Info, err = existing.Reset(ctx, 0)
	return result, err
}

// makeDurable turns the consumer that a mirror or source requests into one that acknowledges by flow control.
func makeDurable(c *api.ConsumerConfig) {
	c.Direct = false
	c.Durable = c.Name
	c.AckPolicy = api.AckFlowControl
	c.AckWait = 0
	c.MaxDeliver = 0
	c.InactiveThreshold = 0
}

// deleteSuperseded deletes the consumer that a source had under nats-server, which a backup restores with the upstream.
// The source now uses c, so the old one would retain messages for ever.
func (s *Set) deleteSuperseded(ctx context.Context, c *api.ConsumerConfig) error {
	source := func(key string) string { return c.Metadata[wire.SourceMetadataPrefix+key] }
	name := wire.NATSSourceConsumer(source("stream"), source("acc"), source("domain"), "")
	old, err := s.Get(name)
	if err != nil || name == c.Name || !old.Config().Sourcing || !slices.Equal(old.Config().Filters(), c.Filters()) {
		return nil
	}
	return s.Delete(ctx, name)
}

// deleteDurable deletes the consumer that a downstream had before the stream got limits retention, if there is one.
func (s *Set) deleteDurable(ctx context.Context, name string) error {
	old, err := s.Get(name)
	if err != nil || !old.isDurableOfDownstream() {
		return nil
	}
	if err := s.Delete(ctx, name); !errors.Is(err, api.ErrConsumerNotFound) {
		return err
	}
	return nil
}

func (c *Consumer) isDurableOfDownstream() bool {
	return c.Config().Sourcing && c.Config().AckPolicy == api.AckFlowControl
}

// downstreamName returns the name that a downstream has requested for this consumer, if that is a direct one.
func (c *Consumer) downstreamName() (name string, ok bool) {
	config := c.Config()
	end := strings.LastIndexByte(config.Name, '-')
	if !config.Direct || !config.Sourcing || end <= 0 {
		return "", false
	}
	return config.Name[:end], true
}

// RetentionChange is a change from limits to interest retention or back, whose configuration is not stored yet. The
// requests of downstreams wait until Finish or Abort ends it.
type RetentionChange struct {
	set   *Set
	next  *api.StreamConfig
	added []string // the consumers that were created for it
}

// BeginRetentionChange prepares the consumers for the retention of next. requests are those that the downstreams in the
// stream's account make, which may have no consumer at the moment. After an error, the change has ended.
//
// Interest retention removes the messages that no consumer retains. So each downstream gets its durable consumer first.
func (s *Set) BeginRetentionChange(
	ctx context.Context, next *api.StreamConfig, requests []*api.ConsumerConfig,
) (*RetentionChange, error) {
	s.retentionMu.Lock()
	change := &RetentionChange{set: s, next: next}
	if next.Retention == api.LimitsRetention {
		return change, nil
	}
	var err error
	change.added, err = s.retainForDownstreams(ctx, next, requests)
	if err != nil {
		change.Abort(ctx)
		return nil, err
	}
	return change, nil
}

// Finish has the downstreams ask for their consumers again. The new configuration is stored.
func (c *RetentionChange) Finish(ctx context.Context) {
	defer c.set.retentionMu.Unlock()
	c.set.restartDownstreams(ctx, c.next)
}

// Abort deletes the consumers that were created for the change. The stream has kept its configuration.
func (c *RetentionChange) Abort(ctx context.Context) {
	defer c.set.retentionMu.Unlock()
	for _, name := range c.added {
		_ = c.set.Delete(ctx, name) // otherwise it is deleted as inactive
	}
}

// retainForDownstreams creates the durable consumers that downstreams lack, and returns their names.
func (s *Set) retainForDownstreams(
	ctx context.Context, next *api.StreamConfig, requests []*api.ConsumerConfig,
) (added []string, err error) {
	byName := make(map[string]*api.ConsumerConfig)
	for _, request := range requests {
		byName[request.Name] = durableFor(request.Name, request, 0)
	}
	for _, c := range s.All() { // a consumer knows better how far its downstream has come
		if name, ok := c.downstreamName(); ok {
			byName[name] = durableFor(name, c.Config(), c.confirmedTo.Load())
		}
	}
	threshold := min(downstreamPatience, cmp.Or(next.ConsumerLimits.InactiveThreshold, downstreamPatience),
		cmp.Or(s.stream.Config().ConsumerLimits.InactiveThreshold, downstreamPatience))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if _, err := s.Get(name); !errors.Is(err, api.ErrConsumerNotFound) {
			continue
		}
		request := &api.ConsumerCreateRequest{Config: *byName[name]}
		request.Config.InactiveThreshold = threshold // the downstream's own request removes it
		created, err := s.createOrUpdate(ctx, &createRequest{request, Requester{Rights: rights.All()}})
		if errors.Is(err, api.ErrStreamInvalidConfig) { // the downstream's request would be refused too
			continue
		}
		if err != nil {
			return added, About(name, err)
		}
		added = append(added, name)
		if created.Activate != nil {
			created.Activate()
		}
	}
	return added, nil
}

// durableFor returns the durable consumer of a downstream that has made a request, and has stored the messages up to
// the sequence confirmedTo. That is 0 if unknown. The consumer delivers nothing until the downstream names its own
// subject.
func durableFor(name string, request *api.ConsumerConfig, confirmedTo uint64) *api.ConsumerConfig {
	c := &api.ConsumerConfig{
		Name: name, Sourcing: true, DeliverSubject: "$JS.S." + wire.RandomName(), Metadata: make(map[string]string),
		FilterSubject: request.FilterSubject, FilterSubjects: request.FilterSubjects,
		DeliverPolicy: request.DeliverPolicy, StartSequence: request.StartSequence, StartTime: request.StartTime,
	}
	for key, value := range request.Metadata {
		if strings.HasPrefix(key, wire.SourceMetadataPrefix) || strings.HasPrefix(key, wire.MirrorMetadataPrefix) {
			c.Metadata[key] = value
		}
	}
	if confirmedTo > 0 {
		c.DeliverPolicy = api.DeliverByStartSequence
		c.StartSequence = confirmedTo + 1
		c.StartTime = nil
	}
	makeDurable(c)
	return c
}

// restartDownstreams ends the sessions of the downstreams whose consumers do not suit a new retention.
func (s *Set) restartDownstreams(ctx context.Context, next *api.StreamConfig) {
	limits := next.Retention == api.LimitsRetention
	for _, c := range s.All() {
		_, isDirect := c.downstreamName()
		switch {
		case !limits && isDirect:
			_ = s.Delete(ctx, c.name) // fails only if it is gone, or the stream has stopped
		case limits && c.isDurableOfDownstream():
			// Its downstream's next request deletes it. Until then, the stream may get interest retention again.
		default:
			continue
		}
		s.send([]broker.Outgoing{wire.Status([]byte(c.Config().DeliverSubject), wire.StatusLeaderChanged)})
	}
}
