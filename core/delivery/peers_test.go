package delivery_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/transform"
)

func repeated(n int, format string) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprintf(format, i))
	}
	return texts
}

func TestServerGetsOneFrameThatNamesItsQueueGroups(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		servers := n.cluster("east", 3)
		servers[1].connect("A").subscribe("a 1").subscribe("* 2").subscribe("a q 3")
		n.settle()
		servers[0].connect("A").send("a x", "b y", "unwanted.subject z")
		n.settle()
		expectList(t, "frames", servers[1].linkTo(servers[0]).takeFrames(), "RMSG A a | q 1", "RMSG A b 1")
		expectList(t, "frames for a server without interest", servers[2].linkTo(servers[0]).takeFrames())
	})
}

func TestQueueGroupIsServedEvenlyInItsClusterAndElseByTheNearest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		near, far, own := n.cluster("near", 1), n.cluster("far", 1), n.cluster("own", 2)
		gateways(near, far, own)
		spoke := n.server("spoke")
		leafNode(spoke, own[1], nil)
		local := own[0].connect("A").subscribe("a q 1")
		routed := own[1].connect("A").subscribe("a q 1").subscribe("a q 2").subscribe("a q 3")
		others := []*client{spoke.connect("A"), near[0].connect("A"), far[0].connect("A")}
		for _, c := range others {
			c.subscribe("a q 1")
		}
		publisher := own[0].connect("A")
		n.settle()
		publisher.send(repeated(2000, "a %d")...)
		n.settle()
		here, there := len(local.received()), len(routed.received())
		if here < 350 || here > 650 || here+there != 2000 {
			t.Fatalf("one member got %d of 2000 messages, and three on another server %d", here, there)
		}
		local.close()
		routed.close()
		for _, next := range others {
			n.settle()
			publisher.send(repeated(20, "a %d")...)
			n.settle()
			expectEqual(t, "messages for "+next.name, len(next.received()), 20)
			next.close()
		}
	})
}

func TestMessageForAMemberThatHasLeftGoesToAnotherServerOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		servers := n.cluster("east", 3)
		leaving := servers[1].connect("A").subscribe("a q 1")
		n.settle()
		servers[0].connect("A").send("a x")
		leaving.close()
		staying := servers[2].connect("A").subscribe("a q 1")
		n.settle()
		staying.expect("1 a x")
	})
}

func TestPermissionsOfARouteLimitBothDirections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		from.linkTo(to).peer.Permissions.Store(must(account.Compile(new(denying("unsent")))))
		from.linkTo(to).peer.Imports.Store(must(account.Compile(new(denying("unwanted")))))
		to.linkTo(from).peer.Permissions.Store(must(account.Compile(new(denying("refused")))))
		subscriber := to.connect("A").subscribe("* 1")
		n.settle()
		from.connect("A").send("unsent x", "unwanted x", "refused x", "fine x")
		n.settle()
		expectList(t, "frames", to.linkTo(from).takeFrames(), "RMSG A refused 1", "RMSG A fine 1")
		subscriber.expect("1 fine x")
	})
}

func TestPermissionsOfALeafNodeLimitBothDirections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		hub, spoke := n.server("hub"), n.server("spoke")
		connection := leafNode(spoke, hub, new(denying("secret", "$JS.API.>")))
		above, below := hub.connect("A").subscribe("* 1"), spoke.connect("A").subscribe("* 1")
		n.settle()
		hub.addService("A").send("secret down", "open down")
		spoke.addService("A").send("secret up", "open up", "$JS.EVENT.x $JS.API.STREAM.DELETE.S up")
		n.settle()
		above.expect("1 secret down", "1 open down", "1 open up")
		below.expect("1 secret up", "1 open up", "1 open down")
		connection.expectOutcomes("denied secret")
	})
}

func TestServerWithoutHeadersGetsOnlyBodies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		from.linkTo(to).target.SetHeaders(false)
		subscriber := to.connect("A").subscribe("a 1")
		n.settle()
		from.connect("A").publish(message{subject: "a", header: headerBlock("K: v"), body: "x"})
		n.settle()
		expectEqual(t, "message", subscriber.only(), message{sid: "1", subject: "a", body: "x"})
	})
}

// deliverFrames carries frames, but no interest.
func (n *network) deliverFrames() {
	for n.step((*link).readFrames) {
	}
}

