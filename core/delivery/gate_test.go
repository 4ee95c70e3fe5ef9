package delivery_test

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/core/delivery/pause"
)

// assignStream records on each server that a stream of the account A captures "a", and that one server may lead it.
func (n *network) assignStream(at *server, maxQueued int64) {
	for _, s := range n.servers {
		s.Streams().SetServerLocations(map[string]leaderqueue.Location{at.name: {Cluster: at.ClusterName()}})
		s.Streams().Set(leaderqueue.Stream{
			ID: "1", Account: "A", Name: "S", Subjects: []string{"a"}, Servers: []string{at.name},
			MaxQueued: maxQueued, HasLeader: func() bool { return true }, AwaitStored: func() {},
		})
	}
}

func (s *server) applyHold(release bool) {
	r := hold.Request{ID: "1", Account: "A", Subjects: []string{"a"}, Release: release}
	expectEqual(s.t, "error", s.Holds().Apply(r), nil)
}

func TestStreamGetsWhatItMissedWithoutALeaderAndSubscribersGetItOnce(t *testing.T) {
	inEachCase(t, without("leaf"), func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		n.assignStream(to, 1<<20)
		publisher, subscriber, member := from.connect("A"), to.connect("A").subscribe("a 1"), to.connect("A")
		member.subscribe("a q 1")
		n.settle()
		expectEqual(t, "wait", timeOf(func() { publisher.send("a 1", "a 2") }), 0)
		n.settle()
		subscriber.expect("1 a 1", "1 a 2")
		stream := to.addStream("A", "a")
		n.settle()
		publisher.send("a 3")
		elapse(time.Second)
		n.settle()
		stream.expect("stored a 1", "stored a 2", "stored a 3")
		subscriber.expect("1 a 3")
		member.expect("1 a 1", "1 a 2", "1 a 3")
		expectEqual(t, "dropped", from.Drops().Total(drops.NoLeader)+to.Drops().Total(drops.NoLeader), 0)
	})
}

func TestClientWaitsOnceForALeaderWhenTheQueueIsFull(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		n.assignStream(s, 300)
		publisher := s.connect("A")
		publisher.send("a queued", "a reply request")
		publisher.expectOutcomes("no responders reply")
		waited := timeOf(func() { publisher.send("a lost", "a lost") })
		expectEqual(t, "wait", waited.Round(time.Second), 5*time.Second)
		s.addService("A").send("a lost")
		expectEqual(t, "dropped", s.Drops().Total(drops.NoLeader), 3)
		stream := s.addStream("A", "a")
		publisher.send("a reply last")
		stream.expect("stored a queued", "stored a reply last")
	})
}

func TestHoldKeepsMessagesForTheNewLeaderInOrder(t *testing.T) {
	cases := map[string]time.Duration{"short": 100 * time.Millisecond, "long": time.Second}
	inEachCase(t, cases, func(t *testing.T, n *network, length time.Duration) {
		s := n.server("s")
		n.assignStream(s, 1<<20)
		old, client, requester, service := s.addStream("A", "a"), s.connect("A"), s.connect("A"), s.addService("A")
		s.applyHold(false)
		service.send("a service1", "a service2")
		published := start(func() { client.send("a client1", "a client2") })
		requested := start(func() { requester.send("a reply request") })
		elapse(length)
		expectEqual(t, "the client goes on", published(), length > 250*time.Millisecond)
		expectEqual(t, "the requester goes on", requested(), false)
		old.expect()
		old.close()
		next := s.addStream("A", "a")
		s.applyHold(true)
		elapse(time.Second)
		var bodies []string
		for _, m := range next.received() {
			if m.reply == "" {
				bodies = append(bodies, m.body)
			}
		}
		expectList(t, "stored", bodies, "service1", "service2", "client1", "client2")
		expectEqual(t, "both go on", published() && requested(), true)
	})
}

