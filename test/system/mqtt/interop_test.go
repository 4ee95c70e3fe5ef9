//go:build integration

package mqtt

import (
	"encoding/binary"
	"strconv"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestNATSInterop(t *testing.T) { vnet.Test(t, testNATSInterop) }

func testNATSInterop(t *testing.T) {
	b := start(t, "", `no_auth_user: a
		accounts {
			A { jetstream: enabled, users: [{user: a, password: pw}], exports: [{stream: "shared.>"}]
				mappings { "old.*": "new.{{wildcard(1)}}" } }
			B { jetstream: enabled, users: [{user: b, password: pw}]
				imports: [{stream: {account: A, subject: "shared.>"}, prefix: from}] } }`)
	nc := b.nats(t, "")
	t.Run("spec 09 #77 NATS subscribers see the QoS", func(t *testing.T) {
		sub, c := subscribe(t, nc, "qos"), b.open(t, 4)
		for qos := range 3 {
			c.Publish(Packet{Topic: "qos", Payload: "x", QoS: byte(qos)})
			equal(t, "header", nextMessage(t, sub).Header, nats.Header{"Nmqtt-Pub": {strconv.Itoa(qos)}})
		}
	})
	t.Run("spec 09 #117 NATS messages arrive with QoS 0", func(t *testing.T) {
		c := b.open(t, 4)
		c.Subscribe("plain", 2)
		must(t, nc.PublishMsg(&nats.Msg{Subject: "plain", Reply: "r", Header: nats.Header{"A": {"b"}}, Data: []byte("x")}))
		equal(t, "QoS", c.Receive("plain", "x").QoS, 0)
	})
	t.Run("spec 09 #118 mappings apply to messages and not to filters", func(t *testing.T) {
		c, publisher := b.open(t, 4), Open(t, b.addr, 4, Connect{Will: &Packet{Topic: "old/will"}})
		c.SubscribeAll(Filter{Topic: "old/+"}, Filter{Topic: "new/+", QoS: 2})
		for qos := range byte(3) {
			publisher.Publish(Packet{Topic: "old/a", Payload: "x", QoS: qos, Retain: qos == 1})
			c.Acknowledge(c.Receive("new/a", "x"))
		}
		publisher.Conn.Close()
		c.Receive("new/will", "")
		c.Subscribe("+/a", 0)
		equal(t, "RETAIN", c.Receive("new/a", "x").Retain, true)
	})
	t.Run("spec 09 #119 stream imports deliver every QoS", func(t *testing.T) {
		bothLevels(t, func(t *testing.T, level byte) {
			c, publisher := b.as(t, level, "b"), b.open(t, level)
			c.Subscribe("from/shared/+", 1)
			for qos := range byte(3) {
				publisher.Publish(Packet{Topic: "shared/a", QoS: qos})
				equal(t, "QoS", c.Receive("from/shared/a", "").QoS, 0)
			}
			must(t, nc.Publish("shared.n", nil))
			c.Receive("from/shared/n", "")
		})
	})
	t.Run("spec 09 #121 streams capture messages and republish them", func(t *testing.T) {
		js, err := nc.JetStream()
		must(t, err)
		_, err = js.AddStream(&nats.StreamConfig{
			Name: "S", Subjects: []string{"in.>"}, RePublish: &nats.RePublish{Source: "in.>", Destination: "again.>"},
		})
		must(t, err)
		c, pushed := b.open(t, 4), subscribe(t, nc, "push")
		c.SubscribeAll(Filter{Topic: "again/+"}, Filter{Topic: "push"})
		_, err = js.AddConsumer("S", &nats.ConsumerConfig{DeliverSubject: "push"})
		must(t, err)
		c.Publish(Packet{Topic: "in/a", Payload: "x"})
		c.Receive("again/a", "x")
		equal(t, "header", nextMessage(t, pushed).Header.Get("Nmqtt-Pub"), "0")
		c.Ping()
	})
	t.Run("spec 09 #125 Sparkplug B certificates and death timestamps", func(t *testing.T) {
		c, device := b.open(t, 4), b.open(t, 4)
		c.SubscribeAll(Filter{Topic: "$sparkplug/certificates/#"}, Filter{Topic: "spBv1.0/g/+/dead/#", QoS: 1})
		for _, birth := range []string{"spBv1.0/g/NBIRTH/n", "spBv1.0/g/DBIRTH/n/d"} {
			certificate := "$sparkplug/certificates/" + birth
			device.Publish(Packet{Topic: birth, Payload: "born", QoS: 1})
			equal(t, "RETAIN", c.Receive(certificate, "born").Retain, true)
			late := b.open(t, 4)
			late.Subscribe(certificate, 0)
			equal(t, "RETAIN", late.Receive(certificate, "born").Retain, true)
		}
		stamp := string(binary.AppendUvarint([]byte{8}, uint64(b.clock.Now().UnixMilli())))
		for sent, want := range map[string]string{"\x12\x00": "\x12\x00" + stamp, "\x08\x01\x12\x00": stamp + "\x12\x00",
			"\x12\x09": "\x12\x09"} {
			for qos, death := range []string{"spBv1.0/g/NDEATH/dead", "spBv1.0/g/DDEATH/dead/d"} {
				device.Publish(Packet{Topic: death, Payload: sent, QoS: byte(qos)})
				c.Acknowledge(c.Receive(death, want))
			}
		}
	})
}
