//go:build integration

package mqtt

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestEmptyUserNameCountsAsNone(t *testing.T) {
	const userFlag, passwordFlag, clean = 0x80, 0x40, 0x02
	for name, c := range map[string]struct {
		options, password string
		code              byte
	}{
		"open server":                  {},
		"open server, with a password": {password: "any"},
		"no_auth_user":                 {options: "authorization { users: [{user: a, password: b}] }\nno_auth_user: a"},
		"token":                        {options: "authorization { token: secret }", password: "secret"},
		"wrong token":                  {options: "authorization { token: secret }", password: "no", code: 5},
		"password of a user":           {options: "authorization { user: a, password: b }", password: "b", code: 5},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				frame := connectFrame("MQTT", 4, userFlag|clean, Field("device")+Field(""))
				if c.password != "" {
					frame = connectFrame("MQTT", 4, userFlag|passwordFlag|clean,
						Field("device")+Field("")+Field(c.password))
				}
				client := Dial(t, start(t, "", c.options).addr, 4)
				client.Write(frame)
				equal(t, "return code", client.Expect(CONNACK).Code, c.code)
			})
		})
	}
}

func TestVersion311SharesSubscriptionsByDefault(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		b := start(t, "", "")
		g := newGroup(t)
		for _, level := range []byte{4, 5} {
			member := b.open(t, level)
			member.Subscribe("$share/g/a", 0)
			g.watch(member)
		}
		equal(t, "deliveries", g.getsEachOnce(b.open(t, 4), "a"), [3]int{14, 0, 0})

		alone := b.open(t, 4)
		alone.Subscribe("$share/h/b", 1)
		b.open(t, 4).Publish(Packet{Topic: "b", QoS: 1, Payload: "job"})
		alone.Receive("b", "job")
	})
}

func TestOrdinaryShareFilterOfAStoredSessionCanStillBeUnsubscribed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		b := start(t, "share_level4: false", "")
		c := Open(t, b.addr, 4, persistent("device"))
		c.Subscribe("$share/g/a", 1)
		c.Subscribe("end", 1)
		c.Disconnect()
		b.Stop()
		b.run(t, "", "")

		c, pub := Open(t, b.addr, 4, persistent("device")), b.open(t, 4)
		pub.Publish(Packet{Topic: "$share/g/a", QoS: 1, Payload: "kept"})
		c.Acknowledge(c.Receive("$share/g/a", "kept"))
		c.Unsubscribe("$share/g/a")
		pub.Publish(Packet{Topic: "$share/g/a", QoS: 1, Payload: "unwanted"})
		pub.Publish(Packet{Topic: "end", QoS: 1, Payload: "last"})
		c.Receive("end", "last")
		c.Ping()
	})
}
