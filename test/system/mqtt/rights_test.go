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

const rightsUsers = `no_auth_user: admin
authorization { users: [
	{user: admin, password: pw}
	{user: other, password: pw}
	{user: guest, password: pw, permissions: { publish: "public.>", subscribe: "public.>" }}
	{user: responder, password: pw, permissions: { publish: "public.>", allow_responses: true }}
	{user: limited, password: pw, permissions: {
		publish: { deny: "secret.>" }
		subscribe: { deny: ["secret.>", "jobs.secret", "spBv1//0.secret.>"] } }}
] }`

// sessionOf returns the CONNECT of a persistent session for a user whose password is "pw".
func sessionOf(user, id string) Connect {
	connect := persistent(id)
	connect.User, connect.Password = user, "pw"
	return connect
}

func TestResumedSessionKeepsToTheRightsOfItsNewUser(t *testing.T) {
	vnet.Test(t, testResumedSessionKeepsToTheRightsOfItsNewUser)
}

func testResumedSessionKeepsToTheRightsOfItsNewUser(t *testing.T) {
	b := start(t, "", rightsUsers)
	admin := b.as(t, 4, "admin")
	bothLevels(t, func(t *testing.T, level byte) {
		for _, qos := range []byte{1, 2} {
			for _, user := range []string{"guest", "limited"} {
				id := fmt.Sprint("reader", level, qos, user)
				admin.Publish(retainedAt(qos, "secret/kept", "retained"))
				c := Open(t, b.addr, level, sessionOf("admin", id))
				c.SubscribeAll(Filter{Topic: "secret/#", QoS: qos}, Filter{Topic: "public/x", QoS: qos})
				c.Receive("secret/kept", "retained")
				for _, topic := range []string{"secret/x", "public/x"} {
					admin.Publish(at(qos, topic, "open"))
					c.Receive(topic, "open")
				}
				c.Disconnect()
				c = Open(t, b.addr, level, sessionOf(user, id))
				c.Acknowledge(c.Receive("public/x", "open"))
				c.Ping()
				c.Disconnect()
			}
		}
	})
}

func TestQoS2MessageThatWasTransformedForOneUserDoesNotReachAnother(t *testing.T) {
	vnet.Test(t, testQoS2MessageThatWasTransformedForOneUserDoesNotReachAnother)
}

func testQoS2MessageThatWasTransformedForOneUserDoesNotReachAnother(t *testing.T) {
	_, addr := startWithTransforms(t, `{ name: mask, driver: scripted, on: deliver, subjects: a }`, rightsUsers)
	pub, c := Open(t, addr, 4, Connect{}), Open(t, addr, 4, sessionOf("admin", "reader"))
	c.Subscribe("a", 2)
	pub.Publish(at(2, "a", "plain"))
	c.Receive("a", "plain")
	c.Disconnect()
	c = Open(t, addr, 4, sessionOf("admin", "reader"))
	c.Receive("a", "plain")
	c.Disconnect()
	c = Open(t, addr, 4, sessionOf("other", "reader"))
	pub.Publish(at(2, "a", "next"))
	c.Receive("a", "[next]")
}

func TestHeldMessageKeepsTheRightsOfItsPublisher(t *testing.T) {
	vnet.Test(t, testHeldMessageKeepsTheRightsOfItsPublisher)
}

