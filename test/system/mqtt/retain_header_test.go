//go:build integration

package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRetainedMessageHasItsBareQoS(t *testing.T) { vnet.Test(t, testRetainedMessageHasItsBareQoS) }

func testRetainedMessageHasItsBareQoS(t *testing.T) {
	s, addr := startWithTransforms(t, `{name: rewrites, driver: scripted, on: publish, subjects: r.rewritten}
		{name: reads, driver: rule, on: publish, subjects: r.read
		 config {rules: [{payload: 'header["Nmqtt-Pub"] + " " + header["Nmqtt-Retain"]'}]}}`, "max_payload: 1000")
	live := subscribe(t, s.Connect(), "r.*")
	pub, _ := openWhenReady(t, func() string { return addr }, 4, Connect{})
	sub := Open(t, addr, 5, Connect{})
	sub.SubscribeAll(Filter{Topic: "r/+", QoS: 2, RetainAsPublished: true})
	expect := func(qos byte, topic, payload string) {
		t.Helper()
		want := nats.Header{"Nmqtt-Pub": {fmt.Sprint(qos)}, "Nmqtt-Retain": {"1"}}
		equal(t, "header on "+topic, nextMessage(t, live).Header, want)
		p := sub.Receive(topic, payload)
		equal(t, "QoS and flag on "+topic, []any{p.QoS, p.Retain}, []any{qos, true})
		sub.Acknowledge(p)
	}
	for qos := range byte(3) {
		for topic, payload := range map[string]string{
			"r/plain": "x", "r/rewritten": "[x]", "r/read": []string{"01 1", "13 1", "25 1"}[qos],
		} {
			pub.Publish(retainedAt(qos, topic, "x"))
			expect(qos, topic, payload)
		}
		Open(t, addr, 4, Connect{Will: new(retainedAt(qos, "r/will", "x"))}).Conn.Close()
		expect(qos, "r/will", "x")
	}
	largest := strings.Repeat("x", 1000-len("NATS/1.0\r\nNmqtt-Pub:01\r\n\r\n"))
	pub.Publish(retainedAt(0, "r/largest", largest))
	equal(t, "flag of the largest message", sub.Receive("r/largest", largest).Retain, true)
}
