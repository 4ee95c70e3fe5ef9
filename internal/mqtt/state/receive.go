package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/mqtt/property"
	"github.com/trellismq/trellis/internal/mqtt/topic"
	"github.com/trellismq/trellis/sdk/transform"
)

// consumer is the subscription to one consumer of a session's filter.
type consumer struct {
	session *Session
	filter  string // key in record.Subs
	config  *consumerConfig
	tag     uint32
}

// filterOf returns the filter that a key of record.Consumers belongs to.
func filterOf(key string) string {
	if parent, ok := strings.CutSuffix(key, parentSuffix); ok {
		return parent + ".>"
	}
	return key
}

// filterMatches reports whether a filter's subject matches a subject by the rules of MQTT.
func filterMatches(filter, name string) bool {
	parent, hasParent := topic.Parent(filter)
	return (subject.Matches(filter, name) || hasParent && subject.Matches(parent, name)) && !topic.Hides(filter, name)
}

// newOutgoing copies a consumer's delivery, with the QoS and RETAIN flag of its publisher. It returns nil if m is none.
func newOutgoing(consumer string, m *broker.Message) (*outgoing, ackInfo) {
	info, isDelivery := parseAck(m.Reply)
	name, isMessage := bytes.CutPrefix(m.Subject, []byte(messagePrefix))
	if !isDelivery || !isMessage {
		return nil, info
	}
	data := append(append(make([]byte, 0, len(name)+len(m.Payload)), name...), m.Payload...)
	o := &outgoing{origin: origin{consumer, info.streamSeq}, ack: string(m.Reply)}
	o.Subject, o.Header, o.Payload = data[:len(name)], data[len(name):][:m.HeaderSize], data[len(name)+m.HeaderSize:]
	o.QoS, o.Retain, _ = property.Published(o.Header)
	o.QoS = max(o.QoS, 1)
	return o, info
}

func (c *consumer) receive(m *broker.Message) {
	s := c.session
	o, info := newOutgoing(c.config.Durable, m)
	s.mu.Lock()
	defer s.mu.Unlock()
	if o == nil || !s.activeLocked() {
		return
	}
	s.markDirtyLocked()
	if known := s.out.byOrigin[o.origin]; known != nil {
		if known.ack != "" {
			known.ack = o.ack
		}
		return
	}
	if s.applyFiltersLocked(c.filter, o) {
		s.restoreLocked(o, info)
		s.acceptLocked(o)
	} else {
		s.batchLocked().publish(o.ack, ackDone)
	}
	s.countRecoveredLocked(o.origin)
}

// permits reports whether the client's permissions let it receive a subject through a filter.
func (s *Session) permits(filter, queue string, name []byte) bool {
	p := s.conn.Permissions()
	return p == nil || p.CanSubscribe(filter, queue) && !p.DeliveryDenied(name, queue)
}

// applyFiltersLocked sets the QoS, RETAIN flag and subscription identifiers of a message that the consumer of a filter
// has delivered. It reports false if the message is not to be sent for that filter.
//
// Level 5 gets one copy for all matching filters. The oldest filter supplies it, because its consumer has every message
// that the others have.
func (s *Session) applyFiltersLocked(filter string, o *outgoing) bool {
	r, name := s.record, subject.View(o.Subject)
	granted, retain := r.Subs[filter], o.Retain
	if o.Retain = false; granted == 0 || topic.Hides(filter, name) || !s.permits(filter, "", o.Subject) {
		return false
	}
	if s.level < 5 {
		o.QoS = min(o.QoS, granted)
		return true
	}
	own, since := string(field(o.Header, property.Origin)) == s.hash, r.Options[filter].Since
	if own && r.Options[filter].NoLocal {
		return false
	}
	for other, qos := range r.Subs {
		options := r.Options[other]
		if other != filter {
			if own && options.NoLocal || !filterMatches(other, name) || !s.permits(other, "", o.Subject) {
				continue
			}
			if qos > 0 && (options.Since < since || options.Since == since && other < filter) {
				return false
			}
		}
		granted, o.Retain = max(granted, qos), o.Retain || retain && options.RetainAsPublished
		if options.ID != 0 {
			o.SubscriptionIDs = append(o.SubscriptionIDs, options.ID)
		}
	}
	slices.Sort(o.SubscriptionIDs)
	o.QoS = min(o.QoS, granted)
	return true
}

// acceptLocked queues a consumer's message, behind the deliver transforms if there are any.
func (s *Session) acceptLocked(o *outgoing) {
	out := s.out
	out.byOrigin[o.origin] = o
	if !out.transforming && !s.account.manager.dispatcher.HasDeliverStages() {
		out.queue = append(out.queue, o)
		return
	}
	if out.untransformed = append(out.untransformed, o); !out.transforming {
		out.transforming = true
		go s.transformQueued()
	}
}

// transformQueued runs the deliver transforms, which may block, until no message waits for them.
func (s *Session) transformQueued() {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := s.out
	for len(out.untransformed) > 0 && s.activeLocked() {
		list := out.untransformed
		out.untransformed = nil
		s.mu.Unlock()
		results, err := s.transform(list)
		s.mu.Lock()
		if err != nil {
			s.failLocked(err)
			break
		}
		for i, o := range list {
			switch {
			case o.phase == finished:
			case len(results[i]) == 0:
				s.finishLocked(o)
			default:
				out.queue = append(out.queue, o.split(results[i])...)
			}
		}
		s.flushLocked()
	}
	out.transforming = false
	s.countRecoveredLocked(origin{})
	s.flushLocked()
}

// transform returns copies of what the deliver transforms make of each message.
func (s *Session) transform(list []*outgoing) ([][]transform.Message, error) {
	batch, results := make([]transform.Message, len(list)), make([][]transform.Message, len(list))
	for i, o := range list {
		batch[i] = transform.Message{Subject: o.Subject, Header: o.Header, Payload: o.Payload}
	}
	m := s.account.manager
	to := delivery.Recipient{Account: s.account.name, User: s.user(), Type: s.conn.Type()}
	err := m.dispatcher.TransformDeliveries(m.ctx, to, batch, func(n int, outputs []transform.Message) {
		for _, output := range outputs {
			results[n] = append(results[n], transform.Message{
				Subject: bytes.Clone(output.Subject), Header: bytes.Clone(output.Header),
				Payload: bytes.Clone(output.Payload),
			})
		}
	})
	if err != nil {
		return nil, fmt.Errorf("running deliver transforms: %w", err)
	}
	return results, nil
}

// split returns one delivery for each output of a transform. The last is o, which acknowledges the original.
func (o *outgoing) split(outputs []transform.Message) []*outgoing {
	parts := make([]*outgoing, len(outputs))
	for i, output := range outputs {
		part := o
		if i < len(outputs)-1 {
			part = &outgoing{Delivery: o.Delivery, origin: o.origin}
			part.ID = 0
		}
		part.Subject, part.Header, part.Payload = output.Subject, output.Header, output.Payload
		parts[i] = part
	}
	return parts
}
