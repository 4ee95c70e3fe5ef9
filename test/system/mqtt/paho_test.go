//go:build integration

package mqtt

// These tests check the server behaviour that client_test.py and client_test5.py of Eclipse Paho's interoperability
// suite check. This file has the cases of both versions, and paho5_test.go those of MQTT 5 alone.

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const pahoUsers = `no_auth_user: paho
authorization { users: [
	{user: paho, password: pw, permissions: {subscribe: {deny: ["test.nosubscribe"]}}}
	{user: admin, password: pw}
] }`

// suite is one case on a server that all cases of a protocol level use in turn.
type suite struct {
	*broker
	t     *testing.T
	js    streams
	level byte
}

type suiteCase struct {
	name string
	run  func(suite)
}

func TestPahoCases(t *testing.T) { vnet.Test(t, testPahoCases) }

func testPahoCases(t *testing.T) {
	t.Run("spec 09 #128 the cases of the Paho suite for 3.1.1", func(t *testing.T) {
		runSuite(t, 4, "", commonCases)
	})
	t.Run("spec 09 #150 the cases of the Paho suite for MQTT 5", func(t *testing.T) {
		runSuite(t, 5, "max_keep_alive: 60, suback_generic_failure: true", slices.Concat(commonCases, level5Cases))
	})
}

func runSuite(t *testing.T, level byte, mqttOptions string, cases []suiteCase) {
	b := start(t, mqttOptions, pahoUsers)
	nc := b.nats(t, "admin:pw") // a user with a deny list may not read the records of sessions
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := suite{b, t, streamsOf(t, nc), level}
			for _, id := range []string{"dev1", "dev2"} { // ends the sessions of the previous case
				s.connect(Connect{ID: id}, false).Disconnect()
			}
			c.run(s)
		})
	}
}

// peer is a client that pipelines its packets and answers the server's in any order, as a client library does.
type peer struct {
	*Client
	js      streams
	connack Packet
	paused  bool     // leaves received messages unacknowledged
	pending int      // exchanges that wait for a packet of the server
	granted []byte   // the codes of all SUBACKs
	inbox   []Packet // the messages since the last take
}

// connect opens a connection, and checks the Session Present flag.
func (s suite) connect(connect Connect, present bool) *peer {
	s.t.Helper()
	p := &peer{Client: Dial(s.t, s.addr, s.level), js: s.js}
	p.connack = p.Connect(connect)
	equal(s.t, "return code and session present", []any{p.connack.Code, p.connack.Present}, []any{byte(0), present})
	return p
}

// subscriber connects a clean session with QoS 2 subscriptions.
func (s suite) subscriber(id string, filters ...string) *peer {
	s.t.Helper()
	p := s.connect(Connect{ID: id}, false)
	for _, filter := range filters {
		p.Subscribe(filter, 2)
	}
	return p
}

// post sends messages and subscriptions without waiting for answers.
func (p *peer) post(packets ...Packet) {
	p.tb.Helper()
	for _, packet := range packets {
		if packet.Type == SUBSCRIBE || packet.QoS > 0 {
			packet.ID = p.NextID()
			p.pending++
		}
		p.Send(packet)
	}
}

func subscription(filters ...Filter) Packet { return Packet{Type: SUBSCRIBE, Filters: filters} }

// take returns exactly n messages, once all exchanges are complete.
func (p *peer) take(n int) []Packet {
	p.tb.Helper()
	for len(p.inbox) < n || p.pending > 0 {
		p.handle(p.Next())
	}
	p.Ping()
	messages := p.inbox
	if p.inbox = nil; len(messages) != n {
		p.tb.Fatalf("received %v, want %d messages", messages, n)
	}
	return messages
}

func (p *peer) handle(in Packet) {
	p.tb.Helper()
	if in.Code != 0 {
		p.tb.Fatalf("received %v", in)
	}
	switch in.Type {
	case PUBLISH:
		if p.inbox = append(p.inbox, in); in.QoS > 0 && !p.paused {
			p.pending += int(in.QoS - 1)
			p.Send(Packet{Type: PUBACK + in.QoS - 1, ID: in.ID})
		}
	case PUBREC:
		p.Send(Packet{Type: PUBREL, ID: in.ID})
	case PUBREL:
		p.Send(Packet{Type: PUBCOMP, ID: in.ID})
		p.pending--
	case PUBACK, PUBCOMP, SUBACK:
		p.granted = append(p.granted, in.Codes...)
		p.pending--
	default:
		p.tb.Fatalf("received %v", in)
	}
}