func testHeldMessageKeepsTheRightsOfItsPublisher(t *testing.T) {
	b := start(t, "", rightsUsers)
	watcher := b.as(t, 4, "admin")
	watcher.Subscribe("+/door", 0)
	leave := func(t *testing.T, user, id, topic string) {
		c := Open(t, b.addr, 4, sessionOf(user, id))
		hold(c, 1, topic, "left")
		c.Disconnect()
	}
	for _, left := range [][2]string{{"guest", "secret/door"}, {"guest", "public/door"}, {"responder", "secret/door"}} {
		t.Run("a publish replaces what "+left[0]+" left on "+left[1], func(t *testing.T) {
			leave(t, left[0], t.Name(), left[1])
			Open(t, b.addr, 4, sessionOf("admin", t.Name())).Publish(Packet{Topic: "own/door", QoS: 2, ID: 1})
			watcher.Receive("own/door", "")
		})
	}
	for _, user := range []string{"guest", "responder"} {
		t.Run("a PUBREL does not release what "+user+" may not publish", func(t *testing.T) {
			leave(t, user, t.Name(), "secret/door")
			c := Open(t, b.addr, 4, sessionOf("admin", t.Name()))
			release(c, 1)
			c.Publish(at(1, "own/door", ""))
			watcher.Receive("own/door", "")
		})
	}
	t.Run("a client with new credentials completes its exchange", func(t *testing.T) {
		leave(t, "guest", "renamed", "public/door")
		release(Open(t, b.addr, 4, sessionOf("other", "renamed")), 1)
		watcher.Receive("public/door", "left")
	})
	t.Run("a message that appears under the identifier is replaced", func(t *testing.T) {
		c := Open(t, b.addr, 4, sessionOf("admin", "raced"))
		_, err := b.streams(t).PublishMsg(&nats.Msg{
			Subject: "$MQTT.qos2.in.raced.1", Header: nats.Header{"Nmqtt-Pub": {"24"}, "Nmqtt-Subject": {"secret.door"}},
		})
		must(t, err)
		c.Publish(Packet{Topic: "own/door", QoS: 2, ID: 1})
		watcher.Receive("own/door", "")
	})
}

func TestDenyListsCoverCopies(t *testing.T) { vnet.Test(t, testDenyListsCoverCopies) }

func testDenyListsCoverCopies(t *testing.T) {
	b := start(t, "", rightsUsers)
	admin := b.as(t, 4, "admin")
	t.Run("publishing", func(t *testing.T) {
		watcher, c, nc := b.as(t, 4, "admin"), b.as(t, 5, "limited"), b.nats(t, "limited:pw")
		watcher.Subscribe("+/x", 1)
		c.Publish(at(0, "$MQTT/msgs/secret/x", ""))
		equal(t, "code", c.Publish(at(1, "$MQTT/msgs/secret/x", "")), 0x87)
		equal(t, "code", c.Publish(at(2, "$MQTT/msgs/secret/x", "")), 0x87)
		must(t, nc.Publish("$MQTT.msgs.secret.x", nil))
		must(t, nc.PublishMsg(&nats.Msg{
			Subject: "$MQTT.rmsgs.secret.x", Header: nats.Header{"Nmqtt-RFlags": {"1"}}, Data: []byte("x"),
		}))
		must(t, nc.Publish("$MQTT.msgs.open.x", nil))
		watcher.Acknowledge(watcher.Receive("open/x", ""))
		watcher.Subscribe("secret/x", 0)
		watcher.Ping()
		watcher.Disconnect()
	})
	t.Run("subscribing", func(t *testing.T) {
		nc, reader := b.nats(t, "limited:pw"), b.as(t, 4, "admin")
		reader.Subscribe("secret/y", 2)
		subs := []*nats.Subscription{subscribe(t, nc, ">"), subscribe(t, nc, "$MQTT.>")}
		admin.Publish(retainedAt(2, "secret/y", "classified"))
		reader.Acknowledge(reader.Receive("secret/y", "classified"))
		admin.Publish(at(1, "open", "last"))
		for _, sub := range subs {
			for m := nextMessage(t, sub); m.Subject != "$MQTT.msgs.open"; m = nextMessage(t, sub) {
				equal(t, "a copy on "+m.Subject, string(m.Data) == "classified", false)
			}
		}
	})
	t.Run("Sparkplug certificates", func(t *testing.T) {
		c := b.as(t, 4, "limited")
		c.Subscribe("$sparkplug/certificates/#", 0)
		admin.Publish(at(1, "spBv1.0/secret/NBIRTH/n", "born"))
		admin.Publish(at(1, "spBv1.0/open/NBIRTH/n", "born"))
		c.Receive("$sparkplug/certificates/spBv1.0/open/NBIRTH/n", "born")
		c.Subscribe("$sparkplug/certificates/#", 0)
		c.Receive("$sparkplug/certificates/spBv1.0/open/NBIRTH/n", "born")
		c.Ping()
	})
}

