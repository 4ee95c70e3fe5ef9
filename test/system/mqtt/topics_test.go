//go:build integration

package mqtt

import (
	"slices"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// received returns the sorted topics and QoS of the next n messages, as "topic@qos".
func received(c *Client, n int) (all []string) {
	for range n {
		p := c.Expect(PUBLISH)
		all = append(all, p.Topic+"@"+strconv.Itoa(int(p.QoS)))
	}
	slices.Sort(all)
	return all
}

// publishAll publishes an empty QoS 0 message on each topic.
func publishAll(c *Client, topics ...string) {
	for _, topic := range topics {
		c.Publish(Packet{Topic: topic})
	}
}

func TestTopics(t *testing.T) { vnet.Test(t, testTopics) }

func testTopics(t *testing.T) {
	b := start(t, "", "")
	nc := b.nats(t, "")
	t.Run("spec 09 #66 topics and subjects convert both ways", func(t *testing.T) {
		for topic, subject := range map[string]string{
			"foo/bar": "foo.bar", "/": "/./", "//": "/././", "/foo": "/.foo", "foo/": "foo./", "foo//": "foo././",
			"foo//bar": "foo./.bar", "///foo///": "/././.foo./././", "/foo/bar/": "/.foo.bar./", `a\b`: `a\b`, "é/ü": "é.ü",
			".": "//", "..": "////", ".foo": "//foo", "foo.": "foo//", "foo.bar": "foo//bar", "./.": "//.//",
			"foo/.bar": "foo.//bar", "foo./bar": "foo//.bar", "//.foo.//": "/././/foo//././",
		} {
			c, sub := b.open(t, 4), subscribe(t, nc, subject)
			c.Subscribe(topic, 0)
			c.Publish(Packet{Topic: topic, Payload: "x"})
			c.Receive(topic, "x")
			equal(t, topic, nextMessage(t, sub).Subject, subject)
			c.Disconnect()
		}
		for _, character := range "\t\r\n\f\x7f" {
			c, topic := b.open(t, 4), "a"+string(character)+"b"
			equal(t, "code", c.SubscribeAll(Filter{Topic: topic}), []byte{0x80})
			c.Publish(Packet{Topic: topic})
			c.ExpectClosed()
		}
	})
	t.Run("spec 09 #67 a multi-level wildcard matches its parent", func(t *testing.T) {
		bothLevels(t, func(t *testing.T, level byte) {
			c := b.open(t, level)
			c.Subscribe("foo/#", 0)
			publishAll(c, "food", "foo", "foo/", "foo/bar/baz")
			equal(t, "topics", received(c, 3), []string{"foo/@0", "foo/bar/baz@0", "foo@0"})
			c.Unsubscribe("foo/#")
			publishAll(c, "foo", "foo/bar")
			c.Ping()
		})
	})
	t.Run("spec 09 #68 leading wildcards skip live dollar topics", func(t *testing.T) {
		c := b.open(t, 4)
		c.SubscribeAll(Filter{Topic: "#"}, Filter{Topic: "+"}, Filter{Topic: "+/x"}, Filter{Topic: "+/#"})
		publishAll(c, "$x", "$x/x")
		c.Ping()
		c.Subscribe("$x/#", 0)
		publishAll(c, "$x", "$x/x")
		equal(t, "topics", received(c, 2), []string{"$x/x@0", "$x@0"})
		c.Ping()
	})
	t.Run("spec 09 #69 internal filters are refused", func(t *testing.T) {
		codes := b.open(t, 4).SubscribeAll(Filter{Topic: "$MQTT/#"}, Filter{Topic: "$MQTT/sub/x"}, Filter{Topic: "$MQTT.sub.x"})
		equal(t, "codes", codes, []byte{0x80, 0x80, 0})
	})
	t.Run("spec 09 #70 misplaced wildcards are refused", func(t *testing.T) {
		c := b.open(t, 4)
		for _, filter := range []string{"#/a", "a/#/b", "a/b#", "a+", "##", ">/a"} {
			equal(t, filter, c.SubscribeAll(Filter{Topic: filter}), []byte{0x80})
		}
	})
	t.Run("spec 09 #71 subjects without an exact topic", func(t *testing.T) {
		c := b.open(t, 4)
		c.Subscribe("+", 0)
		for _, subject := range []string{"/", "a#", "\xff", "a/b", "a//b"} {
			must(t, nc.Publish(subject, nil))
		}
		c.Receive("ab", "")
		c.Receive("a.b", "")
	})
	t.Run("spec 09 #72 topics are case-sensitive", func(t *testing.T) {
		c := b.open(t, 4)
		c.Subscribe("Case", 0)
		publishAll(c, "case", "Case")
		c.Receive("Case", "")
	})
	t.Run("spec 09 #73 each overlapping filter gives a copy at level 4", func(t *testing.T) {
		c := b.open(t, 4)
		c.SubscribeAll(Filter{Topic: "o/a"}, Filter{Topic: "o/+", QoS: 1}, Filter{Topic: "o/#", QoS: 2})
		b.open(t, 4).Publish(Packet{Topic: "o/a", QoS: 2})
		equal(t, "copies", received(c, 3), []string{"o/a@0", "o/a@1", "o/a@2"})
		c.Ping()
	})
	t.Run("spec 09 #104 SUBACK comes before retained and live messages", func(t *testing.T) {
		b.open(t, 4).Publish(Packet{Topic: "order", Payload: "retained", QoS: 1, Retain: true})
		publisher := b.nats(t, "")
		go func() {
			for publisher.Publish("order", []byte("live")) == nil && publisher.Flush() == nil { // until the test closes it
			}
		}()
		for range 5 {
			c := b.open(t, 4)
			codes := c.SubscribeAll(Filter{Topic: "other", QoS: 1}, Filter{Topic: "a\tb"}, Filter{Topic: "order"})
			equal(t, "codes", codes, []byte{1, 0x80, 0})
			equal(t, "RETAIN", c.Receive("order", "retained").Retain, true)
			c.Receive("order", "live")
			c.Conn.Close()
		}
	})
	t.Run("spec 09 #106 UNSUBSCRIBE is always acknowledged", func(t *testing.T) {
		c := b.open(t, 4)
		c.Unsubscribe("unknown", "a\tb", "#/a")
		c.Ping()
	})
}
