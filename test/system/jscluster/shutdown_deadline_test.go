//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// gate is a transform whose calls return only while it is open, or when they are cancelled.
type gate struct {
	open  chan struct{}
	calls *atomic.Int64
}

func (gate) Describe() transform.Description {
	return transform.Description{
		Name: "gate", Summary: "waits", Reads: transform.Payload, Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver,
	}
}

func (g gate) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return g, nil
}

func (g gate) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	g.calls.Add(1)
	select {
	case <-g.open:
	case <-ctx.Done():
		return ctx.Err()
	}
	for range batch.Messages {
		answer.Keep()
	}
	return nil
}

func (gate) Close(context.Context) error { return nil }

const gatedHooks = `transforms: [
	{name: publish, driver: gate, on: publish, subjects: "*.publish", timeout: "1h"}
	{name: ingest, driver: gate, on: ingest, subjects: "*.ingest", timeout: "1h"}
	{name: deliver, driver: gate, on: deliver, subjects: "*.deliver", timeout: "1h"}
]`

// stalledSite is a site whose first server has a gate for a transform, and stores that can freeze.
type stalledSite struct {
	stoppingSite
	gate   gate
	frozen *wait.RWMutex
	resume []func() // each ends a stall
}

func startStalledSite(t *testing.T, size int) *stalledSite {
	c := reserveCluster(t, size, gatedHooks)
	s := &stalledSite{gate: gate{make(chan struct{}), new(atomic.Int64)}, frozen: new(wait.RWMutex)}
	s.resume = append(s.resume, func() { close(s.gate.open) })
	for i, server := range c.Servers {
		server.Drivers = new(testcluster.Drivers())
		server.Drivers.Transform = append(server.Drivers.Transform, s.gate)
		server.Settings.Standalone = size == 1
		for j := 0; i == 0 && j < len(server.Drivers.Storage); j++ {
			server.Drivers.Storage[j] = freezingDriver{server.Drivers.Storage[j], s.frozen}
		}
	}
	if size == 1 {
		c.Servers[0].Start()
	} else {
		c.start()
	}
	s.stoppingSite = stoppingSite{c, c.Servers[0], connect(t, c.Servers[0], "app")}
	t.Cleanup(s.endStalls)
	s.createHere("S", "")
	s.createHere("DISK", "")
	s.createHere("UP", "")
	s.createHere("DOWN", `,"sources":[{"name":"UP","subject_transforms":[{"src":"UP.x","dest":"DOWN.ingest"}]}]`)
	if size > 1 {
		s.app.createLedHere("R")
	}
	return s
}

func (s *stalledSite) endStalls() {
	for _, resume := range s.resume {
		resume()
	}
	s.resume = nil
}

// publish sends messages on a connection of its own, which a stalled transform may then hold. They are so many that a
// shutdown does not give up on the transform by itself.
func (s *stalledSite) publish(subject string) {
	rawClient(s.t, s.stopping).Send(strings.Repeat(wire.Pub(subject, "1"), 100))
	time.Sleep(100 * time.Millisecond) // of virtual time, in which the messages get as far as they can
}

// publishToGate is publish for messages that must reach the gate.
func (s *stalledSite) publishToGate(subject string) {
	before := s.gate.calls.Load()
	s.publish(subject)
	if s.gate.calls.Load() == before {
		s.t.Fatalf("no transform was called for %s", subject)
	}
}

// stalls keep some work of the stopping server from ending. They are applied in this order.
var stalls = []struct {
	name          string
	clusteredOnly bool
	begin         func(*stalledSite)
}{
	{"publish transform", false, func(s *stalledSite) { s.publishToGate("S.publish") }},
	{"deliver transform", false, func(s *stalledSite) {
		s.app.subscribe("S.deliver")
		s.publishToGate("S.deliver")
	}},
	{"ingest transform", false, func(s *stalledSite) { s.publishToGate("S.ingest") }},
	{"ingest transform of a source", false, func(s *stalledSite) { s.publishToGate("UP.x") }},
	{"ingest transform of a replicated stream", true, func(s *stalledSite) { s.publishToGate("R.ingest") }},
	{"peer", true, func(s *stalledSite) {
		connect(s.t, s.Servers[1], "app").subscribe("news")
		s.stopping.AwaitInterest("APP", "news", 1)
		s.stallLinksOf(s.Servers[1])
		s.publish("news")
	}},
	{"store", false, func(s *stalledSite) {
		s.frozen.Lock()
		s.resume = append(s.resume, s.frozen.Unlock)
		s.publish("DISK.x")
		s.publish("R.x")
	}},
}

