//go:build integration

package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// refuseStores makes the message stream refuse every payload above 100 bytes.
func refuseStores(t *testing.T, b *broker) {
	js := b.streams(t)
	config := js.info("$MQTT_msgs").Config
	config.MaxBytes, config.Discard = 100, nats.DiscardNew
	_, err := js.UpdateStream(&config)
	must(t, err)
}

func TestExchanges(t *testing.T) { vnet.Test(t, testExchanges) }

func testExchanges(t *testing.T) {
	t.Run("spec 09 #93 PUBACK follows the store", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := device(t, b.addr, 4, false), b.open(t, 4)
		pub.Publish(at(1, "a", "unwanted"))
		c.Subscribe("a", 1)
		c.Disconnect()
		pub.Publish(at(1, "a", "wanted"))
		equal(t, "stored", string(b.streams(t).last("$MQTT_msgs", "$MQTT.msgs.a").Data), "wanted")
	})
	t.Run("spec 09 #94 pipelined publishes are acknowledged in order", func(t *testing.T) {
		b := start(t, "", "")
		var packets []Packet
		for i := range 2500 { // more than the window
			packets = append(packets, Packet{Topic: "a", QoS: byte(1 + i%50/49), ID: uint16(1 + i)})
		}
		c := b.open(t, 4)
		c.Send(packets...)
		for _, p := range packets {
			equal(t, "identifier", c.Expect(PUBACK+p.QoS-1).ID, p.ID)
		}
	})
	t.Run("spec 09 #95 a QoS 2 message is delivered once at PUBREL", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		c.Subscribe("a", 1)
		hold(pub, 5, "a", "first")
		hold(pub, 5, "a", "duplicate")
		pub.Publish(at(1, "a", "before"))
		release(pub, 5)
		release(pub, 5)
		pub.Publish(Packet{Topic: "a", Payload: "after", QoS: 2, ID: 5, Dup: true})
		for _, want := range []string{"before", "first", "after"} {
			c.Receive("a", want)
		}
	})
	t.Run("held messages beyond the cache are read back", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		c.Subscribe("a", 1)
		for id := range uint16(6) {
			hold(pub, id+1, "a", fmt.Sprintf("%900000d", id))
		}
		release(pub, 6)
		c.Receive("a", fmt.Sprintf("%900000d", 5))
	})
	t.Run("spec 09 #97 unexpected acknowledgements", func(t *testing.T) {
		b := start(t, "", "")
		c := b.open(t, 5)
		c.Send(Packet{Type: PUBACK, ID: 1}, Packet{Type: PUBCOMP, ID: 1},
			Packet{Type: PUBREL, ID: 2}, Packet{Type: PUBREC, ID: 3})
		equal(t, "codes", []byte{c.Expect(PUBCOMP).Code, c.Expect(PUBREL).Code}, []byte{0x92, 0x92})
		c = b.open(t, 4)
		c.Send(Packet{Topic: "a", QoS: 2, ID: 1}, Packet{Type: PUBREL, ID: 1})
		c.ExpectClosed()
		b.WaitFor("QoS2 PUBREL (pi=1) received before its PUBREC was sent")
	})
	t.Run("spec 09 #98 packets repeat after ack_wait", func(t *testing.T) {
		b := start(t, "ack_wait: 3s", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		c.Subscribe("a", 2)
		for i := range 3 {
			pub.Publish(at(min(byte(i+1), 2), "a", fmt.Sprint(i)))
			c.Receive("a", fmt.Sprint(i))
		}
		c.Send(Packet{Type: PUBREC, ID: 3})
		c.Expect(PUBREL)
		vnet.Elapse(b.clock, 2900*time.Millisecond)
		c.Ping()
		vnet.Elapse(b.clock, 1200*time.Millisecond)
		for i := range 2 {
			p := c.Receive("a", fmt.Sprint(i))
			equal(t, "identifier and DUP", []any{p.ID, p.Dup}, []any{uint16(i + 1), true})
		}
		equal(t, "identifier", c.Expect(PUBREL).ID, 3)
	})
	t.Run("spec 09 #146 no retransmission at level 5", func(t *testing.T) {
		b := start(t, "ack_wait: 1s", "")
		c, pub := b.open(t, 5), b.open(t, 4)
		c.Subscribe("a", 2)
		for qos := byte(1); qos <= 2; qos++ {
			pub.Publish(at(qos, "a", "x"))
			c.Receive("a", "x")
		}
		vnet.Elapse(b.clock, 4*time.Second)
		pub.Publish(at(1, "a", "next"))
		c.Receive("a", "next")
	})
	t.Run("spec 09 #99 the lower QoS applies", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		for granted := range byte(3) {
			c.Subscribe("a", granted)
			for published := range byte(3) {
				pub.Publish(at(published, "a", "x"))
				p := c.Receive("a", "x")
				equal(t, "QoS", p.QoS, min(granted, published))
				c.Acknowledge(p)
			}
		}
	})
	t.Run("spec 09 #100 the window of a session", func(t *testing.T) {
		b := start(t, "max_ack_pending: 2", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		c.Subscribe("a", 1)
		c.Subscribe("b", 1)
		for _, name := range []string{"a", "a"} {
			pub.Publish(at(1, name, "x"))
			c.Receive(name, "x")
		}
		pub.Publish(at(1, "b", "waits"))
		js := b.streams(t)
		eventually(t, "b is delivered", func() bool { return js.consumers("$MQTT_msgs")[1].NumAckPending == 1 })
		c.Ping()
		c.Send(Packet{Type: PUBACK, ID: 1})
		equal(t, "DUP", c.Receive("b", "waits").Dup, false)
	})
	t.Run("spec 09 #101 the sum of max_ack_pending does not limit the filters", func(t *testing.T) {
		c := start(t, "max_ack_pending: 20000", "").open(t, 4)
		codes := c.SubscribeAll(Filter{Topic: "a/#", QoS: 1}, Filter{Topic: "b/#", QoS: 1}, Filter{Topic: "c", QoS: 1},
			Filter{Topic: "d", QoS: 1}, Filter{Topic: "e"})
		equal(t, "codes", codes, []byte{1, 1, 1, 1, 0})
		c.Unsubscribe("c")
		c.Subscribe("d", 1)
	})
	t.Run("spec 09 #103 a failed store", func(t *testing.T) {
		b := start(t, "", "")
		device(t, b.addr, 4, false).Subscribe("a", 1)
		refuseStores(t, b)
		large := Packet{Topic: "a", Payload: fmt.Sprintf("%200d", 1), QoS: 1, ID: 7}
		equal(t, "code at level 5", b.open(t, 5).Publish(large), 0x97)
		c := b.open(t, 4)
		c.Send(large)
		c.ExpectClosed()
		b.WaitFor("JetStream failed a pipelined QoS1/2 operation (pi=7)")
	})
	t.Run("spec 09 #120 a service import reaches QoS 1 filters", func(t *testing.T) {
		b := start(t, "", `accounts {
			A { jetstream: true, users: [{user: a, password: pw}], exports: [{service: "svc.*"}] }
			B { jetstream: true, users: [{user: b, password: pw}]
			    imports: [{service: {account: A, subject: svc.b}, to: in}] }
		}`)
		c := b.as(t, 4, "a")
		c.Subscribe("svc/+", 1)
		pub := b.as(t, 4, "b")
		pub.Publish(at(1, "in", "x"))
		pub.Publish(at(2, "in", "y"))
		equal(t, "QoS", []byte{c.Receive("svc/b", "x").QoS, c.Receive("svc/b", "y").QoS}, []byte{1, 1})
	})
	t.Run("transforms apply once to stored messages", func(t *testing.T) {
		config, addr := mqttConfig(t, "", "")
		config += `mappings { "m.>": "p.>" }
		transforms: [
			{ name: in, driver: mapping, on: publish, subjects: "p.>", emit: ">"
			  config: { mappings: { "p.>": "p.in.>" } } }
			{ name: out, driver: mapping, on: deliver, subjects: "p.>", emit: ">"
			  config: { mappings: { "p.>": "p.out.>" } } }
		]`
		testcluster.Start(t, testcluster.Options{}).Add(testcluster.Settings{Standalone: true, Config: config})
		c := Open(t, addr, 4, Connect{})
		c.Subscribe("p/in/+", 2)
		pub := Open(t, addr, 4, Connect{Will: new(at(1, "m/will", "x"))})
		for qos := range byte(3) {
			pub.Publish(retainedAt(qos, "m/a", "x"))
			c.Acknowledge(c.Receive("p/out/in/a", "x"))
		}
		pub.Conn.Close()
		c.Acknowledge(c.Receive("p/out/in/will", "x"))
		c.Subscribe("p/#", 0)
		equal(t, "RETAIN", c.Receive("p/out/in/a", "x").Retain, true)
	})
	t.Run("overlapping filters give one QoS 2 copy at level 5", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := device(t, b.addr, 5, false), b.open(t, 4)
		c.Subscribe("a/+", 1)
		c.Subscribe("+/b", 2)
		c.Disconnect()
		pub.Publish(at(2, "a/b", "both"))
		c = device(t, b.addr, 5, true)
		p := c.Receive("a/b", "both")
		equal(t, "QoS", p.QoS, 2)
		c.Acknowledge(p)
		b.streams(t).awaitMessages("$MQTT_msgs", 0)
		c.Ping()
	})
	t.Run("a shared subscription passes on the messages of a member that leaves", func(t *testing.T) {
		b := start(t, "", "")
		one, two, pub := device(t, b.addr, 5, false), b.open(t, 5), b.open(t, 4)
		one.Subscribe("$share/g/a/#", 2)
		pub.Publish(at(1, "a", "any member"))
		pub.Publish(at(2, "a/b", "this member"))
		one.Receive("a", "any member")
		one.Receive("a/b", "this member")
		two.Subscribe("$share/g/a/#", 1)
		one.Disconnect()
		two.Acknowledge(two.Receive("a", "any member"))
		two.Unsubscribe("$share/g/a/#")
		pub.Publish(at(1, "a", "queued"))
		one = device(t, b.addr, 5, true)
		equal(t, "DUP", one.Receive("a/b", "this member").Dup, true)
		one.Receive("a", "queued")
		one.Unsubscribe("$share/g/a/#")
		equal(t, "consumers", len(b.streams(t).consumers("$MQTT_msgs")), 0)
	})
}

