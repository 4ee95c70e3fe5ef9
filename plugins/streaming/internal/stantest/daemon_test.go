package stantest

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const ready = "Streaming Server is ready"

// flood publishes numbers until stop is called, which returns those that were acknowledged.
func flood(p publisher) (acknowledged *atomic.Int64, stop func() []string) {
	var stopping atomic.Bool
	var mu sync.Mutex
	var payloads []string
	var running sync.WaitGroup
	acknowledged = new(atomic.Int64)
	for worker := range 4 {
		running.Go(func() {
			for i := worker; !stopping.Load(); i += 4 {
				if payload := strconv.Itoa(i); p.Publish("foo", []byte(payload)) == nil {
					mu.Lock()
					payloads = append(payloads, payload)
					mu.Unlock()
					acknowledged.Add(1)
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	stop = func() []string {
		stopping.Store(true)
		running.Wait()
		return payloads
	}
	p.Cleanup(func() { stop() })
	return acknowledged, stop
}

// survivesKill checks that kill, which also brings a server back, loses no acknowledged message and no position.
func survivesKill(t *testing.T, url string, kill func()) {
	p := newPublisher(t, url)
	p.publish("closed", "1", "2", "3")
	closed := p.subscribe("closed", stan.DurableName("d"), stan.SetManualAckMode(), stan.MaxInflight(1),
		stan.AckWait(time.Hour))
	must(t, closed.next().Ack())
	closed.expect(2)
	must(t, closed.Close())

	live := p.subscribe("foo", stan.DurableName("d"))
	acknowledged, stop := flood(p)
	eventually(t, "messages flow", func() bool { return acknowledged.Load() > 50 })
	kill()
	before := acknowledged.Load()
	eventually(t, "messages flow again", func() bool { return acknowledged.Load() > before+50 })
	payloads := stop()

	seen := map[uint64]string{}
	live.await(seen, payloads...)
	p.subscribe("foo").await(map[uint64]string{}, payloads...)
	m := p.subscribe("closed", stan.DurableName("d")).next()
	equal(t, "the closed durable resumes", fmt.Sprint(m.Sequence, m.Redelivered), "2 true")
}

func TestKill(t *testing.T) {
	concurrently(t, map[string]func(*testing.T){
		"a standalone server loses nothing": func(t *testing.T) {
			o := server.Options{Config: fmt.Sprintf("streaming { store: file, dir: %q }", t.TempDir())}
			s := server.Start(t, o)
			survivesKill(t, s.URL(""), func() {
				o.Listen = s.Addr()
				s.Kill()
				server.Start(t, o)
			})
		},
		"spec 08 #97 a standby takes over with all state": func(t *testing.T) {
			url := server.Start(t, server.Options{}).URL("")
			o := server.Options{Config: fmt.Sprintf("streaming { store: file, dir: %q, ft_group: g, ns: %q }", t.TempDir(), url)}
			active := server.Launch(t, o)
			active.WaitFor(ready)
			server.Launch(t, o).WaitFor("Starting in standby mode")
			survivesKill(t, url, active.Kill)
		},
		"a cluster over routes outlives its leader": func(t *testing.T) {
			route := freeport.Addr(t)
			url := server.Start(t, server.Options{Config: fmt.Sprintf("cluster { name: c, listen: %q }", route)}).URL("")
			var all []*server.Server
			for _, id := range []string{"a", "b", "c"} {
				all = append(all, server.Start(t, server.Options{Config: fmt.Sprintf(`
					cluster { name: c, listen: "127.0.0.1:-1", routes: ["nats://%s"], no_advertise: true }
					streaming { store: file, dir: %q, cluster { node_id: %s, peers: [a, b, c] } }`, route, t.TempDir(), id)}))
			}
			survivesKill(t, url, func() {
				eventually(t, "the leader is found", func() bool {
					for _, s := range all {
						if log := s.Stderr(); strings.Count(log, "became leader") > strings.Count(log, "lost leadership") {
							s.Kill()
							return true
						}
					}
					return false
				})
			})
		},
	})
}

func jetStream(t *testing.T, s *server.Server) jetstream.JetStream {
	nc, err := vnet.Connect(s.URL(""), nats.Timeout(patience), nats.MaxReconnects(-1))
	must(t, err)
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(patience))
	must(t, err)
	return js
}

func TestBridge(t *testing.T) {
	config := func(dir, bridge string) string {
		return fmt.Sprintf("jetstream { store_dir: %q }\nstreaming { store: file, dir: %q\n%s }",
			dir+"/js", dir+"/stan", bridge)
	}
	runVirtual(t, map[string]func(*testing.T){
		"both kinds of clients share messages and sequences": func(t *testing.T) {
			s := startDaemon(t, server.Options{Config: config(t.TempDir(), "bridge { orders: ORDERS }")})
			ctx := t.Context()
			sc, js := connect(t, s.URL(""), "me"), jetStream(t, s)
			must(t, sc.Publish("orders", []byte("stan")))
			live := subscribe(t, sc, "orders", "", stan.DurableName("d"), stan.SetManualAckMode(), stan.DeliverAllAvailable())
			const count = 300
			for i := 2; i < count; i += 2 {
				ack, err := js.Publish(ctx, "orders", []byte("jetstream"))
				must(t, err)
				equal(t, "sequence", ack.Sequence, uint64(i))
				must(t, sc.Publish("orders", []byte("stan")))
			}
			consumer, err := js.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{})
			must(t, err)
			messages, err := consumer.Messages()
			must(t, err)
			defer messages.Stop()
			for i := 1; i < count; i++ {
				ours := live.next()
				theirs, err := messages.Next(jetstream.NextMaxWait(patience))
				must(t, err)
				metadata, err := theirs.Metadata()
				must(t, err)
				equal(t, "message", fmt.Sprint(ours.Sequence, ours.Timestamp, ours.Data),
					fmt.Sprint(metadata.Sequence.Stream, metadata.Timestamp.UnixNano(), theirs.Data()))
				if i != 7 {
					must(t, ours.Ack())
				}
			}
			must(t, live.Close())
			resumed := subscribe(t, sc, "orders", "", stan.DurableName("d"))
			resumed.expect(7)
			_, err = js.Publish(ctx, "orders", nil)
			must(t, err)
			resumed.expect(count)
			subscribe(t, sc, "orders", "", stan.StartWithLastReceived()).expect(count)
			subscribe(t, sc, "orders", "", stan.StartAtTimeDelta(time.Hour)).expect(1, 2)
		},
		"a bridged channel of a cluster outlives the leader": func(t *testing.T) {
			hub := startDaemon(t, server.Options{Config: fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())})
			all := startNodes(t, func(f *fixture) {
				f.options.Network = natsconn.External(hub.URL(""), nats.Timeout(patience), vnet.NATS())
				f.options.Bridge = map[string]string{"orders": "ORDERS"}
			})
			p, js, seen := newPublisher(t, hub.URL("")), jetStream(t, hub), map[uint64]string{}
			s := p.subscribe("orders", stan.DurableName("d"))
			for _, round := range []string{"before", "after"} {
				p.publish("orders", "stan "+round)
				ack, err := js.Publish(t.Context(), "orders", []byte("jetstream "+round))
				must(t, err)
				s.await(seen, "stan "+round, "jetstream "+round)
				equal(t, "message at the stream's sequence", seen[ack.Sequence], "jetstream "+round)
				leader := all.leader()
				leader.stop()
				all = all.without(leader)
			}
		},
		"an existing channel moves to its stream": func(t *testing.T) {
			dir := t.TempDir()
			const limit = "limits { max_msgs: 1500 }\n"
			s := startDaemon(t, server.Options{Config: config(dir, limit)})
			sc := connect(t, s.URL(""), "me")
			for i := 1; i < 1600; i++ {
				_, err := sc.PublishAsync("orders", []byte(strconv.Itoa(i)), nil)
				must(t, err)
			}
			must(t, sc.Publish("orders", []byte("1600")))
			must(t, subscribe(t, sc, "orders", "", stan.DurableName("d"), stan.SetManualAckMode(),
				stan.StartAtSequence(1600)).Close())
			must(t, sc.Close())
			for next := uint64(1601); next < 1603; next++ { // the second start finds the move complete
				s.Stop()
				s = startDaemon(t, server.Options{Config: config(dir, limit+"bridge { orders: ORDERS }")})
				sc = connect(t, s.URL(""), "me")
				must(t, sc.Publish("orders", nil))
				resumed := subscribe(t, sc, "orders", "", stan.DurableName("d"), stan.SetManualAckMode())
				resumed.expect(1600, 1601)
				must(t, sc.Close())
				stream, err := jetStream(t, s).Stream(t.Context(), "ORDERS")
				must(t, err)
				equal(t, "last", stream.CachedInfo().State.LastSeq, next)
				m, err := stream.GetMsg(t.Context(), 200)
				must(t, err)
				equal(t, "message", m.Subject+" "+string(m.Data), "orders 200")
			}
		},
		"without JetStream the channel is refused and others work": func(t *testing.T) {
			s := startDaemon(t, server.Options{Config: "streaming { bridge { orders: ORDERS } }"})
			sc := connect(t, s.URL(""), "me")
			_, err := sc.Subscribe("orders", func(*stan.Msg) {})
			wantError(t, err, `stan: stream "ORDERS" of channel "orders" is not available: `+
				"JetStream does not answer; it must be enabled for the streaming server's account")
			must(t, sc.Publish("other", nil))
		},
	})
}
