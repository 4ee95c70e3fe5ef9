package delivery

import (
	"bytes"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/auth"
)

// MQTT copies messages to subjects of its own; see package mqttcopy. Any client or leaf node can publish or subscribe
// there, so the deny lists and transforms of the original subject apply to the copy too.

// CanPublish reports whether permissions allow a message on a subject, and do not deny one that it is a copy of.
func CanPublish(p *account.Permissions, name []byte) bool {
	return p.CanPublish(name) && !mqttcopy.AnyOriginal(name, p.PublishDenied)
}

// withBlock returns a copy of m, in its own memory, with another header block and body.
func (m *Message) withBlock(block, body []byte) *Message {
	next := *m
	built := BuildMessage(nil, m.Account, nil, nil, block, body)
	next.HeaderSize, next.Payload, next.Tail = built.HeaderSize, built.Payload, nil
	return &next
}

// SetHeader replaces the header block of m, which then has its own memory. An [Observer] may do so in Publishing.
func (m *Message) SetHeader(block []byte) { *m = *m.withBlock(block, m.Body()) }

// WithoutStoredCopy returns m, or a copy of it that MQTT clients get with QoS 0 if m announces a stored copy.
func (m *Message) WithoutStoredCopy() *Message {
	if !mqttcopy.Announced(m.Header()) || mqttcopy.IsInternal(m.Subject) {
		return m
	}
	next := m.withBlock(m.Header(), m.Body())
	mqttcopy.ClearQoS(next.Header())
	return next
}

// findOriginalStage reports whether the entry is for a stored or retained copy whose original subject has a publish
// transform. It then makes that the entry's stage.
func (eb *entryBuilder) findOriginalStage(e *matchEntry, stages []pipeline.Stage) bool {
	_, original, ok := mqttcopy.CutStream(e.subject)
	if !ok || e.firstStage > 0 || string(original) == mqttcopy.Withheld {
		return false
	}
	for i := range stages {
		if stages[i].Concerns(eb.from.account.name, eb.from.connType, original) {
			e.stage, e.nextStage = &stages[i], i+1
			return true
		}
	}
	return false
}

// publishCopy passes a stored or retained copy through the publish transforms under its original subject, and delivers
// the results as copies. It waits for blocking transforms.
func (p *Publisher) publishCopy(e *matchEntry, m *Message) netio.Status {
	s, name := &p.source, bytes.Clone(e.subject)
	if p.finishQueued() == netio.Closed {
		return netio.Closed
	}
	e = p.finalEntry(name)
	published := p.accept(e, m)
	if p.inspect {
		s.from.sender.Received(m, published)
	}
	if needsAuthorization(e, m) && !p.authorize(e, m) {
		return netio.More
	}
	prefix, original, _ := mqttcopy.CutStream(name)
	p.enqueue(e, m, published)
	item := &p.queue.items[p.queue.head]
	item.Subject, item.stage, item.nextStage = original, nil, 0

	s.deliverer.output.endRun()
	results := &copyCollector{prefix: prefix, outer: s.feedback.observer}
	s.feedback.observer = results
	status := p.finishQueued()
	s.feedback.observer = results.outer
	if len(results.messages) == 0 && len(m.Reply) > 0 && s.from.isLeaf() { // its MQTT client waits for the stream
		empty := m.withBlock(nil, nil)
		empty.Subject = []byte(mqttcopy.Messages + mqttcopy.Withheld)
		results.messages = append(results.messages, empty)
	}
	deliver := func() {
		for _, next := range results.messages {
			p.deliverTransformed(p.finalEntry(next.Subject), next, &publishResult{subject: published})
		}
	}
	if len(results.messages) > 1 {
		s.deliverer.splitter.deliverSplit(deliver)
	} else {
		deliver()
	}
	return status
}

// copyCollector is the [Observer] that turns the results of publish transforms into copies again.
type copyCollector struct {
	prefix   string
	outer    Observer // may be nil
	messages []*Message
}

func (c *copyCollector) Publishing(m *Message) bool {
	next := *m
	next.Subject = slices.Concat([]byte(c.prefix), m.Subject)
	c.messages = append(c.messages, &next)
	return false
}

func (c *copyCollector) Importing(*Message) bool { return false }

func (*copyCollector) Mapped([]byte) {}

func (c *copyCollector) Refused() {
	if c.outer != nil {
		c.outer.Refused()
	}
}

// hidesInternal reports whether a client or an importing account misses a message of MQTT's state that it matches only
// through a leading wildcard. With transforms, such a message may hold what they would remove.
//
// An MQTT client always misses it. Its codec would discard the message, and with a filter such as $share/g/# it would
// take deliveries away from the server's own subscription in the queue group g.
func (eb *entryBuilder) hidesInternal(e *matchEntry, sub *Subscription) bool {
	if !mqttcopy.IsInternal(e.subject) || (!eb.batch.stagesActive() && !isOfMQTTClient(sub)) {
		return false
	}
	if sub.shadowOf != nil {
		return !strings.HasPrefix(sub.shadowOf.stream.Remote, mqttcopy.Internal)
	}
	isByName := strings.HasPrefix(sub.subject, mqttcopy.Internal)
	if sub.target.subscriber != nil && !isByName {
		return true
	}
	return mqttcopy.IsSessionTraffic(e.subject) && eb.hidesSessionTraffic(sub, isByName)
}

// hidesSessionTraffic is hidesInternal for the messages that may have any message inside them. A reader under a mask
// gets none. A leaf node's own MQTT service subscribes to narrower subjects than "$MQTT.>".
func (eb *entryBuilder) hidesSessionTraffic(sub *Subscription, isByName bool) bool {
	isForService := sub.target.subscriber == nil || isOfMQTTClient(sub)
	if sub.target.leafLink() != nil {
		isForService = isByName && sub.subject != mqttcopy.Internal+">"
	}
	return !isForService && eb.batch.pipeline.HasMask((&destination{sub: sub}).hookPoint())
}

func isOfMQTTClient(sub *Subscription) bool {
	client := sub.target.subscriber
	return client != nil && (client.Type() == auth.MQTT || client.Type() == auth.MQTTWS)
}