func TestTransformsCoverCopies(t *testing.T) { vnet.Test(t, testTransformsCoverCopies) }

func testTransformsCoverCopies(t *testing.T) {
	s, addr := startWithTransforms(t, `
		{ name: in, driver: scripted, on: publish, subjects: ["in.>", "spBv1//0.in.>"] }
		{ name: out, driver: scripted, on: deliver, subjects: ["out.>", "spBv1//0.out.>"] }`, "")
	pub, nc := Open(t, addr, 5, Connect{}), s.Connect()
	t.Run("a message with a rewritten header arrives once", func(t *testing.T) {
		c := Open(t, addr, 4, Connect{})
		c.Subscribe("+/once", 1)
		for _, topic := range []string{"in/once", "out/once"} {
			pub.Publish(at(1, topic, "x"))
			equal(t, "QoS", c.Receive(topic, "[x]").QoS, 1)
			c.Ping()
		}
	})
	t.Run("a stored copy that a client publishes", func(t *testing.T) {
		c := Open(t, addr, 4, Connect{})
		c.Subscribe("in/x", 1)
		equal(t, "code", pub.Publish(at(1, "$MQTT/msgs/in/x", "reject")), 0x87)
		pub.Publish(at(0, "$MQTT/msgs/in/x", "drop"))
		for qos := range byte(3) {
			pub.Publish(at(qos, "$MQTT/msgs/in/x", "mqtt"))
			c.Receive("in/x", "[mqtt]")
		}
		_, err := streamsOf(t, nc).Publish("$MQTT.msgs.in.x", []byte("nats"))
		must(t, err)
		c.Receive("in/x", "[nats]")
	})
	t.Run("NATS subscribers see no copy before its transforms", func(t *testing.T) {
		all, copies := subscribe(t, nc, ">"), subscribe(t, nc, "$MQTT.msgs.out.>")
		pub.Publish(retainedAt(2, "in/y", "raw"))
		pub.Publish(retainedAt(2, "out/y", "raw"))
		equal(t, "stored copy", string(nextMessage(t, copies).Data), "[raw]")
		must(t, nc.Publish("end", nil))
		for m := nextMessage(t, all); m.Subject != "end"; m = nextMessage(t, all) {
			equal(t, "a copy on "+m.Subject, string(m.Data) == "raw", false)
		}
	})
	t.Run("Sparkplug certificates", func(t *testing.T) {
		for _, group := range []string{"in", "out"} {
			for qos := range byte(3) {
				birth := fmt.Sprintf("spBv1.0/%s/NBIRTH/%d", group, qos)
				certificate := "$sparkplug/certificates/" + birth
				c := Open(t, addr, 4, Connect{})
				c.Subscribe(certificate, 0)
				for _, payload := range []string{"drop", "reject", "born"} {
					pub.Publish(at(qos, birth, payload))
				}
				c.Receive(certificate, "[born]")
				pub.Publish(at(1, "barrier", ""))
				c.Subscribe(certificate, 0)
				c.Receive(certificate, "[born]")
			}
		}
	})
}

func TestSharedMessageWaitsForAPermittedMember(t *testing.T) {
	vnet.Test(t, testSharedMessageWaitsForAPermittedMember)
}

func testSharedMessageWaitsForAPermittedMember(t *testing.T) {
	b := start(t, "max_ack_pending: 4", rightsUsers)
	pub, js := b.as(t, 4, "admin"), b.streams(t)
	permitted, limited := Open(t, b.addr, 5, sessionOf("admin", "dev1")), b.as(t, 5, "limited")
	permitted.Subscribe("$share/g/jobs/+", 1)
	permitted.Disconnect()
	js.awaitAway()
	limited.Subscribe("$share/g/jobs/+", 1)
	pub.Publish(at(1, "jobs/secret", "kept"))
	pub.Publish(at(1, "jobs/open", ""))
	limited.Acknowledge(limited.Receive("jobs/open", ""))
	redelivered := func() bool {
		vnet.Elapse(b.clock, 100*time.Millisecond)
		return js.consumers("$MQTT_msgs")[0].NumRedelivered > 0
	}
	eventually(t, "the message is offered again", redelivered)

	permitted = Open(t, b.addr, 5, sessionOf("admin", "dev1"))
	g := newGroup(t)
	g.watch(permitted)
	eventually(t, "the message arrives", func() bool {
		vnet.Elapse(b.clock, 100*time.Millisecond)
		return len(g.received) > 0
	})
	p := g.next()
	equal(t, "payload", p.Payload, "kept")
	permitted.Acknowledge(p)
	permitted.Send(Packet{Type: UNSUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "$share/g/jobs/+"}}})
	equal(t, "packet type", g.next().Type, UNSUBACK)

	// What no member may receive does not hold the group up.
	for range 10 {
		pub.Publish(at(1, "jobs/secret", ""))
	}
	pub.Publish(at(1, "jobs/open", "last"))
	limited.Receive("jobs/open", "last")
}

