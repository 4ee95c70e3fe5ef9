package stantest

import (
	"testing"

	"github.com/nats-io/stan.go"

	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

var (
	durable      = subRequest{DurableName: "d"}
	queue        = subRequest{QGroup: "q"}
	durableQueue = subRequest{DurableName: "d", QGroup: "q"}
)

func TestDurables(t *testing.T) {
	replace := func(o *stanserver.Options) { o.ReplaceDurable = true }
	runChecks(t, []check{
		{name: "spec 08 #48 a closed durable keeps its state", core: true, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(durable)
			r.publish("foo", 3)
			s.ack(1)
			s.leave(subCloseSubject)
			equal(f, "status", f.channel("foo").Subscriptions[0], monitoring.SubscriptionStatus{
				ClientID: "me", Inbox: s.inbox.Subject, AckInbox: s.ackInbox, DurableName: "d", IsDurable: true,
				IsOffline: true, MaxInFlight: 100, AckWait: 3600, LastSent: 3, PendingCount: 2,
			})
		}},
		{name: "spec 08 #49 a resumed durable gets pending messages first", core: true, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{DurableName: "d", MaxInFlight: 3})
			r.publish("foo", 6)
			s.leave(subCloseSubject)
			s = r.subscribe(subRequest{DurableName: "d", MaxInFlight: 5, StartPosition: 3, StartSequence: 6})
			s.expect(1, 1, 2, 3)
			s.expect(0, 4, 5)
			r.publish("foo", 1)
			s.expectNone()
		}},
		{name: "spec 08 #50 a second active durable is refused or replaces the first", run: func(f *fixture) {
			r := f.raw("me")
			r.subscribe(durable)
			equal(f, "error", r.refusal(durable), "stan: duplicate durable registration")
			f.stop()
			replace(&f.options)
			f.start()
			r = f.raw("other")
			first := r.subscribe(durable)
			r.publish("foo", 1)
			first.expect(0, 1)
			second := r.subscribe(durable)
			second.expect(1, 1)
			r.publish("foo", 1)
			second.expect(0, 2)
			first.expectNone()
		}},
		{name: "spec 08 #51 a replaced durable cannot be closed", configure: replace, run: func(f *fixture) {
			sc := f.stan("me")
			first := subscribe(f, sc, "foo", "", stan.DurableName("d"))
			subscribe(f, sc, "foo", "", stan.DurableName("d"))
			wantError(f, first.Unsubscribe(), "stan: invalid subscription")
		}},
		{name: "spec 08 #52 unsubscribe deletes a durable", core: true, run: func(f *fixture) {
			sc := f.stan("me")
			f.raw("publisher").publish("foo", 3)
			s := subscribe(f, sc, "foo", "", stan.DurableName("d"), stan.DeliverAllAvailable())
			s.expect(1, 2, 3)
			must(f, s.Unsubscribe())
			subscribe(f, sc, "foo", "", stan.DurableName("d"), stan.StartAtSequence(2)).expect(2, 3)
		}},
		{name: "spec 08 #53 durables of different clients are independent", run: func(f *fixture) {
			a, b := f.raw("a").subscribe(durable), f.raw("b").subscribe(durable)
			a.publish("foo", 1)
			a.expect(0, 1)
			b.expect(0, 1)
		}},
		{name: "spec 08 #54 colons in durable names", run: func(f *fixture) {
			r := f.raw("me")
			r.subscribe(subRequest{DurableName: "a:b"})
			equal(f, "error", r.refusal(subRequest{DurableName: "a:b", QGroup: "q"}),
				"stan: durable name of a durable queue subscriber can't contain the character ':'")
		}},
	})
}

