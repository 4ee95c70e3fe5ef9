//go:build integration

package jscluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// brake is an ingest transform that takes a while for each message, and so makes its streams slow.
type brake struct {
	delay  atomic.Int64 // in nanoseconds
	inbox  atomic.Int64 // the most bytes that it has seen in the inboxes of its server
	server *testcluster.Server
}

func (*brake) Describe() transform.Description {
	return transform.Description{
		Name: "brake", Summary: "waits", Reads: transform.Payload, Hooks: transform.OnIngest | transform.OnPublish,
		Options: option.NewTable(),
	}
}

func (b *brake) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return b, nil
}

func (b *brake) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for range batch.Messages {
		b.inbox.Store(max(b.inbox.Load(), memoryOf(b.server).Inboxes.Used()))
		time.Sleep(time.Duration(b.delay.Load()))
		answer.Keep()
	}
	return nil
}

func (*brake) Close(context.Context) error { return nil }

func memoryOf(s *testcluster.Server) *budget.Server {
	return s.Node().Broker().Sessions().Dispatcher().Budgets().Server()
}

func dropped(s *testcluster.Server, cause drops.Cause) int64 {
	return s.Node().Broker().Sessions().Dispatcher().Drops().Total(cause)
}

// slowSite is a cluster whose first server has the streams SLOW, which a brake holds, and FAST.
type slowSite struct {
	*testing.T
	*testcluster.Cluster
	brake      *brake
	slow, fast jetstream.Stream
}

// slowOptions are additions to the configuration of a slowSite.
type slowOptions struct {
	jetStream, config string
	first, second     string // for one server only
	account           string // of clients without credentials; default $G
}

func startSlowSite(t *testing.T, jetStream, config string) *slowSite {
	return slowOptions{jetStream: jetStream, config: config}.start(t)
}

func (o slowOptions) start(t *testing.T) *slowSite {
	s := &slowSite{T: t, Cluster: testcluster.Start(t, testcluster.Options{}), brake: new(brake)}
	config := o.config + "\njetstream { " + o.jetStream + " }\n"
	config += "transforms: [{name: brake, driver: brake, on: ingest, subjects: [slow, \"slow.>\"]}]\n"
	servers := s.ReserveCluster("site", 2, testcluster.Settings{Config: config})
	s.brake.server = servers[0]
	s.brake.delay.Store(int64(10 * time.Millisecond))
	servers[0].Settings.Config += "server_tags: streams\n" + o.first
	servers[1].Settings.Config += o.second
	for _, server := range servers {
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, s.brake)
		server.Drivers = &drivers
		server.Start()
	}
	js, err := jetstream.New(servers[0].Connect())
	check(t, err)
	create := func(name, subject string) (stream jetstream.Stream) {
		poll.Until(t, func() (err error) {
			stream, err = js.CreateStream(t.Context(), jetstream.StreamConfig{
				Name: name, Subjects: []string{subject}, Storage: jetstream.MemoryStorage, MaxMsgs: 100,
				Placement: &jetstream.Placement{Tags: []string{"streams"}},
			})
			return err
		})
		return stream
	}
	s.slow, s.fast = create("SLOW", "slow"), create("FAST", "fast")
	servers[1].AwaitInterest(cmp.Or(o.account, "$G"), "fast", 1)
	return s
}

var floodMessage = wire.Pub("slow", strings.Repeat("x", 32<<10))

func (s *slowSite) flood(from *testcluster.Server, messages int, publishers *sync.WaitGroup) {
	flood(s.T, wire.Ready(s, from.Addr).Raw(), floodMessage, messages, publishers)
}