func TestResponseFindsARequesterWhoseInterestHasNotCrossedTheGatewayYet(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		east, west := n.cluster("east", 2), n.cluster("west", 2)
		gateways(east, west)
		behindLeaf := n.server("spoke")
		leafNode(behindLeaf, west[1], nil)
		for i, at := range []*server{west[0], west[1], behindLeaf} {
			responder := at.connect("A").subscribe("help 1")
			n.settle()
			for _, from := range east {
				inbox := fmt.Sprint("inbox.", from.name, i)
				requester := from.connect("A").subscribe(inbox + " 1")
				requester.send("help " + inbox + " x")
				n.deliverFrames()
				responder.expect("1 help " + inbox + " x")
				responder.send(inbox + " y")
				n.deliverFrames()
				requester.expect("1 " + inbox + " y")
			}
			responder.close()
		}
	})
}

func TestReplyPrefixIsUsedAndKeptOnlyWhileInterestIsNew(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		east, west := n.cluster("east", 1), n.cluster("west", 1)
		gateways(east, west)
		responder := west[0].connect("A").subscribe("help 1")
		n.settle()
		requester := east[0].connect("A").subscribe("inbox 1")
		prefixed := "RMSG A help " + string(replypath.Prefix("east", "east1")) + "inbox 1"
		for _, want := range []string{prefixed, prefixed, "RMSG A help inbox 1"} {
			requester.send("help inbox x")
			n.deliverFrames()
			expectList(t, "frames", west[0].links[0].takeFrames(), want)
			expectEqual(t, "the requester can be reached", west[0].account("A").HasReceiver("inbox"), true)
			elapse(1100 * time.Millisecond)
		}
		elapse(time.Second)
		expectEqual(t, "the requester can be reached", west[0].account("A").HasReceiver("inbox"), false)
		responder.send("inbox y")
		n.deliverFrames()
		requester.expect()
	})
}

func TestMessageBeyondTheLimitsOfAServerFailsAloneAndSaysWhy(t *testing.T) {
	inEachCase(t, without("one server"), func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		for _, l := range from.links {
			l.peer.SetLimits(peerproto.Limits{Payload: 1000, Message: 1100, Line: 400})
		}
		subscriber := to.connect("A").subscribe("a.> 1")
		publisher := from.connect("A").subscribe("reply 1")
		n.settle()
		fits, large := strings.Repeat("x", 1000), strings.Repeat("x", 1001)
		publisher.send("a.large "+large, "a.fits "+fits, "a."+strings.Repeat("s", 400)+" x", "a.request reply "+large)
		from.addService("A").send("a.added "+large, "a.huge "+fits+fits)
		n.settle()
		expectEqual(t, "messages", len(subscriber.expect("1 a.fits "+fits[:200], "1 a.added "+fits[:200])), 2)
		outcomes := publisher.outcomes.take()
		expectEqual(t, "outcomes", len(outcomes), 2)
		expectText(t, outcomes[0], "rejected a.large: message of 1001 bytes exceeds the maximum payload", "1000 bytes")
		expectText(t, outcomes[1], "exceed the maximum control line")
		expectText(t, publisher.only().header, "NATS/1.0 413 message of 1001 bytes")
		expectEqual(t, "dropped", from.Drops().Total(drops.TooLarge), 4)
		expectEqual(t, "log lines", len(from.log.take()), 1)
	})
}

func TestRequesterLearnsThatItsResponseIsTooLargeForAServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		from.linkTo(to).peer.SetLimits(peerproto.Limits{Payload: 400, Message: 400, Line: 400})
		requester := to.connect("A").subscribe("_INBOX.x 1").subscribe("own 2")
		responder := from.addService("A")
		n.settle()
		large := strings.Repeat("x", 401)
		directGet := headerBlock("Nats-Time-Stamp: 1")
		responder.publish(
			message{subject: "_INBOX.x", body: large},
			message{subject: "own", header: directGet, body: large},
			message{subject: "own", body: `{"type":"io.nats.jetstream.api.v1.stream_info_response","x":"` + large},
			message{subject: "own", header: headerBlock("Nats-Time-Stamp: 1", "Nats-Last-Sequence: 1"), body: large},
			message{subject: "own", body: large},
			message{subject: "_INBOX.x", reply: "a.request", body: large},
		)
		n.settle()
		got := requester.received()
		expectEqual(t, "responses", len(got), 3)
		expectText(t, got[0].header, "413 message of 401 bytes")
		expectText(t, got[1].header, "413")
		expectText(t, got[2].body, `v1.stream_info_response","error":{"code":400,"err_code":10054`)
	})
}

