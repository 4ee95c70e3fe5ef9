//go:build integration

package streams

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func subject(i int) string { return fmt.Sprint("s.", i) }

// want compares a message with the one of that number.
func (c consumerClient) want(i int, body []byte) {
	c.Helper()
	if string(body) != subject(i) {
		c.Fatalf("got %s, want %s", body, subject(i))
	}
}

func TestConsumersOfClients(t *testing.T) {
	t.Parallel()
	s := startStreams(t, "")
	c := connectConsumer(t, s, "")
	const messages = 3000
	stream := c.stream(messages, nil)
	t.Run("spec 06 #122 nats.go consume and fetch calls work", func(t *testing.T) {
		for name, test := range map[string]func(consumerClient, jetstream.Consumer){
			"consume": func(c consumerClient, consumer jetstream.Consumer) {
				got := make(chan jetstream.Msg, messages)
				running, err := consumer.Consume(func(m jetstream.Msg) { got <- m }, jetstream.PullMaxMessages(100))
				c.check(err)
				defer running.Stop()
				for i := range messages {
					m := natsgo.Await(c, "message", got)
					c.want(i+1, m.Data())
					c.check(m.Ack())
				}
			},
			"messages": func(c consumerClient, consumer jetstream.Consumer) {
				all, err := consumer.Messages(jetstream.PullMaxBytes(20_000))
				c.check(err)
				defer all.Stop()
				for i := range messages {
					m, err := all.Next()
					c.check(err)
					c.want(i+1, m.Data())
					c.check(m.Ack())
				}
			},
			"fetch": func(c consumerClient, consumer jetstream.Consumer) {
				for got := 0; got < messages; {
					batch, err := consumer.Fetch(750, jetstream.FetchMaxWait(natsgo.Patience))
					c.check(err)
					for m := range batch.Messages() {
						got++
						c.want(got, m.Data())
						c.check(m.Ack())
					}
					c.check(batch.Error())
				}
			},
			"fetch without waiting": func(c consumerClient, consumer jetstream.Consumer) {
				batch, err := consumer.FetchNoWait(2 * messages)
				c.check(err)
				got := 0
				for m := range batch.Messages() {
					got++
					c.want(got, m.Data())
				}
				if err := batch.Error(); err != nil || got != 1000 { // max_ack_pending
					c.Errorf("got %d messages, %v", got, err)
				}
			},
			"fetch bytes": func(c consumerClient, consumer jetstream.Consumer) {
				batch, err := consumer.FetchBytes(10_000, jetstream.FetchMaxWait(natsgo.Patience))
				c.check(err)
				got := 0
				for m := range batch.Messages() {
					got++
					c.want(got, m.Data())
				}
				if err := batch.Error(); err != nil || got < 50 || got > 200 {
					c.Errorf("got %d messages, %v", got, err)
				}
			},
		} {
			t.Run(name, func(t *testing.T) {
				c := connectConsumer(t, s, "")
				consumer, err := stream.CreateConsumer(c.ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckExplicitPolicy})
				c.check(err)
				test(c, consumer)
			})
		}
		t.Run("ordered", func(t *testing.T) {
			c := connectConsumer(t, s, "")
			consumer, err := stream.OrderedConsumer(c.ctx, jetstream.OrderedConsumerConfig{})
			c.check(err)
			all, err := consumer.Messages()
			c.check(err)
			for i := range messages {
				m, err := all.Next()
				c.check(err)
				c.want(i+1, m.Data())
			}
			all.Stop()
			consumer, err = stream.OrderedConsumer(c.ctx, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverLastPolicy})
			c.check(err)
			batch, err := consumer.Fetch(1)
			c.check(err)
			for m := range batch.Messages() {
				c.want(messages, m.Data())
			}
		})
		t.Run("legacy pull", func(t *testing.T) {
			c := connectConsumer(t, s, "")
			sub, err := c.old.PullSubscribe("s.>", "legacy")
			c.check(err)
			for i := 0; i < messages; {
				batch, err := sub.Fetch(500, nats.MaxWait(natsgo.Patience))
				c.check(err)
				for _, m := range batch {
					i++
					c.want(i, m.Data)
					c.check(m.AckSync())
				}
			}
			if _, err := sub.Fetch(1, nats.MaxWait(50*time.Millisecond)); !errors.Is(err, nats.ErrTimeout) {
				t.Errorf("fetching from an empty consumer: %v", err)
			}
		})
		t.Run("legacy push", func(t *testing.T) {
			c := connectConsumer(t, s, "")
			got := make(chan *nats.Msg, messages)
			_, err := c.old.Subscribe("s.>", func(m *nats.Msg) { got <- m }, nats.ManualAck(), nats.EnableFlowControl(), nats.IdleHeartbeat(time.Second))
			c.check(err)
			for i := range messages {
				m := natsgo.Await(c, "message", got)
				c.want(i+1, m.Data)
				c.check(m.Ack())
			}
		})
		t.Run("legacy queue", func(t *testing.T) {
			c := connectConsumer(t, s, "")
			got := make(chan *nats.Msg, messages)
			for range 3 {
				_, err := c.old.QueueSubscribe("s.>", "workers", func(m *nats.Msg) { got <- m })
				c.check(err)
			}
			seen := make(map[string]bool)
			for range messages {
				seen[string(natsgo.Await(c, "message", got).Data)] = true
			}
			if len(seen) != messages {
				t.Errorf("%d of %d messages came", len(seen), messages)
			}
		})
	})
	t.Run("spec 06 #121 legacy ordered consumer recovers from deletion", func(t *testing.T) {
		c := connectConsumer(t, s, "")
		sub, err := c.old.SubscribeSync("s.>", nats.OrderedConsumer(), nats.IdleHeartbeat(200*time.Millisecond))
		c.check(err)
		next := func(i int) {
			t.Helper()
			m, err := sub.NextMsg(natsgo.Patience)
			c.check(err)
			c.want(i, m.Data)
		}
		for i := range messages {
			next(i + 1)
		}
		info, err := sub.ConsumerInfo()
		c.check(err)
		c.check(c.old.DeleteConsumer("S", info.Name))
		c.publish(messages+1, messages+1)
		next(messages + 1)
	})
}