// withStalls runs a test with each stall, with all of them, and with random sets. The bits of a set select the stalls.
func withStalls(t *testing.T, test func(t *testing.T, s *stalledSite, stallsStore bool)) {
	all, random := 1<<len(stalls)-1, rand.New(rand.NewPCG(98, 1))
	sets := map[int]bool{all: true}
	for i := range stalls {
		sets[1<<i] = true
	}
	for range testsize.Pick(0, 40) {
		sets[random.IntN(all)+1] = true
	}
	for set := range sets {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprintf("stalls %07b on %d servers", set, size), func(t *testing.T) {
				if set != all {
					testsize.ExtendedOnly(t)
				}
				vnet.Test(t, func(t *testing.T) {
					s := startStalledSite(t, size)
					for i, stall := range stalls {
						if set&(1<<i) != 0 && (size > 1 || !stall.clusteredOnly) {
							t.Log("stalled:", stall.name)
							stall.begin(s)
						}
					}
					test(t, s, set>>(len(stalls)-1) != 0)
					s.endStalls()
					// The work that the shutdown has given up goes on, and writes to the test's folder. Virtual time
					// passes only when that work has ended or waits.
					time.Sleep(time.Second)
				})
			})
		}
	}
}

func TestAShutdownEndsWithinItsDeadlineWhateverStalls(t *testing.T) {
	withStalls(t, func(t *testing.T, s *stalledSite, stallsStore bool) {
		stopping := s.stopping.Node()
		promptly(t, wiring.ShutdownTimeout, "the shutdown", s.stopping.Stop)
		if err := stopping.Failure(); err != nil && !stallsStore { // only that ignores its context
			t.Error(err)
		}
	})
}

func TestASecondSignalEndsTransformCalls(t *testing.T) {
	withStalls(t, func(t *testing.T, s *stalledSite, stallsStore bool) {
		limit := 6 * time.Second
		if stallsStore {
			limit = wiring.ShutdownTimeout
		}
		promptly(t, limit, "the shutdown", func() { s.stopping.StopShortened(time.Second) })
	})
}

func TestCancelledIngestCallsAreCountedOrRepeatedButNotRejected(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startStalledSite(t, size)
				counts := s.stopping.Node().Broker().Sessions().Dispatcher().Drops()
				publishNumbered(s.app, "S.ingest", 1, 5)
				publishNumbered(s.app, "UP.x", 1, 5)
				s.stopping.StopShortened(time.Second)
				if got := counts.Total(drops.StreamClosed); got != 5 {
					t.Errorf("%d messages are counted as dropped, want 5", got)
				}
				s.endStalls()
				s.expectStored("DOWN", 5)
			})
		})
	}
}

func TestAShutdownStoresABacklogOfFiftySeconds(t *testing.T) {
	testsize.ExtendedOnly(t)
	onOneAndThreeServers(t, brakeOnSlow, func(_ *testing.T, s stoppingSite) {
		const messages = int(50 * time.Second / slowIngest)
		s.createHere("S", "")
		publishNumbered(s.app, "S.slow", 1, messages)
		s.stopping.Stop()
		s.expectStored("S", messages)
	})
}