func TestQueueGroupsBeyondOneControlLineEachGetOneMessage(t *testing.T) {
	inEachCase(t, map[string]int{"with a plain subscriber": 1, "without": 0},
		func(t *testing.T, n *network, plain int) {
			from, to := topologies["route"](n)
			from.linkTo(to).peer.SetLimits(peerproto.Limits{Payload: 400, Message: 400, Line: 400})
			subscriber := to.connect("A")
			for _, arguments := range append(repeated(40, "a a-queue-group-with-a-long-name-%d %[1]d"),
				"a plain")[:40+plain] {
				subscriber.subscribe(arguments)
			}
			n.settle()
			from.connect("A").send("a x")
			n.settle()
			counts := make(map[string]int)
			for _, m := range subscriber.received() {
				counts[m.sid]++
			}
			for sid := range subscriber.subs {
				expectEqual(t, "messages for "+sid, counts[sid], 1)
			}
		})
}

// renaming is a transformer that says which subjects it may change.
type renaming struct {
	transform.Transformer
	random bool
}

func (r renaming) Renames(string) pipeline.Renames {
	return pipeline.Renames{Sources: []string{"old"}, Random: r.random}
}

func renamingStage(dependence transform.Dependence, random bool, answer func(*transform.Answer)) pipeline.Stage {
	code := eachMessage(func(_ *transform.Batch, _ *transform.Message, a *transform.Answer) { answer(a) })
	stage := stageOn(transform.OnPublish, "A", "old", renaming{code, random})
	stage.Dependence = dependence
	return stage
}

// renamings each make a server rename "old" to "new", or to either of "new" and "other".
var renamings = map[string]func(*server){
	"mapping": func(s *server) { s.mapOld(always("new")) },
	"weighted mapping": func(s *server) {
		s.mapOld(mapping.Destination{Subject: "new", Weight: 50}, mapping.Destination{Subject: "other", Weight: 50})
	},
	"transform": func(s *server) {
		s.setStages(renamingStage(transform.OnMessage, false,
			func(a *transform.Answer) { a.Replace(withSubject("new")) }))
	},
	"cached transform": func(s *server) {
		s.setStages(renamingStage(transform.OnSubject, false,
			func(a *transform.Answer) { a.Replace(withSubject("new")) }))
	},
	"weighted transform": func(s *server) {
		s.setStages(renamingStage(transform.OnSubjectAndRandom, false, func(a *transform.Answer) {
			a.Share(transform.Whole / 2)
			a.Replace(withSubject("new"))
			a.Replace(withSubject("other"))
		}))
	},
	"transform that draws": func(s *server) {
		calls := int(s.name[len(s.name)-1]) // so that the servers disagree
		s.setStages(renamingStage(transform.OnMessage, true, func(a *transform.Answer) {
			calls++
			a.Replace(withSubject([]string{"new", "other"}[calls%2]))
		}))
	},
}

func (s *server) mapOld(destinations ...mapping.Destination) {
	a := accountNamed("A")
	a.Mappings = append(a.Mappings, mapped("old", destinations...))
	s.define(a)
	s.RefreshAccounts()
}

// subjectsByBody returns the subject of each message that some clients have received, and fails on a duplicate.
func subjectsByBody(t *testing.T, clients ...*client) map[string]string {
	t.Helper()
	subjects := make(map[string]string)
	for _, c := range clients {
		for _, m := range c.received() {
			if subjects[m.body] != "" {
				t.Fatalf("%s received the duplicate %q", c.name, m)
			}
			subjects[m.body] = m.subject
		}
	}
	return subjects
}

func (n *network) leafCluster(hub []*server, size int, accounts ...account.Definition) []*server {
	spokes := n.cluster("shop", size, accounts...)
	for i, spoke := range spokes {
		leafNode(spoke, hub[i%len(hub)], nil)
	}
	return spokes
}

