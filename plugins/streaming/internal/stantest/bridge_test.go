package stantest

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// onBridges runs a test with a client of the bridged channel t.a, for a bridge in process and for one that logs in.
func onBridges(t *testing.T, test func(*testing.T, stan.Conn, jetstream.JetStream)) {
	tests := make(map[string]func(*testing.T))
	for _, kind := range []string{"bridged", "bridged as a client"} {
		tests[kind] = func(t *testing.T) {
			config := fmt.Sprintf("jetstream { store_dir: %q }\nstreaming { %s }", t.TempDir(), kindsOfChannel[kind])
			s := startDaemon(t, server.Options{Config: config})
			test(t, connect(t, s.URL(""), "me"), jetStream(t, s))
		}
	}
	runVirtual(t, tests)
}

func publishEmpty(t *testing.T, sc stan.Conn, channel string, count int) {
	t.Helper()
	for range count {
		must(t, sc.Publish(channel, nil))
	}
}

func TestAMirrorWithFewerMessagesHidesNoneFromABridgedChannel(t *testing.T) {
	onBridges(t, func(t *testing.T, sc stan.Conn, js jetstream.JetStream) {
		publishEmpty(t, sc, "t.a", 3)
		mirror, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "RECENT", MaxMsgs: 1, Mirror: &jetstream.StreamSource{Name: "A"},
		})
		must(t, err)
		stream, err := js.Stream(t.Context(), "A")
		must(t, err)
		eventually(t, "the mirror answers for its upstream", func() bool {
			m, err := stream.GetMsg(t.Context(), 3)
			return err == nil && m.Header.Get(jetstream.StreamHeader) == mirror.CachedInfo().Config.Name
		})
		for range 20 { // either stream may get a request
			subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable()).expect(1, 2, 3)
		}
	})
}

func TestSubscriptionsGetTheMessagesOfAStreamThatWasCreatedAgain(t *testing.T) {
	onBridges(t, func(t *testing.T, sc stan.Conn, js jetstream.JetStream) {
		live := subscribe(t, sc, "t.a", "", stan.SetManualAckMode())
		publishEmpty(t, sc, "t.a", 5)
		live.expect(1, 2, 3, 4, 5)
		must(t, subscribe(t, sc, "t.a", "", stan.DurableName("offline")).Close())
		time.Sleep(time.Minute) // of virtual time, so that the new messages have later timestamps
		stream, err := js.Stream(t.Context(), "A")
		must(t, err)
		must(t, js.DeleteStream(t.Context(), "A"))
		_, err = js.CreateStream(t.Context(), stream.CachedInfo().Config)
		must(t, err)
		fromNow, fromFirst := subscribe(t, sc, "t.a", ""), subscribe(t, sc, "t.a", "", stan.DeliverAllAvailable())
		publishEmpty(t, sc, "t.a", 6)
		fromNow.expect(1, 2, 3, 4, 5, 6)
		fromFirst.expect(1, 2, 3, 4, 5, 6)
		live.expect(1, 2, 3, 4, 5, 6)
		subscribe(t, sc, "t.a", "", stan.DurableName("offline")).expect(1, 2, 3, 4, 5, 6)
	})
}

