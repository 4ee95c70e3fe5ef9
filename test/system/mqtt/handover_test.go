//go:build integration

package mqtt

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStepDownsOfMQTTStreamsCloseNoClientAndKeepTheOrder(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, testStepDowns)
}

func testStepDowns(t *testing.T) {
	const messages, interval = 10, 4 * time.Millisecond // they span a hold
	c, addrs := startCluster(t)
	admin := c.Servers[0].Connect()
	responses := subscribe(t, admin, "response")
	duringStepDown := func(stream string, work func(n int)) {
		must(t, admin.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN."+stream, responses.Subject, nil))
		for n := range messages {
			time.Sleep(interval)
			work(n)
		}
		if response := string(nextMessage(t, responses).Data); strings.Contains(response, `"error"`) {
			t.Fatalf("the step-down of %s returned %s", stream, response)
		}
	}
	pub, sub := Open(t, addrs[1], 4, persistent("publisher")), device(t, addrs[2], 4, false)
	sub.Subscribe("a", 2)

	for range 2 { // the publisher's server leads at most once
		duringStepDown("$MQTT_msgs", func(n int) {
			pub.Send(Packet{Topic: "a", Payload: strconv.Itoa(n), QoS: 1, ID: pub.NextID()})
		})
		for n := range messages {
			pub.Expect(PUBACK)
			sub.Acknowledge(sub.Receive("a", strconv.Itoa(n)))
		}
		for _, stream := range []string{"$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out"} {
			duringStepDown(stream, func(n int) {
				pub.Publish(at(2, "a", strconv.Itoa(n)))
				sub.Acknowledge(sub.Receive("a", strconv.Itoa(n)))
			})
		}
	}
	sub.Ping()
}
