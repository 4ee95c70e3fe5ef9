//go:build integration

package mqtt

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func pairs(texts ...string) (list []User) {
	for i := 0; i < len(texts); i += 2 {
		list = append(list, User{Key: texts[i], Value: texts[i+1]})
	}
	return list
}

func TestProperties(t *testing.T) { vnet.Test(t, testProperties) }

func testProperties(t *testing.T) {
	b := start(t, "", "")
	nc := b.nats(t, "")
	// passesThrough checks that live, stored and retained messages and wills keep their properties.
	passesThrough := func(t *testing.T, topic string, sent Properties) {
		c := b.open(t, 5)
		publisher := Open(t, b.addr, 5, Connect{Will: &Packet{Topic: topic, Payload: "x", Props: sent}})
		check := func() {
			t.Helper()
			p := c.Receive(topic, "x")
			equal(t, "properties", p.Props, sent)
			c.Acknowledge(p)
		}
		c.Subscribe(topic, 2)
		for qos := range byte(3) {
			publisher.Publish(Packet{Topic: topic, Payload: "x", QoS: qos, Retain: qos == 1, Props: sent})
			check()
		}
		publisher.Conn.Close()
		check()
		c.Subscribe(topic, 0)
		check()
	}
	t.Run("spec 09 #134 user properties are headers", func(t *testing.T) {
		sub := subscribe(t, nc, "user")
		passesThrough(t, "user", Properties{User: pairs("b", "1", "a", "", "k y", " v\r\nX: y", "b", "1", "", "é")})
		header := nextMessage(t, sub).Header
		equal(t, "headers", [][]string{header["b"], header["X"]}, [][]string{{"1", "1"}, nil})
		c := b.open(t, 5)
		c.Subscribe("header", 0)
		must(t, nc.PublishMsg(&nats.Msg{Subject: "header", Header: nats.Header{"K": {"1", "2"}, "Nats-Msg-Id": {"x"}}}))
		equal(t, "properties", c.Receive("header", "").Props.User, pairs("K", "1", "K", "2"))
	})
	t.Run("spec 09 #135 user properties cannot forge reserved headers", func(t *testing.T) {
		sub := subscribe(t, nc, "forge")
		passesThrough(t, "forge", Properties{User: pairs("Nats-Rollup", "all", "nats-ttl", "1", "Nmqtt-Pub", "2")})
		header := nextMessage(t, sub).Header
		equal(t, "headers", []int{len(header), len(header["Nmqtt-Pub"]), len(header["Nmqtt-User-Property"])}, []int{2, 1, 3})
	})
	t.Run("spec 09 #136 the other properties pass through", func(t *testing.T) {
		sub := subscribe(t, nc, "typed")
		passesThrough(t, "typed", Properties{
			ContentType: "text/plain", PayloadFormat: new(byte(1)), CorrelationData: []byte{0, '\n', 255}, ResponseTopic: "r/a.b",
		})
		m := nextMessage(t, sub)
		equal(t, "message", []string{m.Header.Get("Content-Type"), m.Reply}, []string{"text/plain", "r.a//b"})
	})
	t.Run("spec 09 #137 requests cross between MQTT and NATS", func(t *testing.T) {
		service, c := subscribe(t, nc, "time"), b.open(t, 5)
		c.Subscribe("replies/#", 0)
		request := func(correlation string) *nats.Msg {
			c.Publish(Packet{Topic: "time", QoS: 1,
				Props: Properties{ResponseTopic: "replies/1", CorrelationData: []byte(correlation)}})
			return nextMessage(t, service)
		}
		late := request("late")
		vnet.Elapse(b.clock, 61*time.Second)
		first, second := request("1"), request("2")
		for _, m := range []*nats.Msg{late, second, second, first} {
			must(t, m.Respond([]byte("noon")))
		}
		equal(t, "correlation", string(c.Receive("replies/1", "noon").Props.CorrelationData), "2")
		equal(t, "correlation", string(c.Receive("replies/1", "noon").Props.CorrelationData), "1")

		c.Subscribe("device", 0)
		inbox := subscribe(t, nc, nats.NewInbox())
		must(t, nc.PublishRequest("device", inbox.Subject, nil))
		c.Publish(Packet{Topic: c.Receive("device", "").Props.ResponseTopic, Payload: "ok"})
		equal(t, "response", string(nextMessage(t, inbox).Data), "ok")
	})
}

