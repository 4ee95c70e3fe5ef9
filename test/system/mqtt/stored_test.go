//go:build integration

package mqtt

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// streams reads and changes the streams of MQTT through the JetStream API.
type streams struct {
	nats.JetStreamContext
	t *testing.T
}

func streamsOf(t *testing.T, nc *nats.Conn) streams {
	t.Helper()
	js, err := nc.JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	return streams{js, t}
}

func (b *broker) streams(t *testing.T) streams { return streamsOf(t, b.nats(t, "")) }

func (s streams) info(name string) *nats.StreamInfo {
	s.t.Helper()
	info, err := s.StreamInfo(name)
	must(s.t, err)
	return info
}

func (s streams) last(name, subject string) *nats.RawStreamMsg {
	s.t.Helper()
	m, err := s.GetLastMsg(name, subject)
	must(s.t, err)
	return m
}

func (s streams) consumers(name string) (list []*nats.ConsumerInfo) {
	for info := range s.Consumers(name) {
		list = append(list, info)
	}
	slices.SortFunc(list, func(a, b *nats.ConsumerInfo) int {
		return strings.Compare(a.Config.FilterSubject, b.Config.FilterSubject)
	})
	return list
}

func (s streams) awaitMessages(name string, n uint64) {
	s.t.Helper()
	eventually(s.t, fmt.Sprint(name, " has ", n, " messages"), func() bool { return s.info(name).State.Msgs == n })
}

// awaitEmpty waits until no session has left anything.
func (s streams) awaitEmpty() {
	s.t.Helper()
	for _, name := range []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"} {
		s.awaitMessages(name, 0)
		equal(s.t, "consumers of "+name, len(s.consumers(name)), 0)
	}
}

// awaitAway waits until the end of the connection of dev1 is stored.
func (s streams) awaitAway() {
	s.t.Helper()
	s.awaitAwayOf("dev1")
}

func (s streams) awaitAwayOf(id string) {
	s.t.Helper()
	eventually(s.t, "the disconnection is stored", func() bool {
		return strings.Contains(string(s.last("$MQTT_sess", "$MQTT.sess."+sessionHash(id)).Data), `"disc"`)
	})
}

// These client IDs have the same hash.
const twin, otherTwin = "cid-03579431", "cid-09191235"

// awaitTimerOfTwin waits until the connection of twin has ended and the timer of its will is set, which follows the
// store of its record. The server refuses otherTwin only after that, and leaves the session as it is.
func (b *broker) awaitTimerOfTwin(js streams) {
	js.t.Helper()
	js.awaitAwayOf(twin)
	equal(js.t, "code", b.returnCode(js.t, 4, Connect{ID: otherTwin}), 2)
}

// persistent returns the CONNECT of a session that outlives its connection at both levels.
func persistent(id string) Connect {
	return Connect{ID: id, Resume: true, Props: Properties{SessionExpiryInterval: new(uint32(0xFFFFFFFF))}}
}

// device connects the persistent session dev1, and checks whether it was present.
func device(t *testing.T, addr string, level byte, present bool) *Client {
	t.Helper()
	c := Dial(t, addr, level)
	ack := c.Connect(persistent("dev1"))
	equal(t, "return code and session present", []any{ack.Code, ack.Present}, []any{byte(0), present})
	return c
}

func at(qos byte, topic, payload string) Packet {
	return Packet{Topic: topic, Payload: payload, QoS: qos}
}

func retainedAt(qos byte, topic, payload string) Packet {
	return Packet{Topic: topic, Payload: payload, QoS: qos, Retain: true}
}

// hold sends a QoS 2 message without releasing it.
func hold(c *Client, id uint16, topic, payload string) {
	c.tb.Helper()
	c.Send(Packet{Topic: topic, Payload: payload, QoS: 2, ID: id})
	c.Expect(PUBREC)
}

func release(c *Client, id uint16) {
	c.tb.Helper()
	c.Send(Packet{Type: PUBREL, ID: id})
	c.Expect(PUBCOMP)
}

func TestStoredForms(t *testing.T) { vnet.Test(t, testStoredForms) }