// expect is take for the given messages in any order.
func (p *peer) expect(want ...Packet) []Packet {
	p.tb.Helper()
	describe := func(messages []Packet) (list []string) {
		for _, m := range messages {
			list = append(list, fmt.Sprintf("%q on %q qos %d retain %t", m.Payload, m.Topic, m.QoS, m.Retain))
		}
		slices.Sort(list)
		return list
	}
	got := p.take(len(want))
	if !slices.Equal(describe(got), describe(want)) {
		p.tb.Fatalf("received %v, want %v", describe(got), describe(want))
	}
	return got
}

// finish disconnects once no stored message waits for any client. No further message may arrive.
func (p *peer) finish() {
	p.tb.Helper()
	p.take(0)
	p.js.awaitMessages("$MQTT_msgs", 0)
	p.Disconnect()
}

// everyQoS returns three messages on TopicA, at QoS 0, 1 and 2.
func everyQoS(props Properties) (messages []Packet) {
	for qos := range byte(3) {
		messages = append(messages, Packet{Topic: "TopicA", Payload: fmt.Sprint("qos ", qos), QoS: qos, Props: props})
	}
	return messages
}

// twoLevels is everyQoS on three topics that match "+/+".
func twoLevels(retain bool, props Properties) []Packet {
	messages := everyQoS(props)
	for i, topic := range []string{"TopicA/B", "Topic/C", "TopicA/C"} {
		messages[i].Topic, messages[i].Retain = topic, retain
	}
	return messages
}

// expectNoRetained subscribes, and requires a later message to be the first that arrives.
func (p *peer) expectNoRetained(filter Filter) {
	p.tb.Helper()
	marker := at(1, "end/marker", "")
	p.post(subscription(filter), marker)
	p.expect(marker)
}

// cleanRetained deletes the n retained messages that a subscription to "#" finds.
func (s suite) cleanRetained(n int) {
	s.t.Helper()
	last := s.js.info("$MQTT_rmsgs").State.LastSeq
	p := s.connect(Connect{ID: "clean retained"}, false)
	p.post(subscription(Filter{Topic: "#"}))
	for _, m := range p.take(n) {
		equal(s.t, "QoS and RETAIN", []any{m.QoS, m.Retain}, []any{byte(0), true})
		p.post(retainedAt(0, m.Topic, ""))
	}
	p.post(Packet{Type: DISCONNECT})
	eventually(s.t, "the deletions are stored", func() bool {
		return s.js.info("$MQTT_rmsgs").State.LastSeq == last+uint64(n)
	})
}

// checkUserProperties requires the same user properties on every message, at level 5.
func (s suite) checkUserProperties(messages []Packet, want []User) {
	s.t.Helper()
	for _, m := range messages {
		if s.level == 5 {
			equal(s.t, "user properties", m.Props.User, want)
		}
	}
}

var twoUserProperties = Properties{User: pairs("a", "2", "c", "3")}

