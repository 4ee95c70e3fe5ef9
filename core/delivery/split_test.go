package delivery_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/sdk/transform"
)

// splitter turns a body such as "a=1,b=2" into one message for each subject and body.
func splitter(hook transform.Hooks, accountName string) pipeline.Stage {
	return stageOn(hook, accountName, "in",
		eachMessage(func(_ *transform.Batch, m *transform.Message, a *transform.Answer) {
			var parts []transform.Change
			for part := range strings.SplitSeq(string(m.Payload), ",") {
				subject, body, _ := strings.Cut(part, "=")
				parts = append(parts, withBody(body).WithSubject([]byte(subject)))
			}
			a.Replace(parts...)
		}))
}

// splitting returns a client that gets responses on "reply", and whose messages on "in" are split.
func (s *server) splitting(later ...pipeline.Stage) *client {
	s.setStages(append([]pipeline.Stage{splitter(transform.OnPublish, "A")}, later...)...)
	return s.connect("A").subscribe("reply 1")
}

func TestStreamGetsThePartsOfAMessageTogetherAndSubscribersSingly(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		publisher, stream, subscriber := from.splitting(), to.addStream("A", "a"), to.connect("A").subscribe("a 1")
		n.settle()
		publisher.send("a before", "in reply a=1,a=2", "a after")
		n.settle()
		stream.expect("stored a before", "bundle a reply a=1+a=2", "stored a after")
		subscriber.expect("1 a before", "1 a reply 1", "1 a reply 2", "1 a after")
	})
}

func TestPublisherGetsOneAcknowledgementFromSeveralStreams(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		publisher, near, far := from.splitting(), from.addStream("A", "near"), to.addStream("A", "far")
		n.settle()
		for second, want := range map[string]string{"second": "first", `{"error":1}`: `{"error":1}`} {
			publisher.send("in reply near=1,far=2,near=3")
			n.settle()
			here, there := near.only(), far.only()
			expectEqual(t, "bundles", here.body+" "+there.body, "near=1+near=3 far=2")
			near.send(here.reply + " first")
			n.settle()
			publisher.expect()
			far.send(there.reply + " " + second)
			n.settle()
			publisher.expect("1 reply " + want)
		}
	})
}

func TestNoStreamGetsAnyPartIfOneIsRejected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		publisher, stream := s.splitting(stageOn(transform.OnPublish, "A", "a", byBody)), s.addStream("A", "a")
		publisher.send("in a=keep,a=reject", "in a=keep,a=drop,a=split")
		publisher.expectOutcomes("rejected in: no")
		stream.expect("bundle a a=keep+a=first+a=second")
	})
}

func TestImportingStreamGetsNoPartIfTheExportRejectsOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(streamImport("B", "a", "imported"))...)
		s.setStages(splitter(transform.OnPublish, "B"), stageOn(transform.OnExport, "B", "a", byBody))
		own, importing := s.addStream("B", "a"), s.addStream("A", "imported")
		s.connect("B").send("in a=keep,a=reject", "in a=keep,a=secret", "a split")
		own.expect("bundle a a=keep+a=reject", "bundle a a=keep+a=secret", "bundle a a=split")
		importing.expect("bundle a imported=keep+imported=masked", "bundle a imported=first+imported=second")
	})
}

func TestNoStreamGetsAnyPartIfOneCannotReachItsServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		from.linkTo(to).peer.SetLimits(peerproto.Limits{Payload: 300, Message: 300, Line: 400})
		publisher, stream := from.splitting(), to.addStream("A", "a")
		n.settle()
		publisher.send("in a=1,a=" + strings.Repeat("x", 301))
		n.settle()
		stream.expect()
		expectEqual(t, "dropped", to.Drops().Total(drops.SplitFailed), 1)
	})
}

func TestAtomicBatchIsNotSplitAmongStreams(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		from, to := join(n)
		publisher, near, far := from.splitting(), from.addStream("A", "near"), to.addStream("A", "far")
		n.settle()
		publisher.publish(message{subject: "in", reply: "reply", header: headerBlock("Nats-Batch-Id: 1"),
			body: "near=1,far=2"})
		n.settle()
		near.expect()
		far.expect()
		expectText(t, publisher.only().body, `"err_code":10077`, "an atomic batch cannot be split")
	})
}