func testStoredForms(t *testing.T) {
	t.Run("spec 09 #74 five streams after the first CONNECT", func(t *testing.T) {
		b := start(t, "", "jetstream { domain: DOM }")
		b.open(t, 4)
		js := b.streams(t)
		for name, want := range map[string]string{
			"$MQTT_sess":   "[$MQTT.sess.DOM.>] Limits 1 false",
			"$MQTT_msgs":   "[$MQTT.msgs.>] Interest -1 false",
			"$MQTT_qos2in": "[$MQTT.qos2.in.>] Limits 1 true",
			"$MQTT_out":    "[$MQTT.out.>] Interest -1 false",
			"$MQTT_rmsgs":  "[$MQTT.rmsgs.>] Limits 1 false",
		} {
			c := js.info(name).Config
			equal(t, name, fmt.Sprint(c.Subjects, c.Retention, c.MaxMsgsPerSubject, c.DiscardNewPerSubject), want)
			equal(t, name, fmt.Sprint(c.Storage, c.Replicas), "File 1")
		}
	})
	t.Run("spec 09 #75 session record", func(t *testing.T) {
		b := start(t, "", "")
		device(t, b.addr, 4, false).Subscribe("foo/#", 2)
		var r struct {
			Origin, ID string
			Subs       map[string]int
			Cons       map[string]nats.ConsumerConfig
			PubRel     nats.ConsumerConfig
		}
		must(t, json.Unmarshal(b.streams(t).last("$MQTT_sess", "$MQTT.sess.LDWVWtTn").Data, &r))
		equal(t, "record", fmt.Sprintln(r.Origin, r.ID, r.Subs, slices.Sorted(maps.Keys(r.Cons)), r.PubRel.Durable),
			"8OAKP91B dev1 map[foo.>:2] [foo fwc foo.>] $MQTT_PUBREL_LDWVWtTn\n")
	})
	t.Run("spec 09 #76 consumers", func(t *testing.T) {
		b := start(t, "ack_wait: 7s\nmax_ack_pending: 50", "")
		device(t, b.addr, 4, false).Subscribe("foo/#", 2)
		js := b.streams(t)
		var got []string
		for _, name := range []string{"$MQTT_msgs", "$MQTT_out", "$MQTT_rmsgs"} {
			for _, info := range js.consumers(name) {
				c := info.Config
				got = append(got,
					fmt.Sprintf("%.9s %s %.10s %v", info.Name, c.FilterSubject, c.DeliverSubject, c.AckPolicy))
				if name != "$MQTT_rmsgs" {
					equal(t, "limits", fmt.Sprint(c.AckWait, c.MaxAckPending), "7s 50")
				}
			}
		}
		equal(t, "consumers", got, []string{
			"LDWVWtTn_ $MQTT.msgs.foo $MQTT.sub. AckExplicit", "LDWVWtTn_ $MQTT.msgs.foo.> $MQTT.sub. AckExplicit",
			"$MQTT_PUB $MQTT.out.pubrel.LDWVWtTn $MQTT.deli AckExplicit", "$MQTT_rms $MQTT.rmsgs.> $MQTT.sub. AckNone",
		})
	})
	t.Run("spec 09 #78 held QoS 2 message", func(t *testing.T) {
		b := start(t, "", "")
		hold(device(t, b.addr, 4, false), 9, "a/b", "held")
		m := b.streams(t).last("$MQTT_qos2in", "$MQTT.qos2.in.dev1.9")
		equal(t, "header", m.Header, nats.Header{"Nmqtt-Pub": {"24"}, "Nmqtt-Subject": {"a.b"}})
		equal(t, "payload", string(m.Data), "held")
	})
	t.Run("spec 09 #79 released message has an ID", func(t *testing.T) {
		b := start(t, "", "")
		stored := subscribe(t, b.nats(t, ""), "$MQTT.msgs.a")
		b.open(t, 4).Publish(at(2, "a", "x"))
		equal(t, "header", nextMessage(t, stored).Header, nats.Header{"Nmqtt-Pub": {"2"}, "Nats-Msg-Id": {"q2-1"}})
	})
	t.Run("spec 09 #80 PUBREL record", func(t *testing.T) {
		b := start(t, "", "")
		c, js := device(t, b.addr, 4, false), b.streams(t)
		c.Subscribe("a", 2)
		b.open(t, 4).Publish(at(2, "a", "x"))
		c.Send(Packet{Type: PUBREC, ID: c.Receive("a", "x").ID})
		c.Expect(PUBREL)
		equal(t, "header", js.last("$MQTT_out", "$MQTT.out.pubrel.LDWVWtTn").Header, nats.Header{"Nmqtt-PubRel": {"1"}})
		c.Send(Packet{Type: PUBCOMP, ID: 1})
		js.awaitMessages("$MQTT_out", 0)
		js.awaitMessages("$MQTT_msgs", 0)
	})
	t.Run("spec 09 #81 retained record", func(t *testing.T) {
		b := start(t, "", "authorization { users: [{user: ann, password: pw}] }")
		b.as(t, 4, "ann").Publish(retainedAt(1, "a/b.c", "x"))
		js := streamsOf(t, b.nats(t, "ann:pw"))
		equal(t, "header", js.last("$MQTT_rmsgs", "$MQTT.rmsgs.a.b//c").Header, nats.Header{
			"Nmqtt-RTopic": {"a/b.c"}, "Nmqtt-RFlags": {"3"}, "Nmqtt-ROrigin": {"8OAKP91B"}, "Nmqtt-RSource": {"ann"},
		})
	})
	t.Run("spec 09 #82 legacy streams", func(t *testing.T) {
		b := start(t, "", "")
		js := b.streams(t)
		for name, record := range map[string][2]string{
			"$MQTT_rmsgs":         {"$MQTT.rmsgs", `{"subject":"a.b","topic":"a/b","msg":"b2xk","flags":3}`},
			"$MQTT_sess_LDWVWtTn": {"$MQTT_sess_LDWVWtTn", `{"id":"dev1","subs":{"live":0}}`},
		} {
			_, err := js.AddStream(&nats.StreamConfig{Name: name, Subjects: record[:1]})
			must(t, err)
			_, err = js.Publish(record[0], []byte(record[1]))
			must(t, err)
		}
		c := device(t, b.addr, 4, true)
		c.Send(at(0, "live", "x"))
		c.Receive("live", "x")
		c.Subscribe("a/+", 2)
		equal(t, "QoS", c.Receive("a/b", "old").QoS, 1)
		_, err := js.StreamInfo("$MQTT_sess_LDWVWtTn")
		equal(t, "the old stream", err, error(nats.ErrStreamNotFound))
	})
	t.Run("spec 09 #83 restart keeps the state", func(t *testing.T) {
		b := start(t, "", "")
		c := device(t, b.addr, 4, false)
		c.Subscribe("a", 1)
		hold(c, 3, "a", "held")
		c.Disconnect()
		pub := b.open(t, 4)
		pub.Publish(at(1, "a", "queued"))
		pub.Publish(retainedAt(1, "r/kept", "x"))
		pub.Publish(retainedAt(1, "r/cleared", "x"))
		pub.Publish(retainedAt(1, "r/cleared", ""))
		b.Stop()
		b.run(t, "", "")
		c = device(t, b.addr, 4, true)
		c.Receive("a", "queued")
		c.Send(Packet{Type: PUBREL, ID: 3})
		payloads := []string{c.Next().Payload, c.Next().Payload} // with PUBCOMP, in any order
		slices.Sort(payloads)
		equal(t, "payloads", payloads, []string{"", "held"})
		c.Subscribe("r/+", 0)
		c.Receive("r/kept", "x")
		c.Ping()
	})
	t.Run("a deleted stream is created again", func(t *testing.T) {
		b := start(t, "", "")
		b.open(t, 4)
		must(t, b.streams(t).DeleteStream("$MQTT_sess"))
		device(t, b.addr, 4, false)
	})
}