func TestADurableGoesBackOnlyIfItsStreamWasReplacedWhileTheServerWasDown(t *testing.T) {
	replacedWith := func(count int) func(*testing.T, jetstream.JetStream) {
		return func(t *testing.T, js jetstream.JetStream) {
			must(t, js.DeleteStream(t.Context(), "orders"))
			_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "orders"})
			must(t, err)
			for range count {
				_, err := js.Publish(t.Context(), "orders", nil)
				must(t, err)
			}
		}
	}
	const bridge = "streaming { store: file, dir: %q, bridge { orders: orders } }"
	tests := make(map[string]func(*testing.T))
	for name, c := range map[string]struct {
		first     string
		meanwhile func(*testing.T, jetstream.JetStream)
		want      []uint64
	}{
		"unchanged":      {bridge, func(*testing.T, jetstream.JetStream) {}, []uint64{3}},
		"moved":          {"streaming { store: file, dir: %q }", func(*testing.T, jetstream.JetStream) {}, []uint64{3}},
		"fewer messages": {bridge, replacedWith(1), []uint64{1, 2}},
		"more messages":  {bridge, replacedWith(3), []uint64{1, 2, 3, 4}},
	} {
		tests[name] = func(t *testing.T) {
			dir := t.TempDir()
			jetStreamConfig := fmt.Sprintf("jetstream { store_dir: %q }\n", dir+"/js")
			s := startDaemon(t, server.Options{Config: jetStreamConfig + fmt.Sprintf(c.first, dir+"/stan")})
			sc := connect(t, s.URL(""), "me")
			publishEmpty(t, sc, "orders", 2)
			must(t, subscribe(t, sc, "orders", "", stan.DurableName("d")).Close())
			must(t, sc.Close())
			s.Stop()

			time.Sleep(time.Minute) // of virtual time
			s = startDaemon(t, server.Options{Config: jetStreamConfig})
			c.meanwhile(t, jetStream(t, s))
			s.Stop()

			s = startDaemon(t, server.Options{Config: jetStreamConfig + fmt.Sprintf(bridge, dir+"/stan")})
			sc = connect(t, s.URL(""), "me")
			publishEmpty(t, sc, "orders", 1)
			subscribe(t, sc, "orders", "", stan.DurableName("d")).expect(c.want...)
		}
	}
	runVirtual(t, tests)
}

func TestAChannelNearItsMaxBytesMovesToItsStreamWhole(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		start := func(bridge string) (*server.Server, stan.Conn) {
			s := startDaemon(t, server.Options{Config: fmt.Sprintf(`jetstream { store_dir: %q }
				streaming { store: file, dir: %q, limits { max_bytes: 250 }, %s }`, dir+"/js", dir+"/stan", bridge)})
			return s, connect(t, s.URL(""), "me")
		}
		s, sc := start("")
		publishEmpty(t, sc, "orders", 4)
		subscribe(t, sc, "orders", "", stan.DeliverAllAvailable()).expect(1, 2, 3, 4)
		must(t, sc.Close())
		s.Stop()
		_, sc = start("bridge { orders: ORDERS }")
		subscribe(t, sc, "orders", "", stan.DeliverAllAvailable()).expect(1, 2, 3, 4)
	})
}

func TestAChannelDoesNotMoveThroughAnIngestTransform(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		s := testcluster.Start(t, testcluster.Options{}).Reserve()
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, obedient{new(atomic.Int64)})
		s.Drivers = &drivers
		dir := t.TempDir()
		start := func(client, except, bridge string) stan.Conn {
			s.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
				transforms: [{name: obedient, driver: obedient, on: ingest, subjects: ">", except: [%q]}]
				jetstream {}
				streaming { store: file, dir: %q, %s }`, except, dir, bridge)}
			s.Start()
			return connect(t, s.URL(), client)
		}
		must(t, start("first", "orders", "").Publish("orders", []byte("one")))
		s.Stop()

		_, err := start("second", "orders", "bridge { orders: ORDERS }").Subscribe("orders", func(*stan.Msg) {})
		wantError(t, err, `stan: stream "ORDERS" of channel "orders" is not available: moving the channel's messages: `+
			`an ingest transform would run on them again; add "_STAN.>" to its option except`)
		s.Stop()

		sc := start("third", "_STAN.>", "bridge { orders: ORDERS }")
		subscribe(t, sc, "orders", "", stan.DeliverAllAvailable()).expectData("1 one")
	})
}

