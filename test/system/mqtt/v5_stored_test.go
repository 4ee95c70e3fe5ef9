//go:build integration

package mqtt

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStoredDeliveriesFollowFilters(t *testing.T) {
	vnet.Test(t, testStoredDeliveriesFollowFilters)
}

func testStoredDeliveriesFollowFilters(t *testing.T) {
	b := start(t, "receive_maximum: 2", "no_auth_user: admin\n"+restrictedUsers)
	publisher := b.open(t, 5)
	publish := func(payload string, topics ...string) {
		for _, topic := range topics {
			publisher.Publish(Packet{Topic: topic, Payload: payload, QoS: 1})
		}
	}
	t.Run("spec 09 #68 leading wildcards skip stored and retained dollar topics", func(t *testing.T) {
		publisher.Publish(Packet{Topic: "$x/d", Payload: "x", QoS: 1, Retain: true})
		c := b.open(t, 4)
		c.Subscribe("+/d", 1)
		publish("", "$x/d", "x/d")
		c.Receive("x/d", "")
		c.Subscribe("$x/#", 1)
		c.Receive("$x/d", "x")
	})
	t.Run("spec 09 #114 denied subjects are not delivered from streams", func(t *testing.T) {
		publisher.Publish(Packet{Topic: "wide/secret", Payload: "x", QoS: 1, Retain: true})
		c := b.as(t, 4, "device")
		c.Subscribe("wide/+", 1)
		publish("", "wide/secret", "wide/a")
		c.Receive("wide/a", "")
	})
	t.Run("spec 09 #141 subscription options for stored messages", func(t *testing.T) {
		c := b.open(t, 5)
		c.SubscribeAll(Filter{Topic: "option", QoS: 1, NoLocal: true, RetainAsPublished: true})
		c.Publish(Packet{Topic: "option", Payload: "own", QoS: 1})
		publisher.Publish(Packet{Topic: "option", Payload: "other", QoS: 1, Retain: true})
		equal(t, "RETAIN", c.Receive("option", "other").Retain, true)
	})
	t.Run("spec 09 #142 one stored copy has all subscription identifiers", func(t *testing.T) {
		c := b.open(t, 5)
		for i, f := range []Filter{{Topic: "id/a"}, {Topic: "id/+", QoS: 1}, {Topic: "id/#", QoS: 2}} {
			c.Send(Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{f}, Props: Properties{SubscriptionIdentifier: new(i + 1)}})
			c.Expect(SUBACK)
		}
		publisher.Publish(Packet{Topic: "id/a", QoS: 2})
		p := c.Receive("id/a", "")
		if ids := p.Raw[len(p.Raw)-7:]; p.QoS != 2 || ids[0] != 6 || bytes.Count(ids, []byte{0x0b}) != 3 {
			t.Errorf("received % x", p.Raw)
		}
		c.Acknowledge(p)
		publish("", "id/b")
		c.Receive("id/b", "")
	})
	t.Run("spec 09 #143 a group gets each stored message once", func(t *testing.T) {
		const total = 20
		payloads := make(chan string, 2*total)
		for range 2 {
			c := b.open(t, 5)
			c.Subscribe("$share/g/work", 1)
			go func() {
				for p, err := c.Read(); err == nil; p, err = c.Read() {
					payloads <- p.Payload
				}
			}()
		}
		for i := range total {
			publish(strings.Repeat("x", i), "work")
		}
		seen := make(map[string]bool)
		eventually(t, "all messages have arrived", func() bool { return len(payloads) >= total })
		for range len(payloads) {
			payload := <-payloads
			equal(t, "duplicate", seen[payload], false)
			seen[payload] = true
		}
	})
	t.Run("spec 09 #144 Receive Maximum limits both directions", func(t *testing.T) {
		c := Open(t, b.addr, 5, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		c.Subscribe("flow/+", 1)
		publish("", "flow/1", "flow/2")
		first := c.Receive("flow/1", "")
		publishAll(publisher, "flow/0")
		c.Receive("flow/0", "")
		c.Acknowledge(first)
		c.Receive("flow/2", "")

		c = b.open(t, 5)
		for id := range uint16(2) {
			c.Send(Packet{Topic: "held", QoS: 2, ID: id + 1})
			c.Expect(PUBREC)
		}
		c.Send(Packet{Topic: "held", QoS: 2, ID: 3})
		c.ExpectDisconnect(0x93)
	})
	t.Run("spec 09 #145 stored messages above the maximum packet size are dropped", func(t *testing.T) {
		c := Open(t, b.addr, 5, Connect{Props: Properties{MaximumPacketSize: new(uint32(100)), ReceiveMaximum: new(uint16(1))}})
		c.Subscribe("size", 1)
		publish(strings.Repeat("x", 100), "size")
		publish("small", "size")
		c.Receive("size", "small")
	})
}

func TestStandaloneServerEndsTheSessionsOfItsEarlierName(t *testing.T) {
	vnet.Test(t, testStandaloneServerEndsTheSessionsOfItsEarlierName)
}

func testStandaloneServerEndsTheSessionsOfItsEarlierName(t *testing.T) {
	b := start(t, "", "")
	b.open(t, 4).Disconnect()
	js := b.streams(t)
	_, err := js.Publish("$MQTT.sess.LDWVWtTn", []byte(`{"origin":"crashed0","id":"dev1","clean":true}`))
	must(t, err)
	eventually(t, "the session is deleted", func() bool {
		vnet.Elapse(b.clock, 4*time.Second)
		return js.info("$MQTT_sess").State.Msgs == 0
	})
}
