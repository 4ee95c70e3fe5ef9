package jetstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// createConsumer handles CONSUMER.CREATE, whose subject may also name the consumer and its filter.
func (r *request) createConsumer(response *api.ConsumerResponse) error {
	return r.createConsumerAt(api.ConsumerTarget{Stream: r.arg(0), Name: r.arg(1), Filter: r.arg(2)}, response)
}

// createDurable handles CONSUMER.DURABLE.CREATE.
func (r *request) createDurable(response *api.ConsumerResponse) error {
	return r.createConsumerAt(api.ConsumerTarget{Stream: r.arg(0), Name: r.arg(1), Durable: true}, response)
}

func (r *request) createConsumerAt(target api.ConsumerTarget, response *api.ConsumerResponse) error {
	var body api.ConsumerCreateRequest
	if err := r.decode(&body); err != nil {
		return err
	}
	target.Clustered = r.js.cluster != nil
	if err := target.Apply(&body); err != nil {
		return err
	}
	s, err := r.openStream()
	if err != nil {
		return err
	}
	if body.Config.Direct || body.Config.Sourcing {
		if err := r.exchangeIdentity(s); err != nil {
			return err
		}
	}
	if err := s.resolveConsumerMetadata(&body.Config, r.limits.Owner); err != nil {
		return err
	}
	if err := r.checkForwardOfLeaf(s, &body.Config); err != nil {
		return err
	}
	r.recordOwner(s, &body.Config)
	created, err := s.consumers.Create(r, &body, consumer.Requester{
		Client: r.clientInfo, Rights: rights.Read(r.header), Imports: header.Has(r.header, wire.HeaderRequestInfo),
		Limits: r.limits,
	})
	r.afterResponse = created.Activate
	if err != nil {
		return wire.ClientError(err, api.ErrConsumerCreate)
	}
	r.unchanged = created.Unchanged
	if s.local != nil && body.Config.Metadata[metakey.SourceOwner] != "" {
		r.js.cluster.suspectOrphans() // the owner may have ended while its request was under way
	}
	if c, err := s.consumers.Get(created.Info.Name); err == nil {
		r.reportMissedBySource(c)
	}
	s.awaitRecord(r, created.Info.Config)
	response.ConsumerInfo = r.describeConsumer(created.Info)
	if config := created.Info.Config; s.local != nil && !config.Push() {
		token := jsrights.OwnersToken(created.Info.Name, r.limits.Owner)
		r.interest = []subscriptionRef{{Subject: wire.PullPrefix + s.Name + "." + token}}
	}
	return nil
}

// resolveConsumerMetadata keeps the declared entries in the metadata of a consumer, and checks those that a request
// adds.
func (s *stream) resolveConsumerMetadata(c *api.ConsumerConfig, owner string) error {
	name := cmp.Or(c.Name, c.Durable)
	var old map[string]string
	if existing, err := s.consumers.GetOwned(name, owner); err == nil {
		old = existing.Config().Metadata
	}
	c.Metadata = withDeclaredMetadata(c.Metadata, old)
	if err := metakey.Consumer.Check(s.Log, name, c.Metadata, old); err != nil {
		return api.ErrConsumerCreate.With(err)
	}
	return nil
}

// exchangeIdentity sends a mirror or source the identity of its upstream s, which changes when the stream is recreated.
// It rejects a request whose offset refers to an earlier stream of the same name.
func (r *request) exchangeIdentity(s *stream) error {
	created := s.engine.Created()
	identity := wire.HashName(strconv.FormatInt(created.UnixNano(), 10))
	switch known := string(header.Get(r.header, wire.HeaderStreamIdentity)); known {
	case "", identity:
	case wire.HashName(created.UTC().Format(time.RFC3339Nano)): // under which nats-server served an imported stream
		identity = known
	default:
		return api.ErrConsumerStreamIdentityMismatch.With(identity)
	}
	w := header.New(nil)
	w.Add(wire.HeaderStreamIdentity, identity)
	isFromTrellis := header.Has(r.header, wire.HeaderConsumerOwner)
	// A recreated mirror has old sequences and times too, but may have messages that the former one has filtered out.
	if isFromTrellis && s.Config().Mirror == nil {
		w.AddUint(wire.HeaderStreamCreated, uint64(max(created.UnixNano(), 0)))
	}
	r.responseHeader = w.End()
	return nil
}