func TestWaitingMessageObeysANewDenyList(t *testing.T) {
	vnet.Test(t, testWaitingMessageObeysANewDenyList)
}

func testWaitingMessageObeysANewDenyList(t *testing.T) {
	b := start(t, "max_ack_pending: 1", rightsUsers)
	pub, c := b.as(t, 4, "admin"), b.as(t, 4, "limited")
	c.SubscribeAll(Filter{Topic: "first", QoS: 1}, Filter{Topic: "news/+", QoS: 1})
	pub.Publish(at(1, "first", ""))
	first := c.Receive("first", "")
	pub.Publish(at(1, "news/late", ""))
	pub.Publish(at(1, "news/open", ""))
	b.Reload(b.config("max_ack_pending: 1", strings.Replace(rightsUsers, "jobs.secret", "news.late", 1)))
	// The probe is a filter that the reload allows. One that it denies could be revoked, which ends the connection.
	eventually(t, "the deny list applies", func() bool { return c.SubscribeAll(Filter{Topic: "jobs/secret"})[0] == 0 })
	c.Acknowledge(first)
	c.Receive("news/open", "")
}

func TestWillKeepsToThePayloadLimitOfItsAccount(t *testing.T) {
	vnet.Test(t, testWillKeepsToThePayloadLimitOfItsAccount)
}

func testWillKeepsToThePayloadLimitOfItsAccount(t *testing.T) {
	b := start(t, "", `no_auth_user: a
		accounts { A { jetstream: true, users: [{user: a, password: pw}], limits { max_payload: 100 } } }`)
	watcher := b.open(t, 4)
	watcher.Subscribe("will", 0)
	fits := strings.Repeat("x", 75) // the header takes 25 bytes
	equal(t, "code", Dial(t, b.addr, 5).Connect(Connect{Will: new(at(0, "will", fits+"x"))}).Code, 0x95)
	refused := Dial(t, b.addr, 4)
	refused.Write(Connect{Will: new(at(0, "will", fits+"x"))}.Encode(4))
	refused.ExpectClosed()
	Open(t, b.addr, 4, Connect{Will: new(at(0, "will", fits))}).Conn.Close()
	watcher.Receive("will", fits)
}

func TestImportOfEverythingCarriesNoCopyPastItsTransforms(t *testing.T) {
	vnet.Test(t, testImportOfEverythingCarriesNoCopyPastItsTransforms)
}

func testImportOfEverythingCarriesNoCopyPastItsTransforms(t *testing.T) {
	_, addr := startWithTransforms(t, `{ name: out, driver: scripted, on: export, subjects: "news" }`, `accounts {
		A { jetstream: true, users: [{user: a, password: pw}], exports: [{stream: ">"}] }
		B { jetstream: true, users: [{user: b, password: pw}], imports: [{stream: {account: A, subject: ">"}}] } }`)
	pub, sub := Open(t, addr, 4, Connect{User: "a", Password: "pw"}), Open(t, addr, 4, Connect{User: "b", Password: "pw"})
	sub.SubscribeAll(Filter{Topic: "news", QoS: 1})
	pub.Publish(retainedAt(1, "news", "x"))
	sub.Receive("news", "[x]")
	sub.Subscribe("news", 1)
	sub.Ping()
}
