package mirror

import (
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// send publishes a message in the stream's account and reports whether it reached a subscriber.
func (w *worker) send(m broker.Outgoing) bool {
	messages := []broker.Outgoing{m}
	return w.service.Send(w.env.Account, messages) == nil && messages[0].Reached
}

// apiSubject returns the subject of an endpoint of the upstream's API.
func (w *worker) apiSubject(endpoint string) []byte {
	if e := w.upstream.External; e != nil && e.APIPrefix != "" {
		return []byte(e.APIPrefix + "." + endpoint)
	}
	return []byte(wire.APIPrefix + endpoint)
}

// deleteConsumer asks the upstream to delete a consumer, and does not wait for the result. The request has a reply
// subject all the same: without one, a hub does not pass it from a leaf node to an API that it renames.
func (w *worker) deleteConsumer(name string) {
	w.requestDeletion(name, wire.InboxPrefix+wire.RandomName())
}

// requestDeletion reports whether the request has reached a subscriber.
func (w *worker) requestDeletion(name, reply string) bool {
	return w.send(broker.Outgoing{Subject: w.deletionSubject(name), Reply: []byte(reply)})
}

func (w *worker) deletionSubject(consumer string) []byte {
	return w.apiSubject("CONSUMER.DELETE." + w.upstream.Name + "." + consumer)
}

// consumerRequest returns the API request that creates the worker's consumer, or resets the configured one. Delivery
// starts after the session's position, or at the configured start if nothing was copied.
func (w *worker) consumerRequest(s *session) (endpoint string, body []byte) {
	u := w.upstream
	afterSequence := s.from.seq > 0 && !s.byTime
	if !w.ownsConsumer() {
		var reset api.ConsumerResetRequest
		if afterSequence { // otherwise it returns to its ack floor
			reset.Sequence = s.from.seq + 1
		}
		return "CONSUMER.RESET." + u.Name + "." + u.Consumer.Name, wire.MustMarshal(&reset)
	}
	config := api.ConsumerConfig{
		Name: w.consumerName(), Metadata: w.consumerMetadata(), Direct: true, Sourcing: true,
		DeliverSubject: s.deliver, DeliverPolicy: api.DeliverAll,
		AckPolicy: api.AckNone, AckWait: 22 * time.Hour, MaxDeliver: 1,
		FlowControl: true, IdleHeartbeat: heartbeatInterval, InactiveThreshold: 10 * time.Second,
	}
	switch {
	case afterSequence:
		config.DeliverPolicy, config.StartSequence = api.DeliverByStartSequence, s.from.seq+1
	case s.byTime && s.from.time != beforeAll:
		config.DeliverPolicy, config.StartTime = api.DeliverByStartTime, new(time.Unix(0, s.from.time+1).UTC())
	case u.StartSeq > 0:
		config.DeliverPolicy, config.StartSequence = api.DeliverByStartSequence, u.StartSeq
	case u.StartTime != nil:
		config.DeliverPolicy, config.StartTime = api.DeliverByStartTime, u.StartTime
	}
	endpoint = "CONSUMER.CREATE." + u.Name
	if filters := filterSubjects(u); len(filters) == 1 {
		endpoint += "." + config.Name + "." + filters[0] // an export may allow only this filter
		config.FilterSubject = filters[0]
	} else {
		config.FilterSubjects = filters
	}
	return endpoint, wire.MustMarshal(&api.ConsumerCreateRequest{Stream: u.Name, Config: config})
}

// withOwner adds the stream's ID to the header of a request for a consumer, so that an upstream in the same cluster can
// delete the consumer if the worker cannot.
func (w *worker) withOwner(block []byte) []byte {
	id := w.stream.Engine().ID()
	extended := header.Extend(nil, block)
	extended.Add(wire.HeaderConsumerOwner, hex.EncodeToString(id[:]))
	if !w.isExternal() {
		extended.Add(wire.HeaderOwnerLocal, "true")
	}
	return extended.End()
}

// consumerName returns the name that the worker requests. It is the same after a restart, so that a durable consumer is
// found again. The upstream adds a suffix to the name of an ephemeral one.
func (w *worker) consumerName() string {
	if name := w.importedConsumer.Load(); name != nil && *name != "" {
		return *name
	}
	return ownConsumerName(w.env.Name, w.env.Account, w.env.Domain, w.upstream, w.naming)
}

// naming says what the name of a worker's consumer is derived from.
type naming uint8

const (
	byStream     naming = iota // a mirror: its stream alone
	byFilters                  // a source: also its upstream and its filters
	byTransforms               // a source that has the upstream and the filters of another: also its destinations
)

// namingOf returns the naming of a mirror or of one of a stream's sources.
func namingOf(u *api.StreamSource, isMirror bool, sources []*api.StreamSource) naming {
	collides := func(other *api.StreamSource) bool {
		return other != u && other.Name == u.Name && sourceLabel(other) == sourceLabel(u) &&
			slices.Equal(filterSubjects(other), filterSubjects(u))
	}
	switch {
	case isMirror:
		return byStream
	case slices.ContainsFunc(sources, collides):
		return byTransforms
	}
	return byFilters
}

func ownConsumerName(stream, account, domain string, upstream *api.StreamSource, n naming) string {
	parts := []string{stream, account, domain}
	if n == byStream {
		return "JS_MIRROR_" + wire.HashName(strings.Join(parts, " "))
	}
	parts = append(append(parts, sourceLabel(upstream)), filterSubjects(upstream)...)
	if n == byTransforms {
		parts = append(parts, "\n") // no filter has it
		for _, t := range upstream.Transforms {
			parts = append(parts, t.Destination)
		}
	}
	return "JS_SRC_" + wire.HashName(strings.Join(parts, " "))
}

// consumerMetadata shows the upstream's operators which stream a consumer copies to.
func (w *worker) consumerMetadata() map[string]string {
	prefix := wire.SourceMetadataPrefix
	if w.isMirror {
		prefix = wire.MirrorMetadataPrefix
	}
	metadata := map[string]string{prefix + "stream": w.env.Name, prefix + "acc": w.env.Account}
	if w.env.Domain != "" {
		metadata[prefix+"domain"] = w.env.Domain
	}
	return metadata
}
