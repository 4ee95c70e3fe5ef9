package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/sdk/transform"
)

// consumer is the subscription to one consumer of a session's filter.
type consumer struct {
	out    *outbound
	filter string // key in record.Subs
	config *api.ConsumerConfig
	tag    uint32
	// Session.mu guards these.
	reached    uint64    // the stream sequence up to which no further copy is expected from it
	arrivals   []arrival // by sequence
	blocker    *consumer // for which the first arrival was last found to wait, or nil
	idleChecks int       // since its last delivery, at which it was awaited and had room in its window
}

// filterOf returns the filter that a key of record.Consumers belongs to.
func filterOf(key string) string {
	if parent, ok := strings.CutSuffix(key, parentSuffix); ok {
		return parent + ".>"
	}
	return key
}

// newOutgoing copies a consumer's delivery, with the QoS and RETAIN flag of its publisher. It returns nil if m is none.
func newOutgoing(consumer string, m *broker.Message) (*outgoing, jsclient.Delivery) {
	info, isDelivery := jsclient.ParseDelivery(m.Reply)
	name, isMessage := bytes.CutPrefix(m.Subject, []byte(messagePrefix))
	if !isDelivery || !isMessage {
		return nil, info
	}
	data := append(append(make([]byte, 0, len(name)+len(m.Payload)), name...), m.Payload...)
	o := &outgoing{origin: origin{consumer: consumer, seq: info.StreamSeq}, ack: string(m.Reply), size: len(m.Payload)}
	o.Subject = data[:len(name)]
	o.Header = data[len(name):][:m.HeaderSize]
	o.Payload = data[len(name)+m.HeaderSize:]
	o.QoS, o.Retain, _ = property.Published(o.Header)
	o.QoS = max(o.QoS, 1)
	return o, info
}

func (c *consumer) receive(m *broker.Message) {
	out := c.out
	s := out.session
	o, info := newOutgoing(c.config.Durable, m)
	s.mu.Lock()
	defer s.mu.Unlock()
	if o == nil || !s.activeLocked() {
		return
	}
	s.markDirtyLocked()
	c.reached = max(c.reached, o.origin.seq)
	c.idleChecks = 0
	if known := out.byOrigin[o.origin]; known != nil {
		if known.ack != "" {
			known.ack = o.ack
		}
		switch known.content {
		case requested:
			out.refillLocked(known, o)
		case written:
			out.repeatWrittenLocked(known, o)
		}
		return
	}
	if out.journaled.has(o.origin) {
		s.batchLocked().publish(o.ack, ackDone)
		return
	}
	if source := s.subs.sourceLocked(c.filter, o); source != nil && source.qos > 0 {
		o.source = source.subject
		o.own = s.level >= 5 && string(field(o.Header, property.Origin)) == s.hash
		out.arriveLocked(c, o, info.Deliveries > 1)
	} else {
		s.batchLocked().publish(o.ack, ackDone)
	}
	out.passArrivalsLocked()
	out.countRecoveredLocked(o.origin)
}

// listen subscribes to the consumer with a key of record.Consumers.
func (out *outbound) listen(key string, config *api.ConsumerConfig) (err error) {
	s := out.session
	c := &consumer{out: out, filter: filterOf(key), config: config}
	s.mu.Lock()
	put(&out.consumers, key, c)
	out.noteAckWait(config)
	s.mu.Unlock()
	c.tag, err = s.account.listen(config.DeliverSubject, "", c)
	return err
}

func (out *outbound) noteAckWait(config *api.ConsumerConfig) {
	if config.AckWait > 0 {
		out.ackWait = min(config.AckWait, cmp.Or(out.ackWait, config.AckWait))
	}
}

// listenPubRel keeps the PUBREL consumer active. It only retains the journal, which the session reads directly.
func (out *outbound) listenPubRel(config *api.ConsumerConfig) error {
	s := out.session
	s.mu.Lock()
	out.pubRel = config.DeliverSubject
	s.mu.Unlock()
	return s.account.service.SubscribeTagged(tagIgnored, s.account.name, config.DeliverSubject, "")
}

// unlisten ends the subscription to a consumer that is being deleted. It drops the messages that were not sent yet,
// unless at level 5 they also stand for another filter.
func (out *outbound) unlisten(key string) {
	s := out.session
	s.mu.Lock()
	c := out.consumers[key]
	delete(out.consumers, key)
	s.mu.Unlock()
	if c == nil {
		return
	}
	out.reloadWanted(c.config.Durable)
	s.account.unlisten(c.tag, c.config.DeliverSubject, "")
	s.mu.Lock()
	defer s.mu.Unlock()
	for from, o := range out.byOrigin {
		if from.consumer != c.config.Durable {
			continue
		}
		o.ack = ""
		isWanted := !o.isMissing() && o.content != elsewhere && s.subs.stillWantedLocked(o)
		if o.QoS == 1 && o.phase == sent || o.phase == queued && !isWanted {
			out.finishLocked(o)
		}
	}
	if out.recovery != nil {
		delete(out.recovery.missing, c.config.Durable)
		out.countRecoveredLocked(origin{})
	}
	s.flushLocked()
}