func TestAStuckModuleDoesNotKeepAShutdownFromStoringTheInboxes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = int(40 * time.Second / slowIngest)
		release := make(chan struct{})
		defer close(release)
		c := reserveCluster(t, 1, brakeOnSlow)
		addBrakes(c, slowIngest)
		server := c.Servers[0]
		server.Settings.Standalone = true
		server.Modules = append(slices.Clone(standard.Modules().All()), module.Module{
			Name: "stuck", New: func(*module.Host) []module.Component {
				stop := func(context.Context) { <-release }
				return []module.Component{{Name: "stuck", Stage: module.AfterServices, Stop: stop}}
			},
		})
		server.Start()
		s := stoppingSite{c, server, connect(t, server, "app")}
		s.createHere("S", "")
		publishNumbered(s.app, "S.slow", 1, messages)
		stopping := server.Node()
		promptly(t, time.Minute, "the shutdown", server.Stop)
		server.Log.Await("no longer waits for stuck")
		if stopping.Failure() == nil {
			t.Error("the server has not failed")
		}
		server.Modules = nil
		s.expectStored("S", messages)
	})
}

func TestAnIdleServerDoesNotWaitForAFrozenOne(t *testing.T) {
	for _, replicas := range []int{0, 1, 3} {
		for stopping := range 3 {
			t.Run(fmt.Sprintf("%d replicas, server %d", replicas, stopping), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					c := startCluster(t, 3)
					if replicas > 0 {
						connect(t, c.Servers[0], "app").create("S", replicas, "")
						for _, server := range c.Servers {
							_, err := connect(t, server, "app").nc.Request("S.x", nil, time.Minute)
							check(t, err)
						}
					}
					time.Sleep(time.Second) // of virtual time
					c.stallLinksOf(c.Servers[(stopping+1)%3])
					promptly(t, 2*time.Second, "the shutdown", c.Servers[stopping].Stop)
				})
			})
		}
	}
}

func TestALeafNodeThatStopsWaitsForAPausedHubWithARequest(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const pause = 4 * time.Second
		addr := freeport.Addr(t)
		s := startStoppingSite(t, 1, leafListener(addr))
		s.createHere("S", "")
		leaf := addLeaf(s.Cluster, "app:app@"+addr, "", "S.>")
		publisher := leaf.Connect()
		time.Sleep(100 * time.Millisecond) // of virtual time, after which the connection is quiet
		link, began := s.Link(s.stopping, leaf), time.Now()
		link.Stall()
		time.AfterFunc(pause, link.Heal)
		check(t, publisher.PublishRequest("S.x", nats.NewInbox(), []byte("1")))
		check(t, publisher.Flush())
		leaf.Stop()
		if took := time.Since(began); took < pause {
			t.Errorf("the leaf node has left its message in the socket after %v", took)
		}
		s.expectStored("S", 1)
	})
}

func TestAStoppingStreamWaitsForAPausedRouteThatHasCarriedPublishes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startStoppingSite(t, 3, "")
		s.createHere("S", "")
		publish := flushing(connect(t, s.Servers[1], "app").nc, "S.x")
		check(t, publish("1"))
		time.Sleep(3 * time.Minute) // of virtual time, in which PINGs confirm it
		link := s.Link(s.stopping, s.Servers[1])
		link.Stall()
		time.AfterFunc(1500*time.Millisecond, link.Heal)
		check(t, publish("2"))
		s.stopping.Stop()
		s.expectStored("S", 2)
	})
}

func TestAStoppingStreamWaitsForAPausedLeafNode(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		addr := freeport.Addr(t)
		s := startStoppingSite(t, 1, leafListener(addr))
		s.createHere("S", "")
		leaf := addLeaf(s.Cluster, "app:app@"+addr, "jetstream { domain: leaf }", "S.>")
		link := s.Link(s.stopping, leaf)
		link.Stall()
		time.AfterFunc(4*time.Second, link.Heal)
		check(t, flushing(leaf.Connect(), "S.x")("1"))
		s.stopping.Stop()
		s.expectStored("S", 1)
	})
}

