//go:build integration

package mqtt

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// awaitReceipts waits until the message stream has n receipts.
func (s streams) awaitReceipts(n int) {
	s.t.Helper()
	eventually(s.t, "the receipts are as expected", func() bool {
		info, err := s.StreamInfo("$MQTT_msgs", &nats.StreamInfoRequest{SubjectsFilter: "$MQTT.receipt.>"})
		must(s.t, err)
		return len(info.State.Subjects) == n
	})
}

func TestRepeatedPUBRELAfterTheDuplicateWindowDeliversNothing(t *testing.T) {
	vnet.Test(t, testRepeatedPUBRELAfterTheDuplicateWindowDeliversNothing)
}

func testRepeatedPUBRELAfterTheDuplicateWindowDeliversNothing(t *testing.T) {
	b := start(t, "", "")
	sub, pub, js := device(t, b.addr, 5, false), Open(t, b.addr, 4, persistent("publisher")), b.streams(t)
	sub.Subscribe("a", 2)
	pub.Publish(at(2, "a", "complete"))
	sub.Acknowledge(sub.Receive("a", "complete"))
	js.awaitReceipts(0)

	// A held message that cannot be deleted is what a crash between the two writes leaves.
	config := js.info("$MQTT_qos2in").Config
	config.DenyDelete = true
	_, err := js.UpdateStream(&config)
	must(t, err)
	interruptedRelease := func() {
		pub.Send(Packet{Type: PUBREL, ID: 7})
		pub.ExpectClosed()
	}
	hold(pub, 7, "a", "once")
	interruptedRelease()
	p := sub.Receive("a", "once")
	equal(t, "user properties", len(p.Props.User), 0)
	sub.Acknowledge(p)
	sub.Disconnect()
	js.awaitMessages("$MQTT_msgs", 1)
	js.awaitMessages("$MQTT_out", 0)

	b.Stop()
	vnet.Elapse(b.clock, 10*time.Minute)
	b.run(t, "", "")
	sub, pub, js = device(t, b.addr, 5, true), Open(t, b.addr, 4, persistent("publisher")), b.streams(t)
	interruptedRelease()
	b.open(t, 4).Publish(at(1, "a", "next"))
	sub.Acknowledge(sub.Receive("a", "next"))
	js.awaitReceipts(1)

	must(t, js.PurgeStream("$MQTT_qos2in"))
	eventually(t, "a sweep has deleted the receipt", func() bool {
		vnet.Elapse(b.clock, 4*time.Second)
		return js.info("$MQTT_msgs").State.Msgs == 0
	})
}

func TestMessageOfARecreatedHeldStreamIsNoDuplicate(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		b := start(t, "", "")
		sub := device(t, b.addr, 4, false)
		sub.Subscribe("a", 2)
		sub.Disconnect()
		b.open(t, 4).Publish(at(2, "a", "old"))
		must(t, b.streams(t).DeleteStream("$MQTT_qos2in"))
		b.Stop()
		b.run(t, "", "")
		b.open(t, 4).Publish(at(2, "a", "new"))
		equal(t, "last sequence", b.streams(t).info("$MQTT_msgs").State.LastSeq, 2)
	})
}

func TestOnlyTheMessageStreamStoresReceipts(t *testing.T) {
	vnet.Test(t, testOnlyTheMessageStreamStoresReceipts)
}

func testOnlyTheMessageStreamStoresReceipts(t *testing.T) {
	js := start(t, "", "").streams(t)
	for _, c := range []struct{ stream, receipt string }{{"other", "$MQTT.receipt.a"}, {"$MQTT_msgs", "secret"}} {
		_, err := js.AddStream(&nats.StreamConfig{Name: c.stream, Storage: nats.MemoryStorage})
		must(t, err)
		_, err = js.PublishMsg(&nats.Msg{Subject: c.stream, Header: nats.Header{"Nmqtt-Receipt": {c.receipt}}})
		must(t, err)
		equal(t, "messages in "+c.stream, js.info(c.stream).State.Msgs, 1)
	}
}