// stopListening ends all subscriptions to consumers.
func (out *outbound) stopListening() {
	a := out.session.account
	for _, c := range out.consumers {
		a.unlisten(c.tag, c.config.DeliverSubject, "")
	}
	for key := range out.shares {
		out.leaveGroup(key)
	}
	if out.pubRel != "" {
		a.unlisten(tagIgnored, out.pubRel, "")
	}
}

// trackLocked counts a consumer's message as open.
func (out *outbound) trackLocked(o *outgoing) {
	out.byOrigin[o.origin] = o
	if !o.shared && out.heldBytes > maxHeldBytes { // a group gives a member no more than its window takes
		o.evict()
	} else {
		out.holdLocked(o)
	}
}

// enqueueLocked queues a consumer's message, behind the deliver transforms if there are any.
func (out *outbound) enqueueLocked(o *outgoing) {
	if out.mustTransformLocked() {
		out.transformLaterLocked(o)
	} else {
		out.queue = append(out.queue, o)
	}
}

func (out *outbound) mustTransformLocked() bool {
	return out.transforming || out.session.account.manager.core.Transforms().HasDeliverStages()
}

func (out *outbound) transformLaterLocked(o *outgoing) {
	out.untransformed = append(out.untransformed, o)
	if !out.transforming {
		out.transforming = true
		go out.transformQueued()
	}
}

// transformQueued runs the deliver transforms, which may block, until no message waits for them.
func (out *outbound) transformQueued() {
	s := out.session
	s.mu.Lock()
	defer s.mu.Unlock()
	copies := out.copiesLocked()
	for len(out.untransformed) > 0 && s.activeLocked() {
		count := slices.IndexFunc(out.untransformed, func(o *outgoing) bool { return o.content == evicted })
		if count == 0 { // it is transformed when it is back
			out.queue = append(out.queue, shift(&out.untransformed))
			continue
		}
		if count < 0 {
			count = len(out.untransformed)
		}
		list := out.untransformed[:count]
		out.untransformed = slices.Clone(out.untransformed[count:])
		s.mu.Unlock()
		results, err := s.transform(list, copies)
		s.mu.Lock()
		if err != nil {
			s.failLocked(err)
			break
		}
		var withheld []withheldMessage
		for i, r := range results {
			if len(r.Outputs) == 0 && !r.Failed {
				withheld = out.takeWithheldLocked(withheld, list[i])
			}
			out.queueTransformedLocked(list[i], r)
		}
		out.untransformed = slices.Concat(list[len(results):], out.untransformed)
		s.flushLocked()
		s.mu.Unlock() // the locks of two sessions are never nested
		offerToSubstitutes(withheld)
		s.mu.Lock()
	}
	if !s.activeLocked() {
		copies.Release()
	}
	out.transforming = false
	out.countRecoveredLocked(origin{})
	s.flushLocked()
}

func (out *outbound) copiesLocked() *budget.Lease {
	if out.copies == nil {
		out.copies = out.session.account.delegate().NewLease()
	}
	return out.copies
}

func (out *outbound) queueTransformedLocked(o *outgoing, r pipeline.Result) {
	switch {
	case o.phase == finished:
		out.copies.Return(r.Charged)
	case len(r.Outputs) == 0 && r.Failed:
		o.ack = "" // the consumer delivers it again after its ack wait
		out.finishLocked(o)
	case len(r.Outputs) == 0:
		out.finishLocked(o)
	case o.content == reloaded:
		o.charged = r.Charged
		out.replaceReloadedLocked(o, o.split(r.Outputs))
	default:
		o.charged = r.Charged
		out.queue = append(out.queue, o.split(r.Outputs)...)
	}
}

// transform returns copies of what the deliver transforms make of the first messages, which are at least one.
func (s *Session) transform(list []*outgoing, copies *budget.Lease) (results []pipeline.Result, err error) {
	b := runner.Batch{Messages: make([]transform.Message, len(list)), Copies: copies}
	for i, o := range list {
		b.Messages[i] = transform.Message{Subject: o.Subject, Header: o.Header, Payload: o.Payload}
	}
	b.Result = func(_ int, r pipeline.Result) bool {
		r.Outputs = slices.Clone(r.Outputs)
		for i, m := range r.Outputs {
			r.Outputs[i] = transform.Message{
				Subject: bytes.Clone(m.Subject), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload),
			}
		}
		results = append(results, r)
		return !r.Full
	}
	to := s.recipient()
	err = s.account.delegate().Deliver(s.account.manager.ctx, to, b)
	if err != nil {
		return nil, fmt.Errorf("running deliver transforms: %w", err)
	}
	return results, nil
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
		part.transformed = true
		part.Subject = output.Subject
		part.Header = output.Header
		part.Payload = output.Payload
		parts[i] = part
	}
	return parts
}