func TestAServerWithoutStreamsWaitsForAPausedLeafNodeWhoseMessagesItPassesOn(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		addr := freeport.Addr(t)
		c := reserveCluster(t, 3)
		entry, holder := c.Servers[0], c.Servers[1]
		entry.Settings.Config += "\n" + leafListener(addr)
		c.start()
		app := connect(t, holder, "app")
		app.create("S", 1, on(holder.Name))
		leaf := addLeaf(c.Cluster, "app:app@"+addr, "jetstream { domain: leaf }", "S.>")
		link := c.Link(entry, leaf)
		link.Stall()
		time.AfterFunc(3*time.Second, link.Heal)
		check(t, flushing(leaf.Connect(), "S.x")("1"))
		entry.Stop()
		app.awaitInfo("S", "the message", func(info *api.StreamInfo) bool { return info.State.Messages == 1 })
	})
}

func TestAStoppingServerDoesNotBecomeMetaLeader(t *testing.T) {
	for _, change := range []string{"freeze", "shutdown"} {
		for i := range 2 {
			t.Run(fmt.Sprint(change, " ", i), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					s := startStoppingSite(t, 3, brakeOnSlow)
					leader := s.named(s.stopping.Replication().Meta.Leader())
					s.stopping = s.except(leader.Name)[i]
					s.app = connect(t, s.stopping, "app")
					s.createHere("S", "")
					publishNumbered(s.app, "S.slow", 1, longBacklog)
					group := s.stopping.Replication().Meta
					var stops sync.WaitGroup
					defer stops.Wait()
					stops.Go(s.stopping.Stop)
					time.Sleep(time.Second) // of virtual time, in which the others learn of it
					if change == "freeze" {
						s.stallLinksOf(leader)
					} else {
						stops.Go(leader.Stop)
					}
					for range 800 {
						if group.IsLeader() {
							t.Fatal("the stopping server leads the meta group")
						}
						time.Sleep(10 * time.Millisecond)
					}
					if got := group.Leader(); got == "" || got == leader.Name {
						t.Errorf("the meta leader is %q", got)
					}
				})
			})
		}
	}
}

func TestALongHandoverDelaysNeitherTheLameDuckNoticeNorItsEnd(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startStalledSite(t, 3)
		s.publishToGate("R.ingest")
		notified := make(chan struct{}, 1)
		onNotice := nats.LameDuckModeHandler(func(*nats.Conn) { notified <- struct{}{} })
		nc := s.stopping.Connect(nats.UserInfo("app", "app"), onNotice)
		var lameDuck sync.WaitGroup
		lameDuck.Go(s.stopping.Node().LameDuck)
		promptly(t, time.Second, "the notice", func() { <-notified })
		time.Sleep(time.Minute) // of virtual time, past the grace period
		check(t, nc.Flush())    // the client stays, since a transform could ask it
		promptly(t, time.Minute+time.Second, "the rest of lame duck mode", lameDuck.Wait)
		promptly(t, wiring.ShutdownTimeout, "the shutdown", s.stopping.Stop)
	})
}

// leave stops a server through lame duck mode.
func leave(s *testcluster.Server) {
	s.Node().LameDuck()
	s.Stop()
}

func TestLameDuckModeKeepsTheServiceThatATransformAsks(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const messages, delay = 80, 500 * time.Millisecond // together longer than lame duck mode
				s := startStoppingSite(t, size, askOnSlow+`, lame_duck_duration: "30s"`)
				if size == 1 {
					s.createHere("S", "")
				} else {
					s.app.createLedHere("S")
				}
				service := connect(t, s.stopping, "app").nc
				_, err := service.Subscribe("lookup", func(m *nats.Msg) {
					time.Sleep(delay)
					_ = m.Respond(nil) // a failure shows as a missing message
				})
				check(t, errors.Join(err, service.Flush()))
				publishNumbered(s.app, "S.slow", 1, messages)
				leave(s.stopping)
				s.expectStored("S", messages)
			})
		})
	}
}

func TestServersThatEnterLameDuckModeTogetherKeepTheMajorityForAnInbox(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startStoppingSite(t, 3, brakeOnSlow)
		s.app.createLedHere("S")
		publishNumbered(s.app, "S.slow", 1, longBacklog)
		var stops sync.WaitGroup
		for _, server := range s.Servers {
			stops.Go(func() { leave(server) })
		}
		stops.Wait()
		s.start()
		s.expectStored("S", longBacklog)
	})
}