func TestRetained(t *testing.T) { vnet.Test(t, testRetained) }

func testRetained(t *testing.T) {
	t.Run("spec 09 #105 a repeated SUBSCRIBE changes the QoS and repeats retained messages", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		pub.Publish(retainedAt(2, "a", "kept"))
		for _, qos := range []byte{1, 2, 1, 0} {
			c.Subscribe("a", qos)
			c.Acknowledge(c.Receive("a", "kept"))
			pub.Publish(at(2, "a", "live"))
			p := c.Receive("a", "live")
			equal(t, "QoS", p.QoS, qos)
			c.Acknowledge(p)
		}
	})
	t.Run("spec 09 #107 storing and clearing", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := b.open(t, 4), b.open(t, 4)
		c.Subscribe("a/#", 0)
		pub.Publish(retainedAt(2, "a", "x"))
		equal(t, "RETAIN of the live copy", c.Receive("a", "x").Retain, false)
		late := b.open(t, 4)
		late.Subscribe("a/#", 1)
		p := late.Receive("a", "x")
		equal(t, "RETAIN and QoS", []any{p.Retain, p.QoS}, []any{true, byte(1)})
		pub.Publish(retainedAt(0, "a", ""))
		c.Receive("a", "")
		c.Subscribe("#", 0)
		c.Ping()
		js := b.streams(t)
		eventually(t, "the record is deleted", func() bool {
			vnet.Elapse(b.clock, 10*time.Second)
			return js.info("$MQTT_rmsgs").State.Msgs == 0
		})
	})
	t.Run("spec 09 #108 resume sends no retained message", func(t *testing.T) {
		b := start(t, "", "")
		b.open(t, 4).Publish(retainedAt(1, "a", "x"))
		c := device(t, b.addr, 4, false)
		c.Subscribe("a", 1)
		c.Acknowledge(c.Receive("a", "x"))
		c.Disconnect()
		device(t, b.addr, 4, true).Ping()
	})
	t.Run("spec 09 #110 resume repeats unacknowledged retained messages", func(t *testing.T) {
		b := start(t, "", "")
		pub := b.open(t, 4)
		pub.Publish(retainedAt(1, "a/1", "x"))
		pub.Publish(retainedAt(2, "a/2", "x"))
		c := device(t, b.addr, 4, false)
		c.Subscribe("a/+", 2)
		want := []Packet{c.Receive("a/1", "x"), c.Receive("a/2", "x")}
		c.Disconnect()
		c = device(t, b.addr, 4, true)
		for _, first := range want {
			p := c.Receive(first.Topic, "x")
			equal(t, "identifier and RETAIN and DUP", []any{p.ID, p.Retain, p.Dup}, []any{first.ID, true, true})
		}
	})
	t.Run("spec 09 #111 a reload clears the messages of removed or restricted users", func(t *testing.T) {
		const users = "authorization { users: [{user: kept, password: pw}, {user: limited, password: pw%s}%s] }"
		b := start(t, "", fmt.Sprintf(users, "", ", {user: removed, password: pw}"))
		for _, user := range []string{"removed", "limited", "kept"} {
			b.as(t, 4, user).Publish(retainedAt(1, user, "x"))
		}
		cleared := subscribe(t, b.nats(t, "kept:pw"), "$MQTT.rmsgs.*")
		b.Reload(b.config("", fmt.Sprintf(users, ", permissions: {publish: other}", "")))
		nextMessage(t, cleared)
		nextMessage(t, cleared)
		js := streamsOf(t, b.nats(t, "kept:pw"))
		eventually(t, "both are cleared", func() bool { return js.info("$MQTT_rmsgs").State.LastSeq == 5 })
		c := b.as(t, 4, "kept")
		c.Subscribe("+", 0)
		c.Receive("kept", "x")
		c.Ping()
	})
	t.Run("a record that a NATS client deletes is no longer sent", func(t *testing.T) {
		b := start(t, "", "")
		c := b.open(t, 4)
		c.Publish(retainedAt(1, "a", "x"))
		c.Subscribe("a", 0)
		c.Receive("a", "x")
		must(t, b.streams(t).PurgeStream("$MQTT_rmsgs"))
		vnet.Elapse(b.clock, 6*time.Second)
		c.Subscribe("a", 0)
		c.Ping()
	})
	t.Run("spec 09 #138 message expiry", func(t *testing.T) {
		b := start(t, "", "")
		c, pub := device(t, b.addr, 5, false), b.open(t, 5)
		c.Subscribe("a/+", 1)
		c.Disconnect()
		for _, seconds := range []uint32{2, 100} {
			p := retainedAt(1, fmt.Sprint("a/", seconds), "x")
			p.Props.MessageExpiry = &seconds
			pub.Publish(p)
		}
		b.streams(t).awaitAway()
		vnet.Elapse(b.clock, 4*time.Second)
		c = device(t, b.addr, 5, true)
		equal(t, "remaining when queued", *c.Receive("a/100", "x").Props.MessageExpiry, 96)
		c.Subscribe("a/+", 1)
		equal(t, "remaining when retained", *c.Receive("a/100", "x").Props.MessageExpiry, 96)
		must(t, b.nats(t, "").PublishMsg(&nats.Msg{Subject: "a.n", Header: nats.Header{"Nats-TTL": {"1m"}}}))
		equal(t, "from Nats-TTL", *c.Receive("a/n", "").Props.MessageExpiry, 60)
	})
}
