package state_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/test/system/mqtt"
)

// naiveBroker is the plainest implementation of what MQTT says about sessions, filters and retained messages.
type naiveBroker struct {
	sessions map[string]*naiveSession
	retained map[string]packet // by topic
}

type naiveSession struct {
	level     byte
	lasts     bool // beyond its connection
	connected bool
	will      *packet
	filters   map[string]naiveFilter
	due       []string // the messages that the client gets when it is connected
}

type naiveFilter struct {
	filter
	id int // the subscription identifier, or 0
}

func matchesTopic(filter, topic string) bool {
	want, wantRest, wantsMore := strings.Cut(filter, "/")
	got, gotRest, hasMore := strings.Cut(topic, "/")
	switch {
	case want == "#":
		return true
	case want != "+" && want != got:
		return false
	case !hasMore:
		return !wantsMore || wantRest == "#"
	}
	return wantsMore && matchesTopic(wantRest, gotRest)
}

// deliver gives a session a message. Only a connected one gets it with QoS 0.
func (s *naiveSession) deliver(m packet, qos byte, retain bool, ids ...int) {
	text := describe(packet{Type: mqtt.PUBLISH, Topic: m.Topic, Payload: m.Payload, QoS: min(m.QoS, qos),
		Retain: retain})
	ids = slices.DeleteFunc(ids, func(id int) bool { return id == 0 })
	if len(ids) > 0 {
		text += fmt.Sprint(" ids", slices.Sorted(slices.Values(ids)))
	}
	if s.connected || min(m.QoS, qos) > 0 {
		s.due = append(s.due, text)
	}
}

func (b *naiveBroker) publish(from string, m packet) {
	if m.Retain {
		b.retained[m.Topic] = m
		if m.Payload == "" {
			delete(b.retained, m.Topic)
		}
	}
	for id, s := range b.sessions {
		var qos byte
		var retain bool
		var ids []int
		for _, f := range s.filters {
			switch {
			case !matchesTopic(f.Topic, m.Topic), f.NoLocal && id == from:
			case s.level == 4: // one copy for each filter
				s.deliver(m, f.QoS, false)
			default: // one copy for all
				qos = max(qos, f.QoS)
				retain = retain || m.Retain && f.RetainAsPublished
				ids = append(ids, f.id)
			}
		}
		if ids != nil {
			s.deliver(m, qos, retain, ids...)
		}
	}
}

func (b *naiveBroker) subscribe(id string, f naiveFilter) {
	s := b.sessions[id]
	_, existed := s.filters[f.Topic]
	s.filters[f.Topic] = f
	if f.RetainHandling == 2 || f.RetainHandling == 1 && existed {
		return
	}
	for _, topic := range slices.Sorted(maps.Keys(b.retained)) {
		if matchesTopic(f.Topic, topic) {
			s.deliver(b.retained[topic], f.QoS, true, f.id)
		}
	}
}

// connect reports whether it has resumed a session.
func (b *naiveBroker) connect(id string, level byte, resume, lasts bool, will *packet) (present bool) {
	present = resume && b.sessions[id] != nil
	if !present {
		b.sessions[id] = &naiveSession{filters: make(map[string]naiveFilter)}
	}
	s := b.sessions[id]
	s.level = level
	s.lasts = lasts
	s.connected = true
	s.will = will
	return present
}

func (b *naiveBroker) disconnect(id string, publishesWill bool) {
	s := b.sessions[id]
	s.connected = false
	if !s.lasts {
		delete(b.sessions, id)
	}
	if publishesWill && s.will != nil {
		b.publish("", *s.will)
	}
}
