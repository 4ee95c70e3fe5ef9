//go:build integration

package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestReloadJudgesARenamedRetainedMessageByTheTopicThatWasSent(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", `
			authorization { users: [
				{ user: admin, password: pw }
				{ user: dev, password: pw, permissions: { publish: ["raw.>", "spBv1//0.>", "state.raw.b"] } }
			] }
			transforms: [{ name: rename, driver: rule, on: publish, subjects: "raw.>", emit: "state.>"
				config: { rules: [{ when: "true", subject: '"state." + subject' }] } }]`)
		edit := func(old, next string) {
			s.Settings.Config = strings.Replace(s.Settings.Config, old, next, 1)
			s.Reload()
			time.Sleep(time.Second)
		}
		expect := func(topics ...string) {
			t.Helper()
			c := Open(t, addr, 4, Connect{User: "admin", Password: "pw"})
			c.SubscribeAll(Filter{Topic: "state/#"}, Filter{Topic: "$sparkplug/#"})
			for _, topic := range topics {
				c.Receive(topic, "x")
			}
			c.Ping()
		}
		publish := func(topics ...string) {
			c := Open(t, addr, 5, Connect{User: "dev", Password: "pw", Will: new(retainedAt(1, "raw/will", "x"))})
			for _, topic := range topics {
				c.Publish(Packet{Topic: topic, Payload: "x", QoS: 1, Retain: strings.HasPrefix(topic, "raw")})
			}
			c.Conn.Close()
			time.Sleep(time.Second)
		}
		const certificate = "$sparkplug/certificates/spBv1.0/g/NBIRTH/n"
		publish("raw/a", "raw/b", "spBv1.0/g/NBIRTH/n")
		edit("", "")
		expect("state/raw/a", "state/raw/b", "state/raw/will", certificate)

		t.Log("After a restart, the server does not know which topic was sent.")
		s.Stop()
		s.Start()
		publish("raw/a")
		edit(`, "state.raw.b"`, "")
		expect("state/raw/b", "state/raw/a", "state/raw/will", certificate)
		edit(`["raw.>", `, "[")
		expect("state/raw/b", certificate)
	})
}

func TestDeletedStreamIsCreatedAgainForTheClientsThatStay(t *testing.T) {
	for _, stream := range []string{"$MQTT_rmsgs", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"} {
		t.Run(stream, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startCluster(t)
				away, member := device(t, addrs[0], 5, false), Open(t, addrs[1], 5, Connect{})
				sub, pub := Open(t, addrs[1], 5, Connect{}), Open(t, addrs[2], 5, Connect{})
				for i := range 70 { // the last ones are in a page
					away.Subscribe(fmt.Sprint("t/", i), 1)
				}
				away.Disconnect()
				sub.Subscribe("t/+", 2)
				member.Subscribe("$share/g/t/+", 1)
				exchange := func(qos byte, topic string) {
					eventually(t, "it is confirmed", func() bool { return pub.Publish(at(qos, topic, "x")) == 0 })
					sub.Acknowledge(sub.Receive(topic, "x"))
					member.Acknowledge(member.Receive(topic, "x"))
				}
				exchange(2, "t/before")
				time.Sleep(time.Second)
				must(t, streamsOf(t, c.Servers[0].Connect()).DeleteStream(stream))
				time.Sleep(time.Second)
				sub.Subscribe("other", 0)
				exchange(1, "t/69")
				exchange(2, "t/69")
				away = device(t, addrs[0], 5, true)
				away.Receive("t/69", "x")
				away.Receive("t/69", "x")
			})
		})
	}
}

func TestDeletedConsumerOfAConnectedClientIsCreatedAgain(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", "")
		sub, member, js := Open(t, addr, 5, Connect{}), Open(t, addr, 5, Connect{}), streamsOf(t, s.Connect())
		sub.Subscribe("t", 1)
		member.Subscribe("$share/g/t", 1)
		for name := range js.ConsumerNames("$MQTT_msgs") {
			must(t, js.DeleteConsumer("$MQTT_msgs", name))
		}
		time.Sleep(31 * time.Second)
		Open(t, addr, 5, Connect{}).Publish(at(1, "t", "x"))
		sub.Receive("t", "x")
		member.Receive("t", "x")
	})
}

func TestSessionKeepsTheFiltersThatExceedALoweredLimit(t *testing.T) {
	for _, option := range []string{"max_subs", "max_sub_tokens"} {
		t.Run(option, func(t *testing.T) { testLoweredLimit(t, option+": 10", option+": 1") })
	}
}

func testLoweredLimit(t *testing.T, high, low string) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", high)
		restart := func(old, next string) {
			s.Stop()
			s.Settings.Config = strings.Replace(s.Settings.Config, old, next, 1)
			s.Start()
		}
		c := device(t, addr, 5, false)
		c.SubscribeAll(Filter{Topic: "a", QoS: 1}, Filter{Topic: "b/1", QoS: 1}, Filter{Topic: "c/1", QoS: 1})
		c.Disconnect()
		Open(t, addr, 5, Connect{}).Publish(at(1, "b/1", "waiting"))
		restart(high, low)
		c = device(t, addr, 5, true)
		c.Acknowledge(c.Receive("b/1", "waiting"))
		equal(t, "UNSUBACK", c.Unsubscribe("c/1"), []byte{0})
		c.Disconnect()
		restart(low, high)
		c, pub := device(t, addr, 5, true), Open(t, addr, 5, Connect{})
		pub.Publish(at(1, "c/1", "unsubscribed"))
		pub.Publish(at(0, "b/1", "live"))
		c.Receive("b/1", "live")
	})
}

func TestReloadLeavesDeletedStreamsDeleted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, addr := startOne(t, "", "authorization { users: [{ user: dev, password: pw }] }")
		c := Open(t, addr, 4, Connect{User: "dev", Password: "pw"})
		c.Publish(retainedAt(1, "t", "x"))
		c.Disconnect()
		time.Sleep(time.Second)
		js := streamsOf(t, s.Connect(nats.UserInfo("dev", "pw")))
		for _, name := range []string{"sess", "msgs", "qos2in", "out", "rmsgs"} {
			must(t, js.DeleteStream("$MQTT_"+name))
		}
		s.Reload()
		time.Sleep(10 * time.Second)
		for name := range js.StreamNames() {
			t.Errorf("stream %q is back", name)
		}
	})
}