func TestSubscriptionsAtLevel5(t *testing.T) { vnet.Test(t, testSubscriptionsAtLevel5) }

func testSubscriptionsAtLevel5(t *testing.T) {
	b := start(t, "server_topic_alias_maximum: 2", "")
	alias := func(n uint16) Properties { return Properties{TopicAlias: &n} }
	t.Run("spec 09 #139 topic aliases from the client", func(t *testing.T) {
		watcher, c := b.open(t, 5), b.open(t, 5)
		watcher.Subscribe("alias/+", 0)
		c.Send(Packet{Topic: "alias/a", Props: alias(32)}, Packet{Props: alias(32)},
			Packet{Topic: "alias/b", Props: alias(32)}, Packet{Props: alias(32)})
		for _, topic := range []string{"alias/a", "alias/a", "alias/b", "alias/b"} {
			equal(t, "properties", watcher.Receive(topic, "").Props, Properties{})
		}
		for n, code := range map[uint16]byte{0: 0x94, 33: 0x94, 32: 0x82} {
			c := b.open(t, 5)
			c.Send(Packet{Props: alias(n)})
			c.ExpectDisconnect(code)
		}
	})
	t.Run("spec 09 #140 topic aliases from the server", func(t *testing.T) {
		c := Open(t, b.addr, 5, Connect{Props: Properties{TopicAliasMaximum: new(uint16(9))}})
		c.Subscribe("out/+", 1)
		publisher := b.open(t, 4)
		publishAll(publisher, "out/a", "out/b", "out/a", "out/c")
		equal(t, "properties", c.Receive("out/a", "").Props, alias(1))
		equal(t, "properties", c.Receive("out/b", "").Props, alias(2))
		equal(t, "properties", c.Receive("", "").Props, alias(1))
		equal(t, "properties", c.Receive("out/c", "").Props, Properties{})
		for _, topic := range []string{"out/b", ""} {
			publisher.Publish(Packet{Topic: "out/b", QoS: 1})
			equal(t, "properties", c.Receive(topic, "").Props, alias(2))
		}
	})
	t.Run("spec 09 #141 subscription options for live messages", func(t *testing.T) {
		c, other := b.open(t, 5), b.open(t, 4)
		c.SubscribeAll(Filter{Topic: "quiet", NoLocal: true}, Filter{Topic: "kept", RetainAsPublished: true},
			Filter{Topic: "cleared"})
		publishAll(c, "quiet")
		c.Ping()
		publishAll(other, "quiet")
		c.Receive("quiet", "")
		for _, topic := range []string{"kept", "cleared"} {
			other.Publish(Packet{Topic: topic, Payload: "x", QoS: 1, Retain: true})
			equal(t, topic, c.Receive(topic, "x").Retain, topic == "kept")
		}
		c.SubscribeAll(Filter{Topic: "kept", RetainHandling: 1}, Filter{Topic: "kept/#", RetainHandling: 2})
		c.Ping()
		c.SubscribeAll(Filter{Topic: "cleared/#", RetainHandling: 1})
		c.Receive("cleared", "x")
	})
	t.Run("spec 09 #142 one live copy has all subscription identifiers", func(t *testing.T) {
		c := b.open(t, 5)
		for id, filter := range []string{"id/b", "id/a", "id/+", "id/a/#"} {
			c.Send(Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{Topic: filter}},
				Props: Properties{SubscriptionIdentifier: new(id + 1)}})
			c.Expect(SUBACK)
		}
		publishAll(c, "id/a")
		if raw := c.Receive("id/a", "").Raw; !bytes.HasSuffix(raw, []byte{6, 0x0b, 2, 0x0b, 3, 0x0b, 4}) {
			t.Errorf("received % x", raw)
		}
		c.Ping()
	})
	t.Run("spec 09 #143 a shared subscription is a queue group", func(t *testing.T) {
		publisher, nc := b.open(t, 4), b.nats(t, "")
		publisher.Publish(Packet{Topic: "jobs", Payload: "retained", QoS: 1, Retain: true})
		members, other := []*Client{b.open(t, 5), b.open(t, 5)}, b.open(t, 5)
		for _, c := range members {
			c.Subscribe("$share/g/jobs/#", 0)
		}
		other.Subscribe("$share/h/jobs", 0)
		queue, err := nc.QueueSubscribeSync("jobs", "g")
		must(t, err)
		must(t, nc.FlushTimeout(server.Patience))
		const total = 150
		for range total {
			publishAll(publisher, "jobs")
			other.Receive("jobs", "")
		}
		publisher.Ping()
		publisher.Ping() // the batch of the first is over, so every member's output is queued
		must(t, nc.FlushTimeout(server.Patience))
		sum, _, _ := queue.Pending()
		shares := []int{sum}
		for _, c := range members {
			n := 0
			for c.Send(Packet{Type: PINGREQ}); c.Next().Type == PUBLISH; {
				n++
			}
			shares, sum = append(shares, n), sum+n
		}
		if sum != total || shares[0]*shares[1]*shares[2] == 0 {
			t.Errorf("the members received %v of %d messages", shares, total)
		}
		other.Send(Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "$share/g/t", NoLocal: true}}})
		other.ExpectDisconnect(0x82)
	})
	t.Run("spec 09 #145 live messages above the maximum packet size are dropped", func(t *testing.T) {
		c := Open(t, b.addr, 5, Connect{Props: Properties{MaximumPacketSize: new(uint32(100))}})
		c.Subscribe("s", 0)
		fits := strings.Repeat("x", 100-6)
		c.Send(Packet{Topic: "s", Payload: fits + "x"}, Packet{Topic: "s", Payload: fits})
		equal(t, "size", len(c.Receive("s", fits).Raw), 100)
	})
}