func TestSessions(t *testing.T) { vnet.Test(t, testSessions) }

func testSessions(t *testing.T) {
	t.Run("spec 09 #62 client IDs with the same hash", func(t *testing.T) {
		b := start(t, "", "")
		first := Open(t, b.addr, 4, persistent(twin))
		equal(t, "code while connected", Dial(t, b.addr, 4).Connect(Connect{ID: otherTwin}).Code, 2)
		first.Disconnect()
		equal(t, "code while stored", Dial(t, b.addr, 4).Connect(Connect{ID: otherTwin}).Code, 2)
		equal(t, "present", Dial(t, b.addr, 4).Connect(persistent(twin)).Present, true)
	})
	t.Run("spec 09 #84 resume delivers the queued messages", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := device(t, b.addr, 4, false), b.open(t, 4)
		c.Subscribe("a", 2)
		c.Disconnect()
		for qos := range byte(3) {
			pub.Publish(at(qos, "a", fmt.Sprint(qos)))
		}
		c = device(t, b.addr, 5, true)
		equal(t, "DUP", []bool{c.Receive("a", "1").Dup, c.Receive("a", "2").Dup}, []bool{false, false})
	})
	t.Run("spec 09 #85 clean start discards the session", func(t *testing.T) {
		b := start(t, "", "")
		c := device(t, b.addr, 4, false)
		c.Subscribe("a/#", 2)
		hold(c, 1, "b", "stale")
		b.open(t, 4).Publish(at(2, "a", "x"))
		c.Receive("a", "x")
		c.Disconnect()
		c = Dial(t, b.addr, 4)
		equal(t, "present", c.Connect(Connect{ID: "dev1"}).Present, false)
		js := b.streams(t)
		js.awaitMessages("$MQTT_qos2in", 0)
		js.awaitMessages("$MQTT_out", 0)
		equal(t, "consumers", len(js.consumers("$MQTT_msgs")), 0)
		c.Disconnect()
		device(t, b.addr, 4, false).Ping()
	})
	t.Run("spec 09 #86 a clean session leaves nothing", func(t *testing.T) {
		b := start(t, "", "")
		c := b.open(t, 5)
		c.Subscribe("a/#", 2)
		c.Subscribe("$share/g/b", 1)
		hold(c, 1, "a", "x")
		c.Disconnect()
		b.streams(t).awaitEmpty()
	})
	t.Run("spec 09 #87 takeover", func(t *testing.T) {
		b := start(t, "", "debug: true")
		watcher := b.open(t, 4)
		watcher.Subscribe("will", 1)
		old := Open(t, b.addr, 4, Connect{ID: "dev1", Will: new(at(1, "will", "gone"))})
		next := Open(t, b.addr, 4, Connect{ID: "dev1"})
		old.ExpectClosed()
		b.WaitFor("Duplicate Client ID")
		next.Publish(at(1, "will", "none before this"))
		watcher.Receive("will", "none before this")
	})
	t.Run("spec 09 #88 a second takeover within a second is refused", func(t *testing.T) {
		b := start(t, "", "debug: true")
		device(t, b.addr, 4, false)
		holder, third := device(t, b.addr, 4, true), Dial(t, b.addr, 5)
		began, refused := b.clock.Now(), make(chan Packet, 1)
		third.Write(persistent("dev1").Encode(5))
		go func() {
			p, _ := third.Read()
			refused <- p
		}()
		b.WaitFor("is held back")
		eventually(t, "the client is refused", func() bool {
			vnet.Elapse(b.clock, 10*time.Millisecond)
			return len(refused) > 0
		})
		equal(t, "code", (<-refused).Code, 0x9F)
		equal(t, "held for a second", b.clock.Now().Sub(began) >= time.Second, true)
		holder.Ping()
		device(t, b.addr, 4, true)
	})
	t.Run("spec 09 #89 resume repeats unacknowledged messages at once", func(t *testing.T) {
		bothLevels(t, func(t *testing.T, level byte) {
			b := start(t, "", "")
			c, pub := device(t, b.addr, level, false), b.open(t, 4)
			c.Subscribe("a", 2)
			c.Subscribe("b", 1)
			var open []Packet
			for i := range 9 {
				pub.Publish(at(byte(1+i%2), []string{"a", "a", "b"}[i%3], fmt.Sprint(i)))
				if p := c.Expect(PUBLISH); i == 2 || i == 3 {
					c.Acknowledge(p)
				} else {
					open = append(open, p)
				}
			}
			c.Disconnect()
			pub.Publish(at(1, "a", "new"))
			c = device(t, b.addr, level, true)
			for _, want := range open {
				got := c.Receive(want.Topic, want.Payload)
				equal(t, "identifier and QoS and DUP", []any{got.ID, got.QoS, got.Dup}, []any{want.ID, want.QoS, true})
			}
			equal(t, "DUP", c.Receive("a", "new").Dup, false)
		})
	})
	t.Run("spec 09 #90 resume repeats PUBREL", func(t *testing.T) {
		b := start(t, "", "")
		c := device(t, b.addr, 4, false)
		c.Subscribe("a", 2)
		b.open(t, 4).Publish(at(2, "a", "x"))
		id := c.Receive("a", "x").ID
		c.Send(Packet{Type: PUBREC, ID: id})
		c.Expect(PUBREL)
		c.Disconnect()
		c = device(t, b.addr, 4, true)
		equal(t, "identifier", c.Expect(PUBREL).ID, id)
		c.Ping()
	})
	t.Run("spec 09 #91 deleted consumers are created again", func(t *testing.T) {
		b := start(t, "", "")
		c, js := device(t, b.addr, 4, false), b.streams(t)
		c.Subscribe("a", 2)
		c.Disconnect()
		for _, name := range []string{"$MQTT_msgs", "$MQTT_out"} {
			must(t, js.DeleteConsumer(name, js.consumers(name)[0].Name))
		}
		c = device(t, b.addr, 4, true)
		b.open(t, 4).Publish(at(2, "a", "x"))
		c.Acknowledge(c.Receive("a", "x"))
	})
	t.Run("spec 09 #92 packet identifiers", func(t *testing.T) {
		b := start(t, "", "")
		c, pub, js := device(t, b.addr, 4, false), b.open(t, 4), b.streams(t)
		c.Subscribe("a", 1)
		next := func() Packet {
			pub.Publish(at(1, "a", "x"))
			return c.Receive("a", "x")
		}
		equal(t, "first", next().ID, 1)
		c.Acknowledge(next())
		third := next()
		equal(t, "after an acknowledgement", third.ID, 3)
		c.Acknowledge(third)
		c.Disconnect()
		js.awaitAway() // and skip 65,531 exchanges
		record := string(js.last("$MQTT_sess", "$MQTT.sess.LDWVWtTn").Data)
		_, err := js.Publish("$MQTT.sess.LDWVWtTn",
			[]byte(strings.Replace(record, `"last_pi":3`, `"last_pi":65534`, 1)))
		must(t, err)
		c = device(t, b.addr, 4, true)
		equal(t, "identifiers", []uint16{c.Receive("a", "x").ID, next().ID, next().ID}, []uint16{1, 65535, 2})
	})
	t.Run("spec 09 #131 session expiry", func(t *testing.T) {
		b := start(t, "", "")
		js := b.streams(t)
		connect := func(expiry uint32, present bool) *Client {
			t.Helper()
			c := Dial(t, b.addr, 5)
			ack := c.Connect(Connect{ID: "dev1", Resume: true, Props: Properties{SessionExpiryInterval: &expiry}})
			equal(t, "present", ack.Present, present)
			return c
		}
		away := func(c *Client, d time.Duration) {
			c.Disconnect()
			js.awaitAway()
			vnet.Elapse(b.clock, d)
		}
		connect(0, false).Disconnect()
		away(connect(0xFFFFFFFF, false), 20*time.Second)
		away(connect(3, true), 2*time.Second)
		c := connect(1000, true)
		c.Subscribe("a/#", 2)
		hold(c, 1, "a", "x")
		c.Send(Packet{Type: DISCONNECT, Props: Properties{SessionExpiryInterval: new(uint32(2))}})
		js.awaitAway()
		vnet.Elapse(b.clock, 2*time.Second)
		eventually(t, "the session has expired", func() bool {
			vnet.Elapse(b.clock, 10*time.Millisecond)
			return js.info("$MQTT_sess").State.Msgs == 0
		})
		js.awaitEmpty()
		connect(0, false)
	})
	t.Run("spec 09 #132 will delay", func(t *testing.T) {
		b := start(t, "", "")
		watcher, js := b.open(t, 5), b.streams(t)
		watcher.Subscribe("will", 1)
		leave := func(payload string, delay, expiry uint32, code byte) {
			will := Packet{Topic: "will", Payload: payload, QoS: 1, Props: Properties{WillDelayInterval: &delay}}
			c := Open(t, b.addr, 5, Connect{
				ID: twin, Resume: true, Will: &will, Props: Properties{SessionExpiryInterval: &expiry},
			})
			c.Send(Packet{Type: DISCONNECT, Code: code})
			b.awaitTimerOfTwin(js)
		}
		expectAfter := func(payload string, d time.Duration) {
			vnet.Elapse(b.clock, d-time.Second)
			watcher.Ping()
			vnet.Elapse(b.clock, 2*time.Second)
			watcher.Acknowledge(watcher.Receive("will", payload))
		}
		leave("cancelled", 2, 100, 0x80)
		leave("delayed", 4, 100, 0x04)
		expectAfter("delayed", 4*time.Second)
		leave("at the expiry", 100, 3, 0x04)
		expectAfter("at the expiry", 3*time.Second)
	})
}

// sessionHash returns the token that names a client's session in subjects, as nats-server computes it.
func sessionHash(clientID string) string {
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := sha256.Sum256([]byte(clientID))
	token := make([]byte, 8)
	for i := range token {
		token[i] = digits[int(sum[i])%len(digits)]
	}
	return string(token)
}