func TestPartsAreNotDeliveredWhileOneOfTheirStreamsIsMissing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		from.Streams().SetDirectory(func(_ string, subject []byte) string { return strings.ToUpper(string(subject)) })
		publisher, stream := from.splitting(), from.addStream("A", "a")
		publisher.send("in reply a=1,b=2")
		publisher.expectOutcomes("no responders reply")
		stream.expect()

		to.connect("A").subscribe("b 1") // which might be the stream, for all that this server knows
		n.settle()
		publisher.send("in reply a=1,b=2")
		stream.send(stream.only().reply + " stored")
		n.settle()
		expectText(t, publisher.only().body, "the stream for one of its parts is not available")
	})
}

func TestOlderServerGetsPartsOnlyIfItCannotAcknowledgeOneAlone(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		older := from.linkTo(to).peer
		older.Splits = false
		publisher, subscriber := from.splitting(), to.connect("A").subscribe("a 1")
		n.settle()
		publisher.send("in reply a=1,a=2")
		older.JetStream = true
		publisher.send("in a=3,a=4", "in reply a=5,a=6")
		publisher.publish(message{subject: "in", header: headerBlock("Nats-Msg-Id: 1"), body: "a=7,a=8"})
		n.settle()
		subscriber.expect("1 a reply 1", "1 a reply 2", "1 a 3", "1 a 4")
		const refusal = "rejected in: the parts would reach a server that cannot store them together; upgrade it"
		publisher.expectOutcomes(refusal, refusal)
	})
}

func TestIncompleteMessageEndsWithItsConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n)
		publisher, stream := from.splitting(), to.addStream("A", "a")
		n.settle()
		publisher.send("in a=1,a=2")
		sent := from.linkTo(to)
		sent.bytes = sent.bytes[:strings.Index(string(sent.bytes), "RMSG A _ ")]
		n.settle()
		to.linkTo(from).sourceFor("A").Close()
		stream.expect()
		expectEqual(t, "dropped", to.Drops().Total(drops.SplitFailed), 1)
	})
}

// sparingMarkers is a transformer that lets the markers of protocols pass.
type sparingMarkers struct{ transform.Transformer }

func (sparingMarkers) ForMarkers() transform.Transformer {
	return eachMessage(func(_ *transform.Batch, _ *transform.Message, a *transform.Answer) { a.Keep() })
}

func TestEndOfABatchPassesATransformButReachesOnlyStreams(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		s.setStages(stageOn(transform.OnPublish, "A", "a", sparingMarkers{byBody}))
		stream, subscriber := s.addStream("A", "a"), s.connect("A").subscribe("a 1")
		end := headerBlock("Nats-Batch-Id: 1", "Nats-Batch-Sequence: 2", "Nats-Batch-Commit: eob")
		s.connect("A").publish(message{subject: "a", header: end})
		stream.expect("bundle a a=")
		subscriber.expect()
	})
}

func TestQueueGroupGetsEachPartOnceDespiteTheLimitsOfItsMembers(t *testing.T) {
	// The limits of the members, where 0 is none, and what the group gets of a request in two parts.
	type group struct {
		limits []int64
		want   []string
	}
	first, both := []string{"1 in reply 1"}, []string{"1 in reply 1", "1 in reply 2"}
	cases := map[string]group{
		"one member has no limit": {[]int64{1, 1, 1, 1, 1, 1, 1, 0}, both},
		"one member has room":     {[]int64{1, 1, 1, 1, 1, 1, 1, 2}, both},
		"no member has room":      {[]int64{1, 1, 1}, first},
		"the only member":         {[]int64{1}, first},
	}
	inEachCase(t, cases, func(t *testing.T, n *network, g group) {
		s := n.server("s", accountNamed("A"))
		s.setStages(stageOn(transform.OnDeliver, "A", "in",
			eachMessage(func(_ *transform.Batch, _ *transform.Message, a *transform.Answer) {
				a.Replace(withBody("1"), withBody("2"))
			})))
		var members []*client
		for _, limit := range g.limits {
			member := s.connect("A").subscribe("in workers 1")
			member.subs["1"].SetLimit(limit)
			members = append(members, member)
		}
		s.connect("A").send("in reply order")
		var got []string
		for _, member := range members {
			for _, m := range member.received() {
				got = append(got, m.String())
			}
		}
		expectList(t, "messages for the group", got, g.want...)
	})
}