var commonCases = []suiteCase{
	{"a client receives its own messages at every QoS", func(s suite) {
		p := s.connect(Connect{ID: "dev1"}, false)
		p.post(subscription(Filter{Topic: "TopicA", QoS: 2}))
		p.post(everyQoS(Properties{})...)
		p.expect(everyQoS(Properties{})...)
		equal(s.t, "granted", p.granted, []byte{2})
		p.finish()
	}},
	{"a second CONNECT and a wrong protocol name end the connection", func(s suite) {
		p := s.connect(Connect{ID: "dev1"}, false)
		p.Write(Connect{ID: "dev1"}.Encode(s.level))
		p.ExpectDisconnect(0x82)
		payload := Field("dev1")
		if s.level == 5 {
			payload = "\x00" + payload
		}
		c := Dial(s.t, s.addr, s.level)
		c.Write(connectFrame("hj", s.level, 2, payload))
		c.ExpectClosed()
	}},
	{"retained messages arrive and empty payloads delete them", func(s suite) {
		messages, all := twoLevels(true, twoUserProperties), Filter{Topic: "+/+", QoS: 2}
		p := s.subscriber("dev1")
		p.post(messages...)
		p.take(0)
		p.post(subscription(all))
		s.checkUserProperties(p.expect(messages...), twoUserProperties.User)
		p.finish()

		p = s.subscriber("dev1")
		for _, m := range messages {
			p.post(retainedAt(m.QoS, m.Topic, ""))
		}
		p.take(0)
		p.expectNoRetained(all)
		p.finish()
	}},
	{"the client clean retained deletes all retained messages", func(s suite) {
		p := s.subscriber("dev1")
		p.post(twoLevels(true, Properties{})...)
		p.take(0)
		s.cleanRetained(3)
		p.expectNoRetained(Filter{Topic: "+/+", QoS: 2})
		p.finish()
	}},
	{"a lost connection publishes its will", func(s suite) {
		will := Packet{Topic: "Topic/C", Payload: "lost", QoS: 2, Props: twoUserProperties}
		p := s.connect(Connect{ID: "dev1", KeepAlive: 2, Will: &will}, false)
		watcher := s.connect(Connect{ID: "dev2", Resume: true}, false)
		watcher.Subscribe(will.Topic, 2)
		p.Conn.Close()
		s.checkUserProperties(watcher.expect(will), twoUserProperties.User)
		watcher.finish()
	}},
	{"an expired keep alive publishes the will", func(s suite) {
		will := at(2, "/TopicA", "silent")
		p := s.connect(Connect{ID: "dev1", KeepAlive: 5, Will: &will}, false)
		watcher := s.subscriber("dev2", will.Topic)
		vnet.Elapse(s.clock, 8*time.Second)
		p.ExpectDisconnect(0x8d)
		watcher.expect(will)
		watcher.finish()
	}},
	{"an empty client ID needs a clean session at level 4 and is replaced at level 5", func(s suite) {
		if s.level == 4 {
			equal(s.t, "return code", s.returnCode(s.t, 4, Connect{Resume: true}), 2)
			s.connect(Connect{}, false).Disconnect()
			return
		}
		for _, connect := range []Connect{{Resume: true}, {}, {ID: "dev1"}} {
			p := s.connect(connect, false)
			equal(s.t, "ID assigned", p.connack.Props.AssignedClientID != "", connect.ID == "")
			p.Disconnect()
		}
	}},
	{"QoS 1 and 2 messages wait for an offline client", func(s suite) {
		p := s.connect(persistent("dev1"), false)
		p.Subscribe("+/+", 2)
		p.Disconnect()
		messages, publisher := twoLevels(false, Properties{}), s.subscriber("dev2")
		publisher.post(messages...)
		publisher.take(0)
		publisher.Disconnect()
		p = s.connect(Connect{ID: "dev1", Resume: true}, true)
		p.expect(messages[1:]...)
		p.finish()
	}},
	{"overlapping filters give one copy each at level 4 and one in all at level 5", func(s suite) {
		p, want := s.subscriber("dev1"), []Packet{at(2, "TopicA/C", "overlap")}
		p.post(subscription(Filter{Topic: "TopicA/#", QoS: 2}, Filter{Topic: "TopicA/+", QoS: 1}), want[0])
		if s.level == 4 {
			want = append(want, at(1, "TopicA/C", "overlap"))
		}
		p.expect(want...)
		p.finish()
	}},
	{"unacknowledged messages are sent again on reconnect", func(s suite) {
		p, messages := s.connect(persistent("dev2"), false), []Packet{at(1, "TopicA/B", ""), at(2, "TopicA/C", "")}
		p.paused = true
		p.post(subscription(Filter{Topic: "TopicA/#", QoS: 2}), messages[0], messages[1])
		first := p.expect(messages...)
		p.Disconnect()
		p = s.connect(persistent("dev2"), true)
		for i, m := range p.expect(messages...) {
			equal(s.t, "identifier and DUP", []any{m.ID, m.Dup}, []any{first[i].ID, true})
		}
		p.finish()
	}},
	{"a denied filter gets 0x80", func(s suite) {
		equal(s.t, "codes", s.subscriber("dev1").SubscribeAll(Filter{Topic: "test/nosubscribe", QoS: 2}), []byte{0x80})
	}},
	{"a leading wildcard does not match a dollar topic", func(s suite) {
		p := s.subscriber("dev2", "+/+")
		p.post(at(1, "$TopicA/B", ""), at(1, "TopicA/B", ""))
		p.expect(at(1, "TopicA/B", ""))
		p.finish()
	}},
	{"UNSUBSCRIBE ends one subscription and keeps the others", func(s suite) {
		p := s.subscriber("dev2", "TopicA", "TopicA/B", "Topic/C")
		p.Unsubscribe("TopicA")
		messages := []Packet{at(1, "TopicA", ""), at(1, "TopicA/B", ""), at(1, "Topic/C", "")}
		publisher := s.subscriber("dev1")
		publisher.post(messages...)
		p.expect(messages[1:]...)
		publisher.finish()
		p.finish()
	}},
}