// flood writes a message many times. It does not use nats.go, which holds a mutex while a write blocks and so stops
// virtual time. It pauses now and then, since bytes travel in no time.
func flood(t *testing.T, c net.Conn, message string, messages int, publishers *sync.WaitGroup) {
	check(t, c.SetDeadline(time.Time{}))
	publishers.Go(func() {
		for n := range messages {
			if _, err := io.WriteString(c, message); err != nil {
				t.Error(err)
				return
			}
			if n%4 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
	})
}

func (s *slowSite) awaitStored(messages func() int64) {
	s.Helper()
	poll.Until(s, func() error {
		info, err := s.slow.Info(s.Context())
		if want := messages(); err == nil && int64(info.State.LastSeq) != want {
			return fmt.Errorf("%d of %d messages are stored", info.State.LastSeq, want)
		}
		return err
	})
}

func TestPublishersThatOutrunAStreamWaitAndLoseNothing(t *testing.T) {
	for name, c := range map[string]struct {
		jetStream, config string
		peak              int64
	}{
		"at max_buffered_size": {jetStream: "max_buffered_size: 1MB", peak: 4 << 20},
		"at the memory budget": {config: "budgets { server_memory: 32MB }", peak: 9 << 20}, // 6 MiB, and in flight
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const each = 150
				s := startSlowSite(t, c.jetStream, c.config)
				var publishers sync.WaitGroup
				for i := range 4 { // half of them behind the route
					s.flood(s.Servers[i%2], each, &publishers)
				}
				time.Sleep(time.Second)
				neighbour := s.Servers[1].Connect()
				began := time.Now()
				_, err := neighbour.Request("fast", nil, testcluster.Patience)
				check(t, err)
				if waited := time.Since(began); waited > 5*time.Millisecond {
					t.Errorf("another stream has taken %v", waited)
				}
				publishers.Wait()
				s.awaitStored(func() int64 { return 4 * each })
				if peak := s.brake.inbox.Load(); peak > c.peak {
					t.Errorf("the inboxes have held %d bytes", peak)
				}
			})
		})
	}
}

func TestAStreamThatTakesNothingDropsWithACountAndOneWarning(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 100
		s := startSlowSite(t, "max_buffered_size: 1MB", "ping_interval: 3s") // a waiting client is not stale
		s.brake.delay.Store(int64(40 * time.Second))
		var publishers sync.WaitGroup
		s.flood(s.Servers[0], messages, &publishers)
		defer publishers.Wait()
		time.Sleep(20 * time.Second)
		if n := dropped(s.Servers[0], drops.InboxFull); n > 0 {
			t.Errorf("%d messages were dropped early", n)
		}
		s.Servers[0].Log.Await(`Dropping messages for stream SLOW in account "$G": its inbox is full (cause inbox_full`)
		s.brake.delay.Store(0)
		s.awaitStored(func() int64 { return messages - dropped(s.Servers[0], drops.InboxFull) })
		if n := s.Servers[0].Log.Count("Dropping messages"); n != 1 {
			t.Errorf("%d warnings", n)
		}
	})
}

func TestAClientThatFloodsAStreamStillConsumesIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const burst = 60 // more than the inbox holds
		s := startSlowSite(t, "max_buffered_size: 1MB", "")
		c := wire.Ready(t, s.Servers[0].Addr)
		c.Send("SUB deliveries 1\r\n")
		c.Sync()
		_, err := s.slow.CreatePushConsumer(t.Context(),
			jetstream.ConsumerConfig{DeliverSubject: "deliveries", MaxAckPending: 5})
		check(t, err)
		for range 3 {
			c.Send(strings.Repeat(floodMessage, burst))
			for range burst {
				c.Send(wire.Pub(strings.Fields(c.Next())[3], ""))
			}
		}
	})
}

func TestMessagesThatAStreamRefusesWithoutAResponseAreCounted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startSlowSite(t, "", "")
		nc := s.Servers[1].Connect()
		wrong := &nats.Msg{Subject: "fast", Header: nats.Header{jetstream.ExpectedStreamHeader: {"OTHER"}}}
		for range 3 {
			check(t, nc.PublishMsg(wrong))
		}
		_, err := nc.RequestMsg(wrong, testcluster.Patience) // its publisher learns of the refusal
		check(t, err)
		if n := dropped(s.Servers[0], drops.StreamRefused); n != 3 {
			t.Errorf("%d messages are counted", n)
		}
		s.Servers[0].Log.Await(`Dropping messages for stream "FAST" in account "$G": expected stream does not match`)
	})
}

func TestRepublishedMessagesAreNotDroppedForTheMemoryBudget(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 400 // more than four times the inboxes' part
		s := startSlowSite(t, "", "budgets { server_memory: 32MB }")
		js, err := jetstream.New(s.Servers[0].Connect())
		check(t, err)
		config := s.fast.CachedInfo().Config
		config.Name, config.Subjects = "FIRST", []string{"first"}
		config.RePublish = &jetstream.RePublish{Source: "first", Destination: "slow"}
		_, err = js.CreateStream(t.Context(), config)
		check(t, err)
		c := wire.Ready(t, s.Servers[0].Addr)
		c.Send(strings.Repeat(strings.Replace(floodMessage, "slow", "first", 1), messages))
		s.awaitStored(func() int64 { return messages })
	})
}