func TestLeafClusterDeliversARenamedMessageOnceUnderOneSubject(t *testing.T) {
	inEachCase(t, renamings, func(t *testing.T, _ *network, rename func(*server)) {
		for size := range 3 {
			n := &network{t: t}
			hub := n.cluster("hub", 2)
			var plain, members []*client
			for _, spoke := range n.leafCluster(hub, size+1) {
				rename(spoke)
				plain = append(plain, spoke.connect("A").subscribe("new 1").subscribe("other 2"))
				members = append(members, spoke.connect("A").subscribe("new q 1").subscribe("other q 2"))
			}
			lone := members[size].server.connect("A").subscribe("new r 1").subscribe("other r 2")
			for _, from := range hub {
				n.settle()
				from.connect("A").send(repeated(40, "old %d")...)
				n.settle()
				want := subjectsByBody(t, lone)
				expectEqual(t, "messages for a lone member", len(want), 40)
				expectEqual(t, "messages for a group", subjectsByBody(t, members...), want)
				for _, c := range plain {
					expectEqual(t, "messages for "+c.name, subjectsByBody(t, c), want)
				}
			}
		}
	})
}

func TestHubDeliversTheRenamedMessageOfALeafNodeOnce(t *testing.T) {
	inEachCase(t, renamings, func(t *testing.T, n *network, rename func(*server)) {
		hub, west := n.cluster("hub", 2), n.cluster("west", 1)
		gateways(hub, west)
		spoke := n.leafCluster(hub, 2)[0]
		var plain, members []*client
		for _, s := range append(hub, west...) {
			rename(s)
			plain = append(plain, s.connect("A").subscribe("new 1").subscribe("other 2"))
			members = append(members, s.connect("A").subscribe("new q 1").subscribe("other q 2"))
		}
		n.settle()
		spoke.connect("A").send(repeated(40, "old %d")...)
		n.settle()
		want := subjectsByBody(t, members...)
		expectEqual(t, "messages for a group", len(want), 40)
		for _, c := range plain {
			expectEqual(t, "messages for "+c.name, subjectsByBody(t, c), want)
		}
	})
}

func TestSamplingInALeafClusterKeepsEachOriginalOnce(t *testing.T) {
	inEachCase(t, map[string]int{"one server": 1, "three": 3}, func(t *testing.T, n *network, size int) {
		hub := n.cluster("hub", 1)
		var plain, local, samples []*client
		shared := []*client{hub[0].connect("A").subscribe("old shared 1")}
		for _, spoke := range n.leafCluster(hub, size) {
			spoke.setStages(renamingStage(transform.OnSubjectAndRandom, false, func(a *transform.Answer) {
				a.Share(transform.Whole / 2)
				a.Keep()
				a.Replace(withSubject("old"), withSubject("sample"))
			}))
			plain = append(plain, spoke.connect("A").subscribe("old 1"))
			local = append(local, spoke.connect("A").subscribe("old local 1"))
			shared = append(shared, spoke.connect("A").subscribe("old shared 1"))
			samples = append(samples, spoke.connect("A").subscribe("sample 1"))
		}
		n.settle()
		hub[0].connect("A").send(repeated(100, "old %d")...)
		n.settle()
		for _, group := range [][]*client{local, shared, plain[:1], plain[size-1:]}[:min(2+size, 4)] {
			expectEqual(t, "messages for "+group[0].name, len(subjectsByBody(t, group...)), 100)
		}
		sampled := subjectsByBody(t, samples[0])
		if len(sampled) < 15 || len(sampled) > 85 {
			t.Errorf("%d of 100 messages were sampled", len(sampled))
		}
		for _, c := range samples[1:] {
			expectEqual(t, "samples", subjectsByBody(t, c), sampled)
		}
	})
}

func TestLeafClusterRunsAServiceImportOnceAndReturnsTheResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		hub := n.cluster("hub", 2)
		spokes := n.leafCluster(hub, 3, sharing(serviceImport("B", "work", "help"))...)
		requester := hub[0].connect("A").subscribe("inbox 1")
		for _, spoke := range spokes {
			watcher, responder := spoke.connect("A").subscribe("help 1"), spoke.connect("B").subscribe("work 1")
			n.settle()
			requester.send("help inbox x")
			n.settle()
			watcher.expect("1 help inbox x")
			responder.send(responder.only().reply + " y")
			n.settle()
			requester.expect("1 inbox y")
			responder.close()
		}
	})
}

