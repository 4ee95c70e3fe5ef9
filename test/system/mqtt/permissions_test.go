//go:build integration

package mqtt

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

const restrictedUsers = `authorization { users: [
	{user: admin, password: pw},
	{user: device, password: pw, permissions: {
		publish: { allow: ["open.>", "$MQTT.>"] }
		subscribe: { allow: ["open.>", "wide", "wide.>"], deny: ["wide.secret"] } }}] }`

func TestPermissions(t *testing.T) { vnet.Test(t, testPermissions) }

func testPermissions(t *testing.T) {
	b := start(t, "", restrictedUsers)
	t.Run("spec 09 #113 a denied message is acknowledged and dropped", func(t *testing.T) {
		watcher, c := b.as(t, 4, "admin"), b.as(t, 4, "device")
		watcher.Subscribe("+/a", 0)
		for qos := range byte(3) {
			c.Publish(Packet{Topic: "closed/a", Payload: "x", QoS: qos, Retain: true})
		}
		c.Publish(Packet{Topic: "closed/a"})
		c.Publish(Packet{Topic: "open/a"})
		watcher.Receive("open/a", "")
		watcher.Subscribe("closed/#", 0)
		watcher.Ping()
		b.WaitFor(`Publish Violation - Subject "closed.a"`)
	})
	t.Run("spec 09 #114 subscribe permissions apply to filters and messages", func(t *testing.T) {
		c, admin := b.as(t, 4, "device"), b.as(t, 4, "admin")
		codes := c.SubscribeAll(Filter{Topic: "closed"}, Filter{Topic: "open/#"}, Filter{Topic: "wide/secret"},
			Filter{Topic: "wide/#"})
		equal(t, "codes", codes, []byte{0x80, 0x80, 0x80, 0})
		publishAll(admin, "open/a", "wide/secret", "wide/a")
		c.Receive("wide/a", "")
	})
	t.Run("spec 09 #115 stored deliveries need no permission of their own", func(t *testing.T) {
		c := b.as(t, 4, "device")
		c.Subscribe("open/q", 2)
		b.as(t, 4, "admin").Publish(Packet{Topic: "open/q", QoS: 2})
		p := c.Receive("open/q", "")
		equal(t, "QoS", p.QoS, 2)
		c.Acknowledge(p)
	})
	t.Run("spec 09 #116 internal subjects cannot be published", func(t *testing.T) {
		nc, c := b.nats(t, "admin:pw"), b.as(t, 5, "device")
		sub := subscribe(t, nc, "$MQTT.*.forged")
		for _, name := range []string{"JSA", "sub", "deliver", "sess", "qos2", "out", "rmsgs", "share"} {
			c.Publish(Packet{Topic: "$MQTT/" + name + "/forged"})
			equal(t, name, c.Publish(Packet{Topic: "$MQTT/" + name + "/forged", QoS: 1}), 0x87)
		}
		c.Publish(Packet{Topic: "$MQTT/msgs/forged"})
		equal(t, "subject", nextMessage(t, sub).Subject, "$MQTT.msgs.forged")
	})
	t.Run("spec 09 #147 acknowledgements say why a message was refused", func(t *testing.T) {
		c := b.as(t, 5, "device")
		for qos := byte(1); qos <= 2; qos++ {
			equal(t, "denied", c.Publish(Packet{Topic: "closed/a", QoS: qos}), 0x87)
			equal(t, "invalid", c.Publish(Packet{Topic: "open/a\tb", QoS: qos}), 0x90)
			reserved := Properties{ResponseTopic: "$JS/API/STREAM/DELETE/x"}
			equal(t, "reserved response topic", c.Publish(Packet{Topic: "open/a", QoS: qos, Props: reserved}), 0x90)
		}
		c.Publish(Packet{Topic: "open/a\tb"})
		c.ExpectDisconnect(0x90)
	})
	t.Run("spec 09 #148 codes of SUBACK and UNSUBACK", func(t *testing.T) {
		c := b.as(t, 5, "device")
		codes := c.SubscribeAll(Filter{Topic: "closed"}, Filter{Topic: "open/a+"}, Filter{Topic: "$share//a"},
			Filter{Topic: "open/a", QoS: 1})
		equal(t, "SUBACK", codes, []byte{0x87, 0x8f, 0x8f, 1})
		equal(t, "UNSUBACK", c.Unsubscribe("open/a", "open/a", "a\tb"), []byte{0, 0x11, 0x8f})
	})
	t.Run("spec 09 #112 wills", func(t *testing.T) {
		watcher := b.as(t, 4, "admin")
		watcher.Subscribe("+/will", 1)
		connect := func(id string, will Packet) *Client {
			will.Payload = id
			return Open(t, b.addr, 4, Connect{ID: id, User: "device", Password: "pw", Will: &will})
		}
		connect("polite", Packet{Topic: "open/will"}).Disconnect()
		connect("denied", Packet{Topic: "closed/will"}).Conn.Close()
		replaced := connect("replaced", Packet{Topic: "open/will"})
		connect("replaced", Packet{Topic: "open/will"}).Disconnect()
		replaced.ExpectClosed()
		connect("broken", Packet{Topic: "open/will"}).Write([]byte{0, 0})
		watcher.Receive("open/will", "broken")
		connect("lost", Packet{Topic: "open/will", QoS: 2, Retain: true}).Conn.Close()
		equal(t, "QoS", watcher.Receive("open/will", "lost").QoS, 1)
		watcher.Subscribe("open/will", 0)
		equal(t, "RETAIN", watcher.Receive("open/will", "lost").Retain, true)
	})
	t.Run("a revoked filter ends the connection and leaves the session", func(t *testing.T) {
		connect := Connect{ID: "revoked", Resume: true, User: "device", Password: "pw",
			Props: Properties{SessionExpiryInterval: new(uint32(60))}}
		c := Open(t, b.addr, 5, connect)
		c.SubscribeAll(Filter{Topic: "wide/a", QoS: 1}, Filter{Topic: "open/r", QoS: 1})
		b.Reload(b.config("", strings.Replace(restrictedUsers, `, "wide.>"]`, "]", 1)))
		c.ExpectDisconnect(0x87)
		admin := b.as(t, 4, "admin")
		admin.Publish(Packet{Topic: "wide/a", QoS: 1})
		admin.Publish(Packet{Topic: "open/r", QoS: 1})
		c = Open(t, b.addr, 5, connect)
		c.Receive("open/r", "")
		equal(t, "UNSUBACK", c.Unsubscribe("wide/a"), []byte{0x11})
	})
}

func TestLogSaysWhetherAPasswordOrATokenWasAccepted(t *testing.T) {
	for login, authorization := range map[string]string{
		"user:pump1": "authorization { user: pump1, password: pw }",
		"token":      "authorization { token: pw }",
	} {
		t.Run(login, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				b := start(t, "", authorization)
				b.as(t, 5, "pump1").Publish(at(1, "$MQTT/sess/x", "refused"))
				b.WaitFor(`"$G/` + login + `" - Publish Violation`)
			})
		})
	}
}
