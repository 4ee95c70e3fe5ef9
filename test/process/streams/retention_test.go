//go:build integration

package streams

import (
	"testing"

	"github.com/nats-io/nats.go"
)

// consumer creates a pull consumer with further settings.
func (c *client) consumer(stream, name, settings string) {
	c.Helper()
	c.done("CONSUMER.DURABLE.CREATE."+stream+"."+name, `{"stream_name":"`+stream+`","config":{"durable_name":"`+name+`","ack_policy":"explicit"`+settings+`}}`)
}

// next takes the next message of a consumer and answers it.
func (c *client) next(stream, consumer, ack string) *nats.Msg {
	c.Helper()
	m := c.exchange("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, "")
	if m.Reply == "" {
		c.Fatalf("%s has no message: %v", consumer, m.Header)
	}
	c.ask(m.Reply, ack)
	return m
}

// holds expects that a stream has so many messages, soon.
func (c *client) holds(t *testing.T, stream, messages string) {
	t.Helper()
	until(t, stream+" has "+messages+" messages", func() bool { return c.done("STREAM.INFO."+stream, "").get("state/messages") == messages })
}

func TestRetention(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #113 interest message goes after the last ack", func(t *testing.T) {
		c := c.in(t)
		c.create("I", `"subjects":["i.*"],"retention":"interest"`)
		c.consumer("I", "ONE", "")
		c.consumer("I", "TWO", "")
		c.consumer("I", "ELSE", `,"filter_subject":"i.b"`)
		for range 3 {
			c.stored("i.a", "")
		}
		c.next("I", "ONE", "+ACK")
		c.next("I", "ONE", "-NAK")
		c.holds(t, "I", "3")
		c.next("I", "TWO", "+ACK")
		c.holds(t, "I", "2")
		c.next("I", "TWO", "+TERM")
		c.next("I", "ONE", "+ACK")
		c.holds(t, "I", "1")
		c.done("CONSUMER.DELETE.I.ONE", "")
		c.done("CONSUMER.DELETE.I.TWO", "")
		c.holds(t, "I", "0")
	})
	t.Run("spec 05 #114 work queue message goes after the first ack", func(t *testing.T) {
		c := c.in(t)
		c.create("W", `"subjects":["w.*"],"retention":"workqueue"`)
		for range 3 {
			c.stored("w.a", "")
		}
		c.consumer("W", "A", `,"filter_subject":"w.a"`)
		c.next("W", "A", "+ACK")
		c.next("W", "A", "+TERM")
		c.next("W", "A", "-NAK")
		c.holds(t, "W", "1")
		c.done("CONSUMER.DELETE.W.A", "")
		c.holds(t, "W", "1")
		c.consumer("W", "A", `,"filter_subject":"w.a"`)
		for code, config := range map[int]string{
			10099: `"ack_policy":"explicit"`, 10100: `"ack_policy":"explicit","filter_subject":"w.*"`,
			10101: `"ack_policy":"explicit","filter_subject":"w.b","deliver_policy":"last"`, 10084: `"filter_subject":"w.b"`,
			10098: `"deliver_subject":"d","filter_subject":"w.b"`,
		} {
			c.refused("CONSUMER.CREATE.W", `{"stream_name":"W","config":{`+config+`}}`, code, "")
		}
	})
	t.Run("spec 05 #53 consumer_limits must fit existing consumers", func(t *testing.T) {
		c := c.in(t)
		c.create("L", "")
		c.consumer("L", "WAITS", `,"max_ack_pending":50`)
		c.consumer("L", "LITTLE", `,"max_ack_pending":5`)
		const limit = `{"name":"L","consumer_limits":{"max_ack_pending":10}}`
		d := c.refused("STREAM.UPDATE.L", limit, 10069, "")
		if text := d.get("error/description"); !contains(text, "WAITS") || contains(text, "LITTLE") {
			t.Error(text)
		}
		c.done("CONSUMER.DELETE.L.WAITS", "")
		c.done("STREAM.UPDATE.L", limit)
	})
}