func TestQueueGroups(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #55 the member with the fewest pending is chosen", core: true, run: func(f *fixture) {
			r := f.raw("me")
			a, b := r.subscribe(queue), r.subscribe(queue)
			r.publish("foo", 4)
			a.expect(0, 1, 3)
			b.expect(0, 2, 4)
			b.ack(2, 4)
			r.publish("foo", 2)
			b.expect(0, 5, 6)
			a.expectNone()
		}},
		{name: "spec 08 #56 a late member's start position is ignored", run: func(f *fixture) {
			r := f.raw("me")
			r.subscribe(queue)
			r.publish("foo", 2)
			late := r.subscribe(subRequest{QGroup: "q", StartPosition: 4})
			r.publish("foo", 1)
			late.expect(0, 3)
		}},
		{name: "spec 08 #57 a stalled group resumes with the first ack", run: func(f *fixture) {
			r, q := f.raw("me"), subRequest{QGroup: "q", MaxInFlight: 1}
			a, b := r.subscribe(q), r.subscribe(q)
			r.publish("foo", 4)
			a.expect(0, 1)
			b.expect(0, 2)
			a.expectNone()
			b.expectNone()
			b.ack(2)
			b.expect(0, 3)
		}},
		{name: "spec 08 #58 an expired message moves to another member", run: func(f *fixture) {
			r := f.raw("me")
			a := r.subscribe(subRequest{QGroup: "q", MaxInFlight: 1, AckWaitInSecs: 1})
			r.publish("foo", 1)
			a.expect(0, 1)
			m := r.subscribe(queue).next()
			equal(f, "moved", m.Sequence == 1 && m.Redelivered, true)
			for _, s := range f.channel("foo").Subscriptions {
				equal(f, "holder", s.PendingCount == 1, s.AckInbox != a.ackInbox)
			}
		}},
		{name: "spec 08 #59 a leaving member hands its messages over", core: true, run: func(f *fixture) {
			r := f.raw("me")
			a := r.subscribe(queue)
			r.publish("foo", 4)
			b, c := r.subscribe(subRequest{QGroup: "q", MaxInFlight: 1}), r.subscribe(queue)
			a.leave(subCloseSubject)
			b.expect(1, 1, 3)
			c.expect(1, 2, 4)
		}},
		{name: "spec 08 #60 any member may acknowledge", run: func(f *fixture) {
			r := f.raw("me")
			a, b := r.subscribe(queue), r.subscribe(queue)
			r.publish("foo", 1)
			a.expect(0, 1)
			b.ack(1)
			for _, s := range f.channel("foo").Subscriptions {
				equal(f, "pending", s.PendingCount, 0)
			}
		}},
		{name: "spec 08 #61 only a durable group outlives its members", run: func(f *fixture) {
			r := f.raw("me")
			plain, kept := r.subscribe(queue), r.subscribe(durableQueue)
			r.publish("foo", 2)
			plain.leave(subCloseSubject)
			kept.leave(subCloseSubject)
			subs := f.channel("foo").Subscriptions
			equal(f, "offline", len(subs) == 1 && subs[0].IsOffline && subs[0].QueueName == "d:q", true)
			r.subscribe(subRequest{QGroup: "q", StartPosition: 1}).expect(0, 2)
		}},
		{name: "spec 08 #62 the last unsubscribe removes a durable group", run: func(f *fixture) {
			r := f.raw("me")
			a, b := r.subscribe(durableQueue), r.subscribe(durableQueue)
			a.leave(unsubSubject)
			b.leave(subCloseSubject)
			equal(f, "after the first", f.channel("foo").Count, 1)
			r.subscribe(durableQueue).leave(unsubSubject)
			equal(f, "after the last", f.channel("foo").Count, 0)
		}},
		{name: "spec 08 #63 another client resumes a durable group", core: true, run: func(f *fixture) {
			first, publisher := f.stan("first"), f.raw("publisher")
			s := subscribe(f, first, "foo", "q", stan.DurableName("d"), stan.SetManualAckMode())
			publisher.publish("foo", 2)
			must(f, s.next().Ack())
			s.expect(2)
			must(f, first.Close())
			publisher.publish("foo", 1)
			subscribe(f, f.stan("second"), "foo", "q", stan.DurableName("d")).expect(2, 3)
		}},
		{name: "spec 08 #64 the redelivery count belongs to the group", run: func(f *fixture) {
			r := f.raw("me")
			a, b := r.subscribe(durableQueue), r.subscribe(durableQueue)
			r.publish("foo", 1)
			a.leave(subCloseSubject)
			b.expect(1, 1)
			b.leave(subCloseSubject)
			r.subscribe(durableQueue).expect(2, 1)
		}},
	})
}
