//go:build integration

package streams

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
)

func TestConsumersAfterRestart(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*server.Server){"stop": func(s *server.Server) { s.Stop() }, "kill": (*server.Server).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStreams(t, "")
			c := connectConsumer(t, s, "")
			stream := c.stream(9, nil)
			config := jetstream.ConsumerConfig{Durable: "D", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Minute}
			d, err := stream.CreateConsumer(c.ctx, config)
			c.check(err)
			_, err = stream.CreateConsumer(c.ctx, jetstream.ConsumerConfig{Name: "E", AckPolicy: jetstream.AckExplicitPolicy, InactiveThreshold: time.Hour})
			c.check(err)
			_, err = stream.CreateConsumer(c.ctx, jetstream.ConsumerConfig{Durable: "M", MemoryStorage: true})
			c.check(err)
			_, err = stream.PauseConsumer(c.ctx, "E", time.Now().Add(time.Hour))
			c.check(err)
			batch, err := d.Fetch(5)
			c.check(err)
			i := 0
			for m := range batch.Messages() {
				if i++; i != 2 {
					c.check(m.DoubleAck(c.ctx))
				}
			}
			before := c.info(stream, "D")
			end(s)

			// The ack wait ends while no server runs.
			clock := clocktest.NewAt(time.Now().Add(2 * config.AckWait))
			s = virtual.Start(t, clock, server.Options{Config: "jetstream { store_dir: '" + s.Path("data") + "' }"})
			clock.Elapse(time.Second)
			c = connectConsumer(t, s, "")
			stream, err = c.js.Stream(c.ctx, "S")
			c.check(err)
			t.Run("spec 06 #113 consumer state survives a restart", func(t *testing.T) {
				after := c.info(stream, "D")
				if after.Delivered.Consumer != 5 || after.AckFloor.Stream != 1 || after.NumAckPending != 1 || after.NumPending != 4 || !after.Created.Equal(before.Created) {
					t.Errorf("%+v, before %+v", after, before)
				}
				if e := c.info(stream, "E"); !e.Paused || e.Config.InactiveThreshold != time.Hour {
					t.Errorf("%+v", e)
				}
				if _, err := stream.Consumer(c.ctx, "M"); err == nil {
					t.Error("a consumer that was kept in memory is there")
				}
			})
			t.Run("spec 06 #114 overdue messages are redelivered after a restart", func(t *testing.T) {
				d, err := stream.Consumer(c.ctx, "D")
				c.check(err)
				got := make(chan jetstream.Msg, 10)
				running, err := d.Consume(func(m jetstream.Msg) { got <- m })
				c.check(err)
				defer running.Stop()
				seen := make(map[string]uint64)
				for range 5 {
					m := natsgo.Await(t, "message", got)
					meta, err := m.Metadata()
					c.check(err)
					seen[string(m.Data())] = meta.NumDelivered
				}
				if len(seen) != 5 || seen["s.2"] != 2 || seen["s.6"] != 1 || seen["s.9"] != 1 {
					t.Errorf("delivered %v", seen)
				}
			})
		})
	}
}

func (c consumerClient) info(stream jetstream.Stream, name string) *jetstream.ConsumerInfo {
	c.Helper()
	consumer, err := stream.Consumer(c.ctx, name)
	c.check(err)
	return consumer.CachedInfo()
}

func TestShutdown(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #94 shutdown ends waiting requests", func(t *testing.T) {
		s := startStreams(t, "")
		c := connectConsumer(t, s, "")
		stream := c.stream(0, nil)
		_, err := stream.CreateConsumer(c.ctx, jetstream.ConsumerConfig{Durable: "D"})
		c.check(err)
		sub := natsgo.Subscribe(t, c.conn, "in")
		c.check(c.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.D", "in", []byte(`{"batch":3,"expires":60000000000}`)))
		for c.info(stream, "D").NumWaiting == 0 { // until c.ctx ends
		}
		s.Stop()
		m, err := sub.NextMsg(natsgo.Patience)
		c.check(err)
		if m.Header.Get("Description") != "Server Shutdown" || m.Header.Get("Status") != "409" || m.Header.Get("Nats-Pending-Messages") != "3" {
			t.Errorf("%v", m.Header)
		}
	})
}