// describeConsumer completes the info for a response about a single consumer.
func (r *request) describeConsumer(info *api.ConsumerInfo) *api.ConsumerInfo {
	r.target.addClusterBlocks(info)
	info.Config = info.Config.Described(broker.NATSVersion)
	return info
}

// consumerInfo handles CONSUMER.INFO.
func (r *request) consumerInfo(response *api.ConsumerResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	if !c.HasOwner(r.limits.Owner) { // a client that finds its name would share the messages with a reader
		return api.ErrConsumerNotFound
	}
	r.reportMissed(c)
	info, err := c.CheckedInfo()
	if err != nil {
		return err
	}
	response.ConsumerInfo = r.describeConsumer(info)
	return nil
}

// deleteConsumer handles CONSUMER.DELETE.
func (r *request) deleteConsumer(response *api.SuccessResponse) error {
	if !api.Blank(r.body) {
		return api.ErrNotEmptyRequest
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	response.Success = true
	if r.limits.Owner != "" { // such a consumer is not durable, so it has no record
		return s.consumers.DeleteOwned(r, r.arg(1), r.limits.Owner)
	}
	return s.deleteConsumer(r, r.arg(1))
}

// consumerNames handles CONSUMER.NAMES.
func (r *request) consumerNames(response *api.ConsumerNamesResponse) error {
	set, offset, err := r.consumerListing()
	if err != nil {
		return err
	}
	consumers, page := set.Page(offset, namesPerPage)
	response.Page, response.Consumers = page, make([]string, len(consumers))
	for i, c := range consumers {
		response.Consumers[i] = c.Name()
	}
	return nil
}

// listConsumers handles CONSUMER.LIST.
func (r *request) listConsumers(response *api.ConsumerListResponse) error {
	set, offset, err := r.consumerListing()
	if err != nil {
		return err
	}
	consumers, page := set.Page(offset, infosPerPage)
	response.Page, response.Consumers = page, make([]*api.ConsumerInfo, len(consumers))
	for i, c := range consumers {
		response.Consumers[i], err = c.CheckedInfo()
		if err != nil {
			return err
		}
	}
	r.target.addClusterBlocks(response.Consumers...)
	response.Offline = set.OfflineReasons()
	response.Missing = slices.Sorted(maps.Keys(response.Offline))
	return nil
}

// consumerListing returns the consumers to list and the requested offset.
func (r *request) consumerListing() (set *consumer.Set, offset int, err error) {
	var body api.ConsumerPageRequest
	if err := r.decodeOptional(&body); err != nil {
		return nil, 0, err
	}
	s, err := r.stream()
	if err != nil {
		return nil, 0, err
	}
	return s.consumers, body.Offset, nil
}

// pauseConsumer handles CONSUMER.PAUSE.
func (r *request) pauseConsumer(response *api.ConsumerPauseResponse) error {
	var body api.ConsumerPauseRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	until := body.PauseUntil.UTC()
	if err := c.Pause(r, until); err != nil {
		return wire.ClientError(err, api.ErrConsumerStoreFailed)
	}
	r.target.awaitRecord(r, c.Config())
	response.PauseUntil = until
	if now := r.js.env.Time.Wall(); now.Before(until) {
		response.Paused, response.PauseRemaining = true, until.Sub(now)
	}
	return nil
}

// unpinConsumer handles CONSUMER.UNPIN.
func (r *request) unpinConsumer(*api.Response) error {
	var body api.ConsumerUnpinRequest
	switch err := json.Unmarshal(r.body, &body); {
	case err != nil:
		return api.ErrInvalidJSON.With(err)
	case body.Group == "":
		return api.ErrInvalidJSON.With(errors.New("consumer group not specified"))
	case !api.ValidPriorityGroup(body.Group):
		return api.ErrConsumerInvalidGroupName
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	return c.Unpin(body.Group)
}

// resetConsumer handles CONSUMER.RESET.
func (r *request) resetConsumer(response *api.ConsumerResetResponse) error {
	var body api.ConsumerResetRequest
	if len(bytes.TrimSpace(r.body)) > 0 {
		if err := json.Unmarshal(r.body, &body); err != nil {
			return api.ErrInvalidJSON.With(err)
		}
	}
	c, err := r.consumer()
	if err != nil {
		return err
	}
	info, err := c.Reset(r, body.Sequence)
	if err != nil {
		return err
	}
	r.reportMissedBySource(c)
	response.Sequence = info.Delivered.Stream + 1
	response.ConsumerInfo = r.describeConsumer(info)
	return nil
}
