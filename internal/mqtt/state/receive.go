package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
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

// newOutgoing copies a consumer's delivery, with the QoS and RETAIN flag of its publisher. It returns nil if m is none.
func newOutgoing(consumer string, m *broker.Message) (*outgoing, ackInfo) {
	info, isDelivery := parseAck(m.Reply)
	name, isMessage := bytes.CutPrefix(m.Subject, []byte(messagePrefix))
	if !isDelivery || !isMessage {
		return nil, info
	}
	data := append(append(make([]byte, 0, len(name)+len(m.Payload)), name...), m.Payload...)
	o := &outgoing{origin: origin{consumer: consumer, seq: info.streamSeq}, ack: string(m.Reply)}
	o.Subject = data[:len(name)]
	o.Header = data[len(name):][:m.HeaderSize]
	o.Payload = data[len(name)+m.HeaderSize:]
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

// mayReceiveLocked reports whether the client's permissions let it receive a subject through any subscription.
func (s *Session) mayReceiveLocked(name []byte) bool {
	if s.conn.MayReceive(subject.View(name), "", name) {
		return true
	}
	for key := range s.record.Shares {
		queue, filter, _ := strings.Cut(key, "/")
		if topic.Matches(filter, subject.View(name)) && s.conn.MayReceive(filter, queue, name) {
			return true
		}
	}
	return false
}

// sourceLocked returns the filter for which a consumer has delivered a message, or nil if it is no longer wanted.
// key is that of the filter or of a page.
func (s *Session) sourceLocked(key string, o *outgoing) (source *filterEntry) {
	name := subject.View(o.Subject)
	if !isPageKey(key) {
		if topic.Hides(key, name) || name == mqttcopy.Withheld {
			return nil
		}
		return s.filters.Get(key)
	}
	s.filters.Match(name, func(f *filterEntry) bool {
		if f.page == key && f.qos > 0 && o.origin.seq > f.options.Since {
			source = f
		}
		return source == nil
	})
	return source
}

// applyFiltersLocked sets the QoS, RETAIN flag and subscription identifiers of a message that the consumer of a filter
// or a page has delivered. It reports false if the message is not to be sent for that filter.
//
// Level 5 gets one copy for all matching filters. The oldest filter supplies it, because its consumer has every message
// that the others have.
func (s *Session) applyFiltersLocked(key string, o *outgoing) bool {
	source, retain := s.sourceLocked(key, o), o.Retain
	o.Retain = false
	if source == nil || source.qos == 0 || !s.conn.MayReceive(source.subject, "", o.Subject) {
		return false
	}
	if s.level < 5 {
		o.QoS = min(o.QoS, source.qos)
		return true
	}
	own, granted := string(field(o.Header, property.Origin)) == s.hash, source.qos
	if own && source.options.NoLocal {
		return false
	}
	supplies := s.filters.Match(subject.View(o.Subject), func(f *filterEntry) bool {
		if f != source && (own && f.options.NoLocal || !s.conn.MayReceive(f.subject, "", o.Subject)) {
			return true
		}
		granted = max(granted, f.qos)
		o.Retain = o.Retain || retain && f.options.RetainAsPublished
		if f.options.ID != 0 {
			o.SubscriptionIDs = append(o.SubscriptionIDs, f.options.ID)
		}
		return f.qos == 0 || !f.olderThan(source)
	})
	slices.Sort(o.SubscriptionIDs)
	o.QoS = min(o.QoS, granted)
	return supplies
}

func (f *filterEntry) olderThan(other *filterEntry) bool {
	since, otherSince := f.options.Since, other.options.Since
	return since < otherSince || since == otherSince && f.subject < other.subject
}

// acceptLocked queues a consumer's message, behind the deliver transforms if there are any.
func (s *Session) acceptLocked(o *outgoing) {
	out := s.out
	out.byOrigin[o.origin] = o
	if !out.transforming && !s.account.manager.dispatcher.HasDeliverStages() {
		out.queue = append(out.queue, o)
		return
	}
	out.untransformed = append(out.untransformed, o)
	if !out.transforming {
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
		results, failed, err := s.transform(list)
		s.mu.Lock()
		if err != nil {
			s.failLocked(err)
			break
		}
		for i, o := range list {
			switch {
			case o.phase == finished:
			case len(results[i]) == 0 && failed[i]:
				o.ack = "" // the consumer delivers it again after its ack wait
				s.finishLocked(o)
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

// transform returns copies of what the deliver transforms make of each message, and on which they failed.
func (s *Session) transform(list []*outgoing) ([][]transform.Message, []bool, error) {
	failures := make([]bool, len(list))
	batch, results := make([]transform.Message, len(list)), make([][]transform.Message, len(list))
	for i, o := range list {
		batch[i] = transform.Message{Subject: o.Subject, Header: o.Header, Payload: o.Payload}
	}
	m := s.account.manager
	to := delivery.Recipient{Account: s.account.name, User: s.user(), Type: s.conn.Type()}
	err := m.dispatcher.TransformDeliveries(m.ctx, to, batch, func(n int, outputs []transform.Message, failed bool) {
		failures[n] = failed
		for _, output := range outputs {
			results[n] = append(results[n], transform.Message{
				Subject: bytes.Clone(output.Subject), Header: bytes.Clone(output.Header),
				Payload: bytes.Clone(output.Payload),
			})
		}
	})
	if err != nil {
		return nil, nil, fmt.Errorf("running deliver transforms: %w", err)
	}
	return results, failures, nil
}

// split returns one delivery for each output of a transform. The last is o, which acknowledges the original.
func (o *outgoing) split(outputs []transform.Message) []*outgoing {
	parts, original := make([]*outgoing, len(outputs)), o.Subject
	for i, output := range outputs {
		part := o
		if i < len(outputs)-1 {
			part = &outgoing{Delivery: o.Delivery, origin: o.origin}
			part.ID = 0
		}
		if !bytes.Equal(output.Subject, original) {
			part.original = original
		}
		part.Subject = output.Subject
		part.Header = output.Header
		part.Payload = output.Payload
		parts[i] = part
	}
	return parts
}
