//go:build integration

package mqtt

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func numbered(format string, n int, qos byte) (filters []Filter) {
	for i := range n {
		filters = append(filters, Filter{Topic: fmt.Sprintf(format, i), QoS: qos})
	}
	return filters
}

// subscribeMany subscribes in packets of the given size, whose filters must be granted.
func subscribeMany(t *testing.T, c *Client, filters []Filter, perPacket int) {
	t.Helper()
	for part := range slices.Chunk(filters, perPacket) {
		equal(t, "codes", c.SubscribeAll(part...), bytes.Repeat([]byte{part[0].QoS}, len(part)))
	}
}

const deviceTopic = "homeassistant/sensor/0x00158d000%07d/Living room/state"

func TestTenThousandFiltersWithQoS1(t *testing.T) { vnet.Test(t, testTenThousandFiltersWithQoS1) }

func testTenThousandFiltersWithQoS1(t *testing.T) {
	for _, level := range []byte{4, 5} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			b := start(t, "", "")
			n := testsize.ForRace(testsize.PickExtended(t, 600, 10000), 600)
			c, filters := device(t, b.addr, level, false), numbered(deviceTopic, n, 1)
			single, late := testsize.Pick(100, n), n*7/10
			subscribeMany(t, c, filters[:single], 1)
			subscribeMany(t, c, filters[single:], 2500)
			samples, pub := []int{0, 62, 63, 64, n / 2, n - 1}, b.open(t, 4)
			for _, i := range samples {
				pub.Publish(at(1, filters[i].Topic, "live"))
				p := c.Receive(filters[i].Topic, "live")
				equal(t, "QoS", p.QoS, 1)
				c.Acknowledge(p)
			}
			pub.Publish(at(1, filters[late].Topic, "open"))
			open := c.Receive(filters[late].Topic, "open")
			c.Unsubscribe(filters[late+2].Topic)
			c.Disconnect()
			b.streams(t).awaitAway()
			for _, topic := range []string{"other", filters[late+2].Topic, filters[late+1].Topic} {
				pub.Publish(at(1, topic, "queued"))
			}
			b.streams(t).awaitMessages("$MQTT_msgs", 2)

			b.Stop()
			b.run(t, "", "")
			c = device(t, b.addr, level, true)
			again := c.Receive(open.Topic, "open")
			equal(t, "identifier and DUP", []any{again.ID, again.Dup}, []any{open.ID, true})
			c.Receive(filters[late+1].Topic, "queued")
			c.Publish(at(0, filters[n-1].Topic, "plain"))
			c.Receive(filters[n-1].Topic, "plain")
			c.Disconnect()
			Open(t, b.addr, level, Connect{ID: "dev1"}).Disconnect()
			b.streams(t).awaitEmpty()
		})
	}
}

// With this window, only the first filter has a consumer of its own.
func TestFiltersThatShareConsumersFollowAModel(t *testing.T) {
	vnet.Test(t, testFiltersThatShareConsumersFollowAModel)
}

func testFiltersThatShareConsumersFollowAModel(t *testing.T) {
	matches := map[string][]string{
		"a": {"a"}, "a/#": {"a", "a/b", "a/c"}, "a/+": {"a/b", "a/c"}, "+/b": {"a/b", "c/b"}, "a/b": {"a/b"},
		"c/#": {"c/b"}, "+": {"a"},
	}
	names, topics := []string{"a", "a/#", "a/+", "+/b", "a/b", "c/#", "+"}, []string{"a", "a/b", "a/c", "c/b"}
	for _, level := range []byte{4, 5} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			b := start(t, "max_ack_pending: 65535", "")
			c, pub, js := device(t, b.addr, level, false), b.open(t, 4), b.streams(t)
			random, granted := rand.New(rand.NewPCG(16, uint64(level))), map[string]byte{}
			for step := range testsize.Pick(testsize.ForRace(120, 30), 3000) {
				switch name := names[random.IntN(len(names))]; random.IntN(6) {
				case 0:
					c.Disconnect()
					c = device(t, b.addr, level, true)
				case 1, 2:
					c.Unsubscribe(name)
					delete(granted, name)
				default:
					granted[name] = byte(random.IntN(2))
					c.Subscribe(name, granted[name])
				}
				topic := topics[random.IntN(len(topics))]
				var got, want []byte
				for name, qos := range granted {
					if slices.Contains(matches[name], topic) {
						want = append(want, qos)
					}
				}
				if slices.Sort(want); level == 5 && len(want) > 1 {
					want = want[len(want)-1:]
				}
				pub.Publish(at(1, topic, fmt.Sprint(step)))
				for range want {
					p := c.Receive(topic, fmt.Sprint(step))
					c.Acknowledge(p)
					got = append(got, p.QoS)
				}
				slices.Sort(got)
				equal(t, fmt.Sprint("QoS of the copies on ", topic, " for ", granted), got, want)
				js.awaitMessages("$MQTT_msgs", 0)
				c.Ping()
			}
			c.Unsubscribe(names...)
			equal(t, "consumers", len(js.consumers("$MQTT_msgs")), 0)
			js.awaitMessages("$MQTT_sess", 2)
		})
	}
}

