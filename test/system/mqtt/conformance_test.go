//go:build integration

package mqtt

import (
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestTopicsWithSpacesReachEverySubscriber(t *testing.T) {
	vnet.Test(t, testTopicsWithSpacesReachEverySubscriber)
}

func testTopicsWithSpacesReachEverySubscriber(t *testing.T) {
	const topic = "zigbee2mqtt/Living room/lamp"
	b := start(t, "", "")
	nc := b.nats(t, "")
	observer := subscribe(t, nc, "zigbee2mqtt.Living/%20room.*")
	bothLevels(t, func(t *testing.T, level byte) {
		c := b.open(t, level)
		pub := Open(t, b.addr, level, Connect{Will: new(at(1, topic, "gone"))})
		c.Subscribe("+/Living room/#", 2)
		for qos := range byte(3) {
			pub.Publish(retainedAt(qos, topic, "on"))
			c.Acknowledge(c.Receive(topic, "on"))
			equal(t, "subject", nextMessage(t, observer).Subject, "zigbee2mqtt.Living/%20room.lamp")
		}
		late := b.open(t, level)
		late.Subscribe(topic, 0)
		late.Receive(topic, "on")
		pub.Publish(retainedAt(1, topic, ""))
		c.Acknowledge(c.Receive(topic, ""))
		pub.Conn.Close()
		c.Acknowledge(c.Receive(topic, "gone"))
		must(t, nc.Publish("zigbee2mqtt.Living/%20room.lamp", []byte("off")))
		c.Receive(topic, "off")
		for range 3 {
			nextMessage(t, observer)
		}
	})
}

func TestContentTypeAndResponseTopicKeepOuterBlanks(t *testing.T) {
	vnet.Test(t, testContentTypeAndResponseTopicKeepOuterBlanks)
}

func testContentTypeAndResponseTopicKeepOuterBlanks(t *testing.T) {
	b := start(t, "", "")
	c, pub := b.open(t, 5), b.open(t, 5)
	c.Subscribe("a", 2)
	for _, text := range []string{" text/plain", "text/plain ", " "} {
		check := func(p Packet) {
			equal(t, "properties", []string{p.Props.ContentType, p.Props.ResponseTopic}, []string{text, text})
			c.Acknowledge(p)
		}
		for qos := range byte(3) {
			p := retainedAt(qos, "a", "x")
			p.Props = Properties{ContentType: text, ResponseTopic: text}
			pub.Publish(p)
			check(c.Receive("a", "x"))
		}
		c.Subscribe("a", 2)
		check(c.Receive("a", "x"))
	}
}

func TestDUPWithQoS0ClosesTheConnection(t *testing.T) {
	vnet.Test(t, testDUPWithQoS0ClosesTheConnection)
}

func testDUPWithQoS0ClosesTheConnection(t *testing.T) {
	b := start(t, "", "")
	bothLevels(t, func(t *testing.T, level byte) {
		c := b.open(t, level)
		c.Send(Packet{Topic: "a", Dup: true})
		c.ExpectDisconnect(0x81)
	})
}

func TestResponsesKeepToTheMaximumPacketSize(t *testing.T) {
	vnet.Test(t, testResponsesKeepToTheMaximumPacketSize)
}

func testResponsesKeepToTheMaximumPacketSize(t *testing.T) {
	b := start(t, "", "")
	limited := func(id string, size uint32) Connect {
		return Connect{ID: id, Props: Properties{MaximumPacketSize: &size, RequestResponseInfo: new(byte(1))}}
	}
	for size := uint32(5); size < 60; size += 3 {
		c := Dial(t, b.addr, 5)
		ack := c.Connect(limited("small", size))
		equal(t, "code and whether CONNACK fits", []any{ack.Code, len(ack.Raw) <= int(size)}, []any{byte(0), true})
		c.Disconnect()
	}
	ack := Dial(t, b.addr, 5).Connect(limited("", 20))
	equal(t, "CONNACK without room for the assigned ID", ack.Raw, []byte{0x20, 3, 0, 0x95, 0})
	c := Dial(t, b.addr, 5)
	c.Write(limited("tiny", 4).Encode(5))
	c.ExpectClosed()

	for _, kind := range []byte{SUBSCRIBE, UNSUBSCRIBE} {
		c = Open(t, b.addr, 5, limited(string('a'+kind), 20))
		filters := slices.Repeat([]Filter{{Topic: "a"}}, 16)
		c.Send(Packet{Type: kind, ID: 1, Filters: filters[1:]})
		equal(t, "size of the response", len(c.Expect(kind+1).Raw), 20)
		c.Send(Packet{Type: kind, ID: 2, Filters: filters})
		c.ExpectDisconnect(0x95)
	}
	b.WaitFor("SUBACK of 21 bytes would exceed the client's maximum packet size of 20")
}

func TestOnlyALimitOfTheStoreIsAQuota(t *testing.T) {
	vnet.Test(t, testOnlyALimitOfTheStoreIsAQuota)
}

func testOnlyALimitOfTheStoreIsAQuota(t *testing.T) {
	s, addr := startWithTransforms(t, `{ name: refuse, driver: scripted, on: ingest, subjects: "$MQTT.msgs.>" }`, "")
	c := Open(t, addr, 5, Connect{})
	equal(t, "code", c.Publish(at(1, "a", "reject")), 0x80)
	s.Log.Await("rejected by refuse")
}