func TestHubHoldsItsPublishersForALeafClusterForALimitedTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		hub := n.cluster("hub", 1)
		spoke := n.leafCluster(hub, 1)[0]
		spoke.mapOld(always("a"))
		r := hold.Request{ID: "1", Account: "A", Subjects: []string{"a"}}
		expectEqual(t, "error", spoke.Holds().HoldAtHubs(t.Context(), r), nil)
		spoke.applyHold(true)
		elapse(time.Second)
		expectList(t, "requests", spoke.linkTo(hub[0]).requests.take(), "hold 1 [a old]", "release 1")

		connection, publisher := hub[0].linkTo(spoke).peer.Leaf, hub[0].connect("A")
		ended, err := hub[0].Holds().HoldForLeaf(connection, "1", []string{"*"}, []string{"secret"})
		expectEqual(t, "error", err, nil)
		expectEqual(t, "wait for an exception", timeOf(func() { publisher.send("secret x") }), 0)
		published := start(func() { publisher.send("a x") })
		expectEqual(t, "held", published() || isClosed(ended), false)
		hub[0].Holds().ReleaseForLeaf(connection, "1")
		expectEqual(t, "released", published() && isClosed(ended), true)
		_, _ = hub[0].Holds().HoldForLeaf(connection, "2", []string{"a"}, nil)
		expectEqual(t, "wait", timeOf(func() { publisher.send("a x") }).Round(time.Second), 5*time.Second)
	})
}

func TestPauseStopsOnlyThePublishersOfItsSubject(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		spoke := n.server("spoke")
		connection := leafNode(spoke, from, nil)
		to.connect("A").subscribe("* 1")
		n.settle()
		publisher := from.connect("A")
		from.Pauses().Apply(pause.Request{Account: "A", Subject: "a"})
		expectEqual(t, "wait on another subject", timeOf(func() { publisher.send("b x") }), 0)
		published := start(func() { publisher.send("a x") })
		spoke.connect("A").send("a x")
		n.settle()
		elapse(500 * time.Millisecond)
		expectEqual(t, "paused", published(), false)
		from.Pauses().Apply(pause.Request{Account: "A", Subject: "a", Resume: true})
		elapse(400 * time.Millisecond)
		expectEqual(t, "resumed", published(), true)
		expectList(t, "requests to the leaf node", connection.requests.take(), "pause a true", "pause a false")
	})
}

func TestFullInboxStopsAClientButRefusesAService(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		stream, publisher := s.addStream("A", "a"), s.connect("A")
		flood := repeated(100, "a %d"+strings.Repeat("x", 60_000))
		unblock := stream.block()
		defer unblock()
		published := start(func() { publisher.send(flood...) })
		elapse(time.Second)
		expectEqual(t, "the client goes on", published(), false)
		expectEqual(t, "it counts as held", publisher.source().HeldUntil() > time.Now().UnixNano(), true)
		s.addService("A").send(flood...)
		refused := len(parseMessages(string(stream.refused.takeBytes())))
		unblock()
		elapse(10 * time.Second)
		expectEqual(t, "messages", len(stream.received())+refused, 200)
		expectEqual(t, "the client goes on", published() && refused > 0 && s.Stalls() > 0, true)
	})
}

func TestWithoutStallsASlowSubscriberMissesMessagesButItsGroupDoesNot(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.SetLimits(delivery.Limits{MaxPayload: maxPayload, NoStall: true})
		slow, quick := s.connect("A").subscribe("a 1").subscribe("b q 2"), s.connect("A").subscribe("b q 1")
		defer slow.block()()
		publisher := s.connect("A")
		flood := repeated(150, "a %d"+strings.Repeat("x", 60_000))
		expectEqual(t, "wait", timeOf(func() { publisher.send(flood...) }), 0)
		publisher.send(repeated(20, "b %d")...)
		expectEqual(t, "messages of the group", len(quick.received()), 20)
		expectEqual(t, "drops are counted", s.Drops().Total(drops.NoStall) > 0, true)
		expectList(t, "faults", slow.faults.take())
	})
}

func TestEverySourceThatWaitsOutlastsAnOutageOfItsStream(t *testing.T) {
	sources := map[string]func(*server) *client{
		"client": func(s *server) *client { return s.connect("A") },
		"service": func(s *server) *client {
			return s.addService("A", (*delivery.Target).WaitLikeClient)
		},
	}
	inEachCase(t, sources, func(t *testing.T, n *network, add func(*server) *client) {
		s := n.server("s")
		n.assignStream(s, 600)
		publisher := add(s)
		publisher.send("a 1")
		stream := s.addStream("A", "a")
		publisher.send("a 2") // before the leader is confirmed
		elapse(time.Second)
		stream.expect("stored a 1", "stored a 2")

		stream.close()
		waited := timeOf(func() { publisher.send("a 3", "a 4", "a lost") })
		expectEqual(t, "wait for a full queue", waited.Round(time.Second), 5*time.Second)
		expectEqual(t, "dropped", s.Drops().Total(drops.NoLeader), 1)
		stream = s.addStream("A", "a")
		elapse(time.Second)
		stream.expect("stored a 3", "stored a 4")
	})
}