func TestFilterThatFindsNoConsumerLeavesNothingBehind(t *testing.T) {
	vnet.Test(t, testFilterThatFindsNoConsumerLeavesNothingBehind)
}

func testFilterThatFindsNoConsumerLeavesNothingBehind(t *testing.T) {
	b := start(t, "max_ack_pending: 65535", "")
	c, js := device(t, b.addr, 5, false), b.streams(t)
	config := js.info("$MQTT_msgs").Config
	config.MaxConsumers = 2
	_, err := js.UpdateStream(&config)
	must(t, err)
	c.Subscribe("own", 1)
	c.Subscribe("a/b", 1)
	c.Subscribe("a/+", 0)
	equal(t, "codes", c.SubscribeAll(Filter{Topic: "a/+", QoS: 1}, Filter{Topic: "c", QoS: 1}), []byte{0x97, 1})
	c.Disconnect()
	c = device(t, b.addr, 5, true)
	b.open(t, 4).Publish(at(1, "a/c", ""))
	equal(t, "QoS", c.Receive("a/c", "").QoS, 0)
	js.awaitMessages("$MQTT_sess", 3)
}

func TestRepeatedFiltersDoNotMultiplyRetainedMessages(t *testing.T) {
	vnet.Test(t, testRepeatedFiltersDoNotMultiplyRetainedMessages)
}

func testRepeatedFiltersDoNotMultiplyRetainedMessages(t *testing.T) {
	const retained = 1000
	b := start(t, "", "")
	pub := b.open(t, 4)
	for i := range retained {
		pub.Send(retainedAt(0, fmt.Sprint("r/a/b/c/d/e/f/g/", i), strings.Repeat("x", 1000)))
	}
	pub.Publish(retainedAt(1, "last", "x"))
	var overlapping []Filter
	for mask := range 256 {
		levels := strings.Split("r/a/b/c/d/e/f/g/#", "/")
		for i := range 8 {
			if mask>>i&1 == 1 {
				levels[i] = "+"
			}
		}
		overlapping = append(overlapping, Filter{Topic: strings.Join(levels, "/")})
	}
	for _, filters := range [][]Filter{slices.Repeat([]Filter{{Topic: "r/#"}}, 8000), overlapping} {
		c, copies := b.open(t, 4), map[string]int{}
		c.SubscribeAll(append(filters, Filter{Topic: "last"})...)
		for p := c.Next(); p.Topic != "last"; p = c.Next() {
			copies[p.Topic]++
			equal(t, "too many copies", copies[p.Topic] > 10, false)
		}
		equal(t, "topics", len(copies), retained)
	}
}

// Searching all filters for each message would take half a minute of CPU time.
func TestDeliveryDoesNotSearchEveryFilter(t *testing.T) {
	vnet.Test(t, testDeliveryDoesNotSearchEveryFilter)
}

func testDeliveryDoesNotSearchEveryFilter(t *testing.T) {
	b := start(t, "", "")
	c, pub := b.open(t, 5), b.open(t, 4)
	subscribeMany(t, c, numbered("w/%d/+", testsize.ForRace(40000, 2000), 0), 20000)
	c.Subscribe("w/7/#", 1)
	messages := testsize.ForRace(20000, 1000)
	pub.Send(slices.Repeat([]Packet{at(0, "w/7/x", "live")}, messages)...)
	for range messages {
		c.Receive("w/7/x", "live")
	}
	pub.Publish(at(1, "w/7/x", "stored"))
	equal(t, "QoS", c.Receive("w/7/x", "stored").QoS, 1)
	c.Ping()
}