func TestAMessageAboveMaxPayloadStaysPendingAndHoldsUpNoOther(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		start := func(maxPayload int) (*server.Server, stan.Conn) {
			s := startDaemon(t, server.Options{Config: fmt.Sprintf(`max_payload: %d
				jetstream { store_dir: %q }
				streaming { store: file, dir: %q, user: any, bridge { orders: ORDERS } }`,
				maxPayload, dir+"/js", dir+"/stan")})
			return s, connect(t, s.URL(""), "me")
		}
		options := []stan.SubscriptionOption{stan.DurableName("d"), stan.MaxInflight(1), stan.SetManualAckMode()}
		s, sc := start(4096)
		r := subscribe(t, sc, "orders", "", options...)
		_, err := jetStream(t, s).Publish(t.Context(), "orders", make([]byte, 4096))
		must(t, err)
		publishEmpty(t, sc, "orders", 1)
		r.expect(2)
		must(t, sc.Close())
		s.Stop()

		_, sc = start(8192)
		subscribe(t, sc, "orders", "", options...).expect(1, 2)
	})
}

// withoutJetStream returns a server whose channel orders is bridged to a stream that never becomes available.
func withoutJetStream(t *testing.T) *fixture {
	f := newFixture(t, "memory", nil)
	f.options.Bridge = map[string]string{"orders": "ORDERS"}
	return f.start()
}

func TestACloseWaitsOnlyForThePublishesOfItsClient(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		f := withoutJetStream(t)
		stuck, other := f.raw("stuck"), f.raw("other")
		acks := stuck.listen()
		stuck.send(pubPrefix+"orders", acks.Subject, stuck.pubMsg("orders", ""))
		stuck.sync()
		equal(t, "close", other.close(), "")
		stuck.sync()
		equal(t, "answers before the other client has closed", waiting(acks), 0)
		equal(t, "close", stuck.close(), "")
		equal(t, "answers before the publisher has closed", waiting(acks), 1)
	})
}

func TestAStalledBridgeHoldsUpNoOtherChannel(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		r := withoutJetStream(t).raw("me")
		acks := r.listen()
		large := r.pubMsg("orders", strings.Repeat("x", 1_000_000))
		for range 35 { // more than the window
			r.send(pubPrefix+"orders", acks.Subject, large)
			r.sync()
		}
		r.publish("other", 1)
		equal(t, "publishes that have timed out meanwhile", waiting(acks), 0)
	})
}

func TestALeaderWithoutTheBridgeEntryKeepsTheChannelUntilNoNodeHasIt(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		hub := startDaemon(t, server.Options{Config: fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())})
		all := startNodes(t, func(f *fixture) {
			f.options.Network = natsconn.External(hub.URL(""), nats.Timeout(patience), vnet.NATS())
		})
		restart := func(bridging, others nodes) {
			for _, f := range all {
				f.stop()
				f.options.Bridge = nil
			}
			for _, f := range bridging {
				f.options.Bridge = map[string]string{"orders": "ORDERS"}
			}
			running := slices.Concat(bridging, others)
			for _, f := range running {
				f.start()
			}
			running.leader()
		}
		p := newPublisher(t, hub.URL(""))
		p.publish("orders", "1")
		must(t, subscribe(t, p, "orders", "", stan.DurableName("d")).Close())
		restart(all, nil)
		p.publish("orders", "2")

		restart(nil, all[1:])
		p.publish("other", "1")
		time.Sleep(10 * time.Second) // of virtual time
		all[0].options.Bridge = map[string]string{"orders": "ORDERS"}
		all[0].start()
		time.Sleep(10 * time.Second)
		wantError(t, p.Publish("orders", nil),
			`stan: channel "orders" is bridged to stream "ORDERS", but the leader has no bridge entry for it`)

		restart(all, nil)
		p.publish("orders", "3")
		durable := subscribe(t, p, "orders", "", stan.DurableName("d"))
		durable.expectData("2 2", "3 3")
		must(t, durable.Close())

		restart(nil, all)
		p.publish("orders", "anew")
		subscribe(t, p, "orders", "", stan.DurableName("d"), stan.DeliverAllAvailable()).expectData("1 anew")
	})
}