func TestPublishersBehindAnImportAndARouteWaitAndLoseNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const each = 150
		s := slowOptions{jetStream: "max_buffered_size: 1MB", account: "A", config: `
			accounts {
				A { jetstream: enabled, users: [{user: a, password: a}], exports: [{service: slow}] }
				B { users: [{user: b, password: b}], imports: [{service: {account: A, subject: slow}, to: imported}] }
			}
			no_auth_user: a`}.start(t)
		var publishers sync.WaitGroup
		for range 4 {
			c := wire.Ready(t, s.Servers[1].Addr, `"user":"b"`, `"pass":"b"`)
			flood(t, c.Raw(), strings.Replace(floodMessage, "slow", "imported", 1), each, &publishers)
		}
		publishers.Wait()
		s.awaitStored(func() int64 { return 4 * each })
		if peak := s.brake.inbox.Load(); peak > 4<<20 {
			t.Errorf("the inboxes have held %d bytes", peak)
		}
	})
}

func TestTheBurstOfALeafNodeIsNotDroppedForTheMemoryBudget(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 400 // more than four times the inboxes' part
		addr := freeport.Addr(t)
		s := slowOptions{
			config: "budgets { server_memory: 32MB }\naccounts { SYS {} }\nsystem_account: SYS",
			first:  fmt.Sprintf("leafnodes { listen: %q }", addr),
		}.start(t)
		leaf := s.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, addr),
		})
		leaf.AwaitLeafInterest("slow", 1)
		var publishers sync.WaitGroup
		s.flood(leaf, messages, &publishers)
		publishers.Wait()
		s.awaitStored(func() int64 { return messages })
	})
}

func TestTheKeepAliveOfAnMQTTClientDoesNotRunWhileItIsPaused(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 60 // more than the inbox holds
		addr := freeport.Addr(t)
		s := slowOptions{jetStream: "max_buffered_size: 1MB", first: fmt.Sprintf("mqtt { listen: %q }", addr)}.start(t)
		c := mqtt.Open(t, addr, 4, mqtt.Connect{ID: "paused", KeepAlive: 2})
		s.brake.delay.Store(int64(10 * time.Second))
		message := mqtt.Packet{Type: mqtt.PUBLISH, Topic: "slow", Payload: strings.Repeat("x", 32<<10)}
		var publishers sync.WaitGroup
		flood(t, c.Conn, string(message.Encode(4)), messages, &publishers)
		publishers.Wait()
		time.Sleep(8 * time.Second)
		s.brake.delay.Store(0)
		c.Ping()
		s.awaitStored(func() int64 { return messages })
		c.ExpectClosed() // once it is read again, its silence counts
	})
}

func TestAcknowledgementsThatFindAFullInboxAreNotCountedAsDropped(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startSlowSite(t, "max_buffered_size: 1MB", "")
		c := wire.Ready(t, s.Servers[0].Addr)
		c.Send("SUB deliveries 1\r\n", wire.Pub("slow", "first"))
		c.Sync()
		_, err := s.slow.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{DeliverSubject: "deliveries"})
		check(t, err)
		ack := strings.Fields(c.Next())[3]
		s.brake.delay.Store(int64(time.Second))
		c.Send(wire.Pub("slow", "second"))
		time.Sleep(100 * time.Millisecond) // the brake now holds the stream, so its inbox only fills
		service, err := s.Servers[0].Node().Broker().NewService(broker.ServiceOptions{Handle: func(*broker.Message) {}})
		check(t, err)
		body := make([]byte, 600<<10) // the inbox has room for one
		check(t, service.Publish("$G", "slow", "", nil, body))
		check(t, service.Publish("$G", ack, "", nil, body))
		check(t, service.Publish("$G", "slow", "", nil, body))
		if n := dropped(s.Servers[0], drops.InboxFull); n != 1 {
			t.Errorf("%d messages are counted, want only the last publish", n)
		}
	})
}
