//go:build integration

package mqtt

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func expiresAfter(seconds uint32) Properties { return Properties{SessionExpiryInterval: &seconds} }

func identified(filter string, id int) Packet {
	p := subscription(Filter{Topic: filter, QoS: 2})
	p.Props.SubscriptionIdentifier = &id
	return p
}

func aliased(topic, payload string, alias uint16) Packet {
	return Packet{Topic: topic, Payload: payload, QoS: 1, Props: Properties{TopicAlias: &alias}}
}

// checkProperties requires that messages keep their properties at every QoS.
func (s suite) checkProperties(props Properties) {
	s.t.Helper()
	p, messages := s.subscriber("dev1", "TopicA"), everyQoS(props)
	for i := range messages {
		messages[i].Payload = ""
	}
	p.post(messages...)
	for _, m := range p.expect(messages...) {
		equal(s.t, "properties", m.Props, props)
	}
	p.finish()
}

// leave disconnects dev1, whose session outlives the connection, and lets time pass.
func (s suite) leave(p *peer, props Properties, away time.Duration) {
	s.t.Helper()
	p.Send(Packet{Type: DISCONNECT, Props: props})
	p.ExpectClosed()
	s.js.awaitAway()
	vnet.Elapse(s.clock, away)
}

var level5Cases = []suiteCase{
	{"a session ends after the expiry interval of CONNECT", func(s suite) {
		p := s.connect(Connect{ID: "dev1", Props: expiresAfter(0)}, false)
		p.Subscribe("TopicA", 2)
		p.Disconnect()
		s.connect(Connect{ID: "dev1", Resume: true, Props: expiresAfter(0)}, false).Disconnect()

		p = s.connect(Connect{ID: "dev1", Props: expiresAfter(5)}, false)
		p.Subscribe("TopicA", 2)
		s.leave(p, Properties{}, 2*time.Second)
		resume := Connect{ID: "dev1", Resume: true, Props: expiresAfter(5)}
		s.leave(s.connect(resume, true), Properties{}, 6*time.Second)
		s.connect(resume, false).Disconnect()
	}},
	{"DISCONNECT changes the expiry interval", func(s suite) {
		p := s.connect(Connect{ID: "dev1", Props: expiresAfter(1)}, false)
		p.Subscribe("TopicA", 2)
		s.leave(p, expiresAfter(5), 3*time.Second)
		resume := Connect{ID: "dev1", Resume: true, Props: expiresAfter(1)}
		p = s.connect(resume, true)
		p.Send(Packet{Type: DISCONNECT, Props: expiresAfter(0)})
		p.ExpectClosed()
		s.connect(resume, false).Disconnect()
	}},
	{"user properties pass through", func(s suite) { s.checkProperties(twoUserProperties) }},
	{"payload format and content type pass through", func(s suite) {
		s.checkProperties(Properties{PayloadFormat: new(byte(1)), ContentType: "My name"})
	}},
	{"queued messages expire or arrive with the remaining interval", func(s suite) {
		p := s.connect(Connect{ID: "dev1", Props: expiresAfter(99999)}, false)
		p.Subscribe("TopicA", 2)
		s.leave(p, expiresAfter(999999999), 0)
		var messages []Packet
		for _, seconds := range []uint32{1, 6} {
			messages = append(messages, everyQoS(Properties{MessageExpiry: &seconds})[1:]...)
		}
		publisher := s.subscriber("dev2")
		publisher.post(messages...)
		publisher.take(0)
		vnet.Elapse(s.clock, 3*time.Second)
		p = s.connect(Connect{ID: "dev1", Resume: true}, true)
		for _, m := range p.expect(messages[2:]...) {
			if left := m.Props.MessageExpiry; left == nil || *left < 3 || *left > 4 {
				s.t.Errorf("received % x, want a remaining interval of 3 or 4 seconds", m.Raw)
			}
		}
		p.finish()
	}},
	{"No Local and a request with its response on one topic", func(s suite) {
		requester, responder := s.subscriber("dev1"), s.subscriber("dev2")
		for _, p := range []*peer{requester, responder} {
			equal(s.t, "codes", p.SubscribeAll(Filter{Topic: "TopicA", QoS: 2, NoLocal: true}), []byte{2})
		}
		for _, props := range []Properties{{}, {ResponseTopic: "TopicA", CorrelationData: []byte("334")}} {
			request, response := at(1, "TopicA", "request"), at(1, "TopicA", "response")
			request.Props, response.Props = props, props
			requester.post(request)
			equal(s.t, "properties of the request", responder.expect(request)[0].Props, props)
			responder.post(response)
			equal(s.t, "properties of the response", requester.expect(response)[0].Props, props)
		}
		requester.finish()
		responder.finish()
	}},
	{"Retain As Published keeps the flag", func(s suite) {
		p, messages := s.subscriber("dev1"), []Packet{at(1, "TopicA", "plain"), retainedAt(1, "TopicA", "retained")}
		p.SubscribeAll(Filter{Topic: "TopicA", QoS: 2, RetainAsPublished: true})
		p.post(messages...)
		equal(s.t, "first message", p.expect(messages...)[0].Payload, "plain")
		p.finish()
		s.cleanRetained(1)
	}},
	{"Retain Handling decides which SUBSCRIBE gets retained messages", func(s suite) {
		p, messages := s.subscriber("dev1"), twoLevels(true, Properties{})
		p.post(messages...)
		p.finish()
		for handling, sent := range [][]bool{{true, true}, {true, false}, {false, false}} {
			p, filter := s.subscriber("dev1"), Filter{Topic: "+/+", QoS: 2, RetainHandling: byte(handling)}
			for _, retained := range sent {
				if retained {
					p.post(subscription(filter))
					p.expect(messages...)
				} else {
					p.expectNoRetained(filter)
				}
			}
			p.finish()
		}
		s.cleanRetained(3)
	}},
	{"one copy has the identifiers of all matching subscriptions", func(s suite) {
		one, two, message := s.subscriber("dev1"), s.subscriber("dev2"), at(1, "TopicA", "")
		one.post(identified("TopicA", 456789))
		one.take(0)
		two.post(identified("TopicA", 2), identified("TopicA/#", 3), message)
		equal(s.t, "identifier", one.expect(message)[0].Props.SubscriptionIdentifier, new(456789))
		raw := two.expect(message)[0].Raw // the decoder keeps only one identifier
		if !bytes.HasSuffix(raw, []byte{4, 0x0b, 2, 0x0b, 3}) && !bytes.HasSuffix(raw, []byte{4, 0x0b, 3, 0x0b, 2}) {
			s.t.Errorf("received % x, want the identifiers 2 and 3", raw)
		}
		one.finish()
		two.finish()
	}},
	{"a client's topic alias is above 0 and ends with the connection", func(s suite) {
		p := s.subscriber("dev1")
		p.post(aliased("TopicA", "zero", 0))
		p.ExpectDisconnect(0x94)

		props := expiresAfter(99999)
		props.TopicAliasMaximum = new(uint16(0))
		p = s.connect(Connect{ID: "dev1", Props: props}, false)
		equal(s.t, "Topic Alias Maximum", p.connack.Props.TopicAliasMaximum, new(uint16(32)))
		p.Subscribe("TopicA", 2)
		for _, topic := range []string{"TopicA", ""} {
			p.post(aliased(topic, "aliased", 1))
			p.expect(at(1, "TopicA", "aliased"))
		}
		p.finish()

		p = s.connect(Connect{ID: "dev1", Resume: true}, true)
		p.post(at(1, "TopicA", "resumed"))
		p.expect(at(1, "TopicA", "resumed"))
		p.post(aliased("", "forgotten", 1))
		p.ExpectDisconnect(0x82)
	}},
	{"the server uses a topic alias only if the client allows it", func(s suite) {
		for _, maximum := range []*uint16{new(uint16(1)), nil, new(uint16(0))} {
			p := s.connect(Connect{ID: "dev1", Props: Properties{TopicAliasMaximum: maximum}}, false)
			p.Subscribe("TopicA", 2)
			p.post(everyQoS(Properties{})...)
			topic, alias := "TopicA", maximum
			if alias != nil && *alias == 0 {
				alias = nil
			}
			for _, m := range p.take(3) {
				equal(s.t, "topic and alias", []any{m.Topic, m.Props.TopicAlias}, []any{topic, alias})
				if alias != nil {
					topic = ""
				}
			}
			p.finish()
		}
	}},
	{"a message above the client's maximum packet size is dropped", func(s suite) {
		p := s.connect(Connect{ID: "dev1", Props: Properties{MaximumPacketSize: new(uint32(64))}}, false)
		equal(s.t, "CONNACK fits", len(p.connack.Raw) <= 64, true)
		p.Subscribe("TopicA", 2)
		small := at(0, "TopicA", strings.Repeat(".", 32))
		p.post(small, at(1, "TopicA", strings.Repeat(".", 64)))
		p.expect(small)
		p.finish()
	}},
	{"the server shortens a long keep alive", func(s suite) {
		p := s.connect(Connect{ID: "dev1", KeepAlive: 120}, false)
		equal(s.t, "Server Keep Alive", p.connack.Props.ServerKeepAlive, new(uint16(60)))
	}},
	{"the server keeps to the client's Receive Maximum", func(s suite) {
		p := s.connect(Connect{ID: "dev1", Props: Properties{ReceiveMaximum: new(uint16(2))}}, false)
		p.Subscribe("TopicA", 2)
		p.paused = true
		messages := []Packet{at(1, "TopicA", "1"), at(1, "TopicA", "2"), at(1, "TopicA", "3")}
		p.post(messages...)
		window := p.expect(messages[:2]...)
		vnet.Elapse(s.clock, time.Second)
		p.Ping()
		p.Acknowledge(window[0])
		third := p.expect(messages[2])[0]
		p.Acknowledge(window[1])
		p.Acknowledge(third)
		p.finish()
	}},
	{"a client that exceeds the server's Receive Maximum gets 0x93", func(s suite) {
		p := s.subscriber("dev1")
		equal(s.t, "Receive Maximum", p.connack.Props.ReceiveMaximum, new(uint16(1024)))
		for i := range 1025 {
			p.post(at(2, "TopicA", fmt.Sprint(i)))
		}
		in := p.Next()
		for in.Type == PUBREC { // not answered, since the server may have closed the connection by now
			in = p.Next()
		}
		equal(s.t, "type and reason code", []byte{in.Type, in.Code}, []byte{DISCONNECT, 0x93})
	}},
	{"a will waits for its delay or the end of the session", func(s suite) {
		watcher := s.subscriber("dev2", "TopicA")
		for _, c := range []struct{ delay, expiry uint32 }{{3, 5}, {5, 0}, {5, 2}} {
			will := Packet{Topic: "TopicA", Payload: "delayed", QoS: 2, Props: Properties{WillDelayInterval: &c.delay}}
			p := s.connect(Connect{ID: twin, Will: &will, Props: expiresAfter(c.expiry)}, false)
			vnet.Elapse(s.clock, 700*time.Millisecond) // a time that is rounded down would make the will early
			p.Conn.Close()
			if wait := time.Duration(min(c.delay, c.expiry)) * time.Second; wait > 0 {
				s.awaitTimerOfTwin(s.js)
				vnet.Elapse(s.clock, wait-time.Millisecond)
				s.js.awaitMessages("$MQTT_msgs", 0)
				watcher.Ping()
				vnet.Elapse(s.clock, 2*time.Second)
			}
			watcher.expect(will)
		}
		watcher.finish()
	}},
	{"a shared subscription delivers to one member", func(s suite) {
		members := []*peer{s.subscriber("dev1"), s.subscriber("dev2")}
		for _, p := range members {
			codes := p.SubscribeAll(Filter{Topic: "$share/sharename/x", QoS: 2}, Filter{Topic: "TopicA", QoS: 2})
			equal(s.t, "codes", codes, []byte{2, 2})
		}
		members[1].post(at(0, "x", "one"), at(0, "TopicA", "all"))
		copies := 0
		for _, p := range members {
			for m := p.Expect(PUBLISH); m.Topic != "TopicA"; m = p.Expect(PUBLISH) {
				equal(s.t, "shared message", m.Topic+" "+m.Payload, "x one")
				copies++
			}
			p.finish()
		}
		equal(s.t, "copies", copies, 1)
	}},
}
