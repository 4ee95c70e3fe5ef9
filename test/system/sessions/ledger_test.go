//go:build integration

package sessions

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const statusTopic = "state/device"

// ledger is what the clients must have got.
type ledger struct {
	serial   int
	messages []message
	events   []event
	retained map[string]string // by topic
}

// message is an MQTT message that one of some clients must get.
type message struct {
	name        string
	to          []string
	exactlyOnce bool
}

// event is a message of the stream EVENTS.
type event struct {
	name, subject string
	seq           uint64
	mayBeGone     bool // before the reader gets to it
	withdrawn     bool // it was purged before the receiver could take it
}

// newPayload returns a text that begins with a new number.
func (l *ledger) newPayload(size int) string {
	l.serial++
	return fmt.Sprint(l.serial, " ", strings.Repeat("x", size))
}

// publish has the publisher send a message, and notes who must get it.
func (s *site) publish(topic string, qos byte, size int) {
	qos = min(qos, choose[byte](s.setup, rejectQoS2, 2, 1))
	keepsQoS2 := qos == 2 && !s.changed[downgradeQoS2]
	p := mqtt.Packet{Topic: topic, Payload: s.newPayload(size), QoS: qos}
	expect := func(exactlyOnce bool, to ...string) {
		s.messages = append(s.messages, message{nameOf(p.Topic, p.Payload), to, exactlyOnce && keepsQoS2})
	}
	switch level, _, _ := strings.Cut(topic, "/"); level {
	case "data":
		expect(true, histories.Subscriber)
		expect(false, steady)
		expect(false, slow)
	case "jobs":
		expect(false, healthy, hung)
	case "tasks":
		expect(true, histories.Worker)
	}
	if topic == "data/watched" {
		expect(true, watcher)
	}
	s.clients[histories.Publisher].publish(p)
}

// publishEvent returns the index of the event in the ledger.
func (s *site) publishEvent(subject string, size int) int {
	m := &nats.Msg{Subject: subject, Data: []byte(s.newPayload(size)), Header: nats.Header{}}
	e := event{name: fmt.Sprint(s.serial), subject: subject}
	m.Header.Set(nats.MsgIdHdr, e.name)
	var ack nats.PubAck
	s.await(func() error { return s.request(m, &ack) })
	e.seq = ack.Sequence
	s.events = append(s.events, e)
	return len(s.events) - 1
}

// checkClients connects the clients that are not connected, and returns nil once all are ready.
func (s *site) checkClients() error {
	var failure error
	for _, name := range slices.Sorted(maps.Keys(s.clients)) {
		if err := s.checkClient(name); err != nil {
			failure = err
		}
	}
	return failure
}

func (s *site) checkClient(name string) error {
	c := s.clients[name]
	isNew, err := c.connect()
	if err != nil {
		return err
	}
	if isNew && name == histories.Device {
		s.publishStatus()
	}
	return c.checkReady()
}

func (s *site) publishStatus() {
	s.retained[statusTopic] = s.newPayload(0) + "online"
	status := mqtt.Packet{Topic: statusTopic, Payload: s.retained[statusTopic], QoS: 1, Retain: true}
	s.clients[histories.Device].publish(status)
}

// awaitRest waits until the clients have all that the ledger expects.
func (s *site) awaitRest() {
	s.t.Helper()
	s.await(func() error {
		for _, check := range []func() error{s.checkClients, s.checkMessages, s.checkEvents, s.checkRetained} {
			if err := check(); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *site) checkMessages() error {
	for _, m := range s.messages {
		copies := 0
		for _, name := range m.to {
			copies += s.clients[name].count(m.name)
		}
		if copies == 0 || copies > 1 && m.exactlyOnce {
			return fmt.Errorf("%v: got %s %d times", m.to, m.name, copies)
		}
	}
	return nil
}

func (s *site) checkEvents() error {
	for _, e := range s.events {
		if posted := s.receiver.has(e.name); posted == e.withdrawn {
			return fmt.Errorf("event %d: posted %t, purged before that %t; latest refusal: %v",
				e.seq, posted, e.withdrawn, *s.receiver.refusal.Load())
		}
		if err := s.reader.check(e.seq, e.mayBeGone); err != nil && e.subject == "events.a" {
			return err
		}
	}
	return nil
}

func (s *site) checkRetained() error {
	got, err := s.readRetained(s.serial % len(s.Servers))
	if err == nil && !maps.Equal(got, s.retained) {
		return fmt.Errorf("the retained messages are %v, want %v", got, s.retained)
	}
	return err
}