func TestResponseFromALeafClusterReturnsThroughTheEntryServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		hub := n.cluster("hub", 1)
		spokes := n.leafCluster(hub, 2)
		for _, spoke := range spokes {
			spoke.mapOld(always("new"))
		}
		for i, spoke := range spokes {
			responder := spoke.connect("A").subscribe("new q 1")
			n.settle()
			for j := range 10 { // so that each server is the entry server for some requester
				inbox := fmt.Sprint("inbox.", i, ".", j)
				requester := hub[0].connect("A").subscribe(inbox + " 1")
				spoke.linkTo(spokes[1-i]).takeFrames()
				requester.send("old " + inbox + " x")
				n.deliverFrames()
				responder.expect("1 new " + inbox + " x")
				for _, s := range spokes { // the interest has reached only the other server
					if s != spoke {
						s.linkTo(hub[0]).applyInterest()
					}
				}
				if len(spoke.linkTo(spokes[1-i]).takeFrames()) > 0 {
					responder.send(inbox + " y")
					n.deliverFrames()
					requester.expect("1 " + inbox + " y")
				}
			}
			responder.close()
		}
	})
}

func TestWithdrawnInterestStopsNewMessagesButNotThoseOnTheirWay(t *testing.T) {
	inEachCase(t, map[string]topology{"route": topologies["route"], "gateway": topologies["gateway and route"]},
		func(t *testing.T, n *network, join topology) {
			from, to := join(n, sharing(streamImport("B", "b", "imported"))...)
			service := to.addService("A").subscribe("a 1").subscribe("imported 2").subscribe("kept 3")
			own, exporter := from.connect("A"), from.connect("B")
			n.settle()
			restore := to.account("A").Withdraw(&service.target, []string{"a", "imported"})
			to.connect("A").send("a local")
			n.settle()
			own.send("a lost", "kept x")
			exporter.send("b lost")
			n.settle()
			service.expect("1 a local", "3 kept x")
			service.unsubscribe("1")
			restore()
			n.settle()
			own.send("a reply x")
			exporter.send("b y")
			n.settle()
			own.expectOutcomes("no responders reply")
			service.expect("2 imported y")
		})
}

func TestAccountCountsItsTrafficByKindOfConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		east, west := n.cluster("east", 2), n.cluster("west", 1)
		gateways(east, west)
		spoke := n.server("spoke")
		leafNode(spoke, east[0], nil)
		others := map[delivery.Kind]*server{
			delivery.KindRouter: east[1], delivery.KindGateway: west[0], delivery.KindLeaf: spoke,
		}
		for _, s := range others {
			s.connect("A").subscribe("a 1")
		}
		n.settle()
		east[0].connect("A").send("a 123", "a 45")
		n.settle()
		for kind, s := range others {
			sent, _ := east[0].account("A").PeerTraffic(kind)
			_, received := s.account("A").PeerTraffic(kind)
			expectEqual(t, "traffic to "+s.name, fmt.Sprint(sent, received), "{2 5} {2 5}")
		}
	})
}

func TestShutdownLearnsWhichKindsOfMessageHaveCrossedAConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		to.connect("A").subscribe("> 1")
		to.connect(account.System).subscribe("> 1")
		n.settle()
		from.connect(account.System).send("a x")
		for text, want := range map[string]delivery.MessageKinds{
			"a x": delivery.PlainPublishes, "a reply x": delivery.Requests, "_INBOX.a x": 0,
		} {
			from.connect("A").send(text)
			expectEqual(t, text, from.linkTo(to).peer.TakeNoted(), want)
		}
	})
}

// roundTrip is a connection whose round trips take some time.
type roundTrip time.Duration

func (r roundTrip) Drain(bool) (await func(context.Context)) { return r.Flush() }

func (r roundTrip) Flush() (await func(context.Context)) {
	end := time.Now().Add(time.Duration(r))
	return func(ctx context.Context) {
		select {
		case <-time.After(time.Until(end)):
		case <-ctx.Done():
		}
	}
}

func TestFlushGivesUpOnASilentServerButDrainWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		trips := []roundTrip{roundTrip(time.Minute), roundTrip(2 * time.Second), roundTrip(time.Second)}
		for _, r := range trips {
			s.Peers().Add(r, "peer", true)
		}
		for _, r := range trips {
			expectEqual(t, "flush", timeOf(func() { s.FlushPeers(t.Context()) }), min(time.Duration(r), 3*time.Second))
			expectEqual(t, "drain", timeOf(func() { s.Peers().Drain(t.Context(), true) }), time.Duration(r))
			s.Peers().Remove(r)
		}
	})
}