func TestResponseBridgeAndTopicAliasesCanBeTurnedOff(t *testing.T) {
	vnet.Test(t, testResponseBridgeAndTopicAliasesCanBeTurnedOff)
}

func testResponseBridgeAndTopicAliasesCanBeTurnedOff(t *testing.T) {
	b := start(t, "response_bridge: false, topic_alias_maximum: 0, server_topic_alias_maximum: 0", "")
	service, c := subscribe(t, b.nats(t, ""), "time"), Dial(t, b.addr, 5)
	ack := c.Connect(Connect{Props: Properties{TopicAliasMaximum: new(uint16(5))}})
	equal(t, "topic alias maximum", *ack.Props.TopicAliasMaximum, 0)
	c.Subscribe("replies/#", 0)
	c.Publish(Packet{Topic: "time", Props: Properties{ResponseTopic: "replies/1", CorrelationData: []byte("id")}})
	m := nextMessage(t, service)
	equal(t, "reply subject and data", []string{m.Reply, m.Header.Get("Nmqtt-Correlation-Data")},
		[]string{"replies.1", "aWQ="})
	must(t, m.Respond([]byte("plain")))
	equal(t, "correlation data", len(c.Receive("replies/1", "plain").Props.CorrelationData), 0)
	must(t, m.RespondMsg(&nats.Msg{Header: m.Header, Data: []byte("copied")}))
	equal(t, "correlation data", string(c.Receive("replies/1", "copied").Props.CorrelationData), "id")
}