func TestWatchers(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #123 key-value watch ends its initial phase", func(t *testing.T) {
		s := startStreams(t, "")
		c := connectConsumer(t, s, "")
		bucket, err := c.js.CreateKeyValue(c.ctx, jetstream.KeyValueConfig{Bucket: "B", History: 3})
		c.check(err)
		watched := func(want ...string) {
			t.Helper()
			w, err := bucket.WatchAll(c.ctx)
			c.check(err)
			defer w.Stop()
			var got []string
			for {
				entry := natsgo.Await(t, "entry", w.Updates())
				if entry == nil {
					break
				}
				got = append(got, entry.Key()+"="+string(entry.Value()))
			}
			if !slices.Equal(got, want) {
				t.Errorf("the watcher began with %q, want %q", got, want)
			}
			_, err = bucket.PutString(c.ctx, "late", "x")
			c.check(err)
			if entry := natsgo.Await(t, "entry", w.Updates()); entry == nil || entry.Key() != "late" {
				t.Errorf("then came %v", entry)
			}
			c.check(bucket.Purge(c.ctx, "late"))
			if entry := natsgo.Await(t, "entry", w.Updates()); entry == nil || entry.Operation() != jetstream.KeyValuePurge {
				t.Errorf("then came %v", entry)
			}
		}
		if keys, err := bucket.Keys(c.ctx); !errors.Is(err, jetstream.ErrNoKeysFound) {
			t.Errorf("an empty bucket has keys %v, %v", keys, err)
		}
		watched()
		for _, key := range []string{"a", "b", "a", "c"} {
			_, err := bucket.PutString(c.ctx, key, "1")
			c.check(err)
		}
		if keys, err := bucket.Keys(c.ctx); err != nil || !slices.Equal(slices.Sorted(slices.Values(keys)), []string{"a", "b", "c"}) {
			t.Errorf("keys %v, %v", keys, err)
		}
		watched("late=", "b=1", "a=1", "c=1")
	})
}
