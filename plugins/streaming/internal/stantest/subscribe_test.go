package stantest

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/stan.go"
	"github.com/nats-io/stan.go/pb"

	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestSubscribing(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #34 requests are checked in order", run: func(f *fixture) {
			r := f.raw("me")
			equal(f, "garbage", r.errorOf(subSubject, garbage), "stan: invalid subscription request")
			q := subRequest{StartPosition: 5, Subject: "a.*", QGroup: "q", DurableName: "a:b", Inbox: "in"}
			for _, step := range []struct {
				text string
				mend func()
			}{
				{"stan: clientID missing", func() { q.ClientID = "other" }},
				{"stan: invalid ack wait time, should be >= 1s", func() { q.AckWaitInSecs = 1 }},
				{"stan: invalid MaxInflight, should be >= 1", func() { q.MaxInFlight = 1 }},
				{"stan: invalid start position", func() { q.StartPosition = 0 }},
				{"stan: invalid subject", func() { q.Subject = "foo" }},
				{unknownClient, func() { q.ClientID = "me" }},
				{"stan: durable name of a durable queue subscriber can't contain the character ':'", func() { q.QGroup = "" }},
				{"", func() {}},
				{"stan: duplicate durable registration", func() { q.DurableName, q.Inbox = "", "a\r\nPUB b" }},
				{"stan: invalid subscription request", func() {}},
			} {
				equal(f, "error", r.errorOf(subSubject, &q), step.text)
				step.mend()
			}
		}},
		{name: "spec 08 #35 the response precedes the first delivery", core: true, run: func(f *fixture) {
			r := f.raw("me")
			r.publish("foo", 1)
			for range 10 {
				both := r.listen()
				r.send(subSubject, both.Subject, &subRequest{
					ClientID: "me", Subject: "foo", Inbox: both.Subject, MaxInFlight: 1, AckWaitInSecs: 3600, StartPosition: 4,
				})
				m, err := both.NextMsg(patience)
				must(f, err)
				var response pb.SubscriptionResponse
				must(f, response.Unmarshal(m.Data))
				equal(f, "ack inbox", response.AckInbox[:7], "_INBOX.")
				(&rawSub{raw: r, inbox: both}).expect(0, 1)
			}
		}},
		{name: "spec 08 #36 every resume has a new ack inbox", run: func(f *fixture) {
			r := f.raw("me")
			first := r.subscribe(subRequest{DurableName: "d"})
			first.leave(subCloseSubject)
			equal(f, "same", r.subscribe(subRequest{DurableName: "d"}).ackInbox == first.ackInbox, false)
		}},
		{name: "spec 08 #37 start positions", core: true, configure: func(o *stanserver.Options) {
			o.Limits.PerChannel = map[string]limits.Channel{"expired": {MaxAge: 300 * time.Millisecond}}
		}, run: func(f *fixture) {
			sc, r := f.stan("me"), f.raw("publisher")
			r.publish("expired", 3)
			r.publish("foo", 1)
			time.Sleep(time.Second)
			began := time.Now()
			r.publish("foo", 2)
			for { // the delta is relative, so it is exact only if the request is not delayed by the second above
				asked := time.Now()
				s := subscribe(f, sc, "foo", "", stan.StartAtTimeDelta(time.Since(began)+900*time.Millisecond))
				if time.Since(asked) < 900*time.Millisecond {
					s.expect(2)
					break
				}
			}
			eventually(f, "all have expired", func() bool { return f.channel("expired").Messages == 0 })
			for channel, want := range map[string][]uint64{
				"foo": {4, 3, 1, 2, 1}, "empty": {1, 1, 1, 1, 1}, "expired": {4, 4, 4, 4, 4},
			} {
				var subs []*receiver
				for _, start := range []stan.SubscriptionOption{
					stan.StartAt(pb.StartPosition_NewOnly), stan.StartWithLastReceived(), stan.StartAtTimeDelta(time.Hour),
					stan.StartAtSequence(2), stan.DeliverAllAvailable(),
				} {
					subs = append(subs, subscribe(f, sc, channel, "", start))
				}
				r.publish(channel, 1)
				for i, s := range subs {
					equal(f, fmt.Sprint(channel, i), s.next().Sequence, want[i])
				}
			}
		}},
		{name: "spec 08 #38 start positions beyond the ends", configure: channelLimits(limits.Channel{MaxMessages: 2}),
			run: func(f *fixture) {
				r := f.raw("me")
				r.publish("foo", 4)
				r.subscribe(subRequest{StartPosition: 3}).expect(0, 3)
				r.subscribe(subRequest{StartPosition: 3, StartSequence: 1}).expect(0, 3)
				above := r.subscribe(subRequest{StartPosition: 3, StartSequence: 1<<64 - 1})
				future := r.subscribe(subRequest{StartPosition: 2, StartTimeDelta: -1 << 63})
				r.publish("foo", 1)
				above.expect(0, 5)
				future.expect(0, 5)
			}},
		{name: "spec 08 #39 offline durables count as subscriptions",
			configure: channelLimits(limits.Channel{MaxSubscriptions: 2}), run: func(f *fixture) {
				r := f.raw("me")
				r.subscribe(subRequest{QGroup: "q"})
				r.subscribe(subRequest{DurableName: "d"}).leave(subCloseSubject)
				equal(f, "plain", r.refusal(subRequest{}), "too many subscriptions per channel")
				equal(f, "member", r.refusal(subRequest{QGroup: "q"}), "too many subscriptions per channel")
				r.subscribe(subRequest{DurableName: "d"})
			}},
		{name: "spec 08 #40 unknown client", run: func(f *fixture) {
			r := f.nats()
			r.id = "stranger"
			equal(f, "error", r.refusal(subRequest{}), unknownClient)
		}},
		{name: "spec 08 #41 max in flight", core: true, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{MaxInFlight: 2})
			r.publish("foo", 4)
			s.expect(0, 1, 2)
			s.expectNone()
			equal(f, "stalled", f.channel("foo").Subscriptions[0].IsStalled, true)
			s.ack(2)
			s.expect(0, 3)
			r.publish("foo", 1)
			s.expectNone()
		}},
		{name: "spec 08 #42 redelivery after every ack wait", core: true, run: func(f *fixture) {
			r := f.raw("me")
			r.publish("foo", 4)
			began := time.Now()
			s := r.subscribe(subRequest{StartPosition: 4, MaxInFlight: 3, AckWaitInSecs: 1})
			for count := range uint32(3) {
				s.expect(count, 1, 2, 3)
				notBefore(f, "redelivered", began, time.Duration(count)*980*time.Millisecond)
			}
		}},
		{name: "spec 08 #43 redelivery ignores max in flight", run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{DurableName: "d"})
			r.publish("foo", 3)
			s.leave(subCloseSubject)
			s = r.subscribe(subRequest{DurableName: "d", MaxInFlight: 1, AckWaitInSecs: 1})
			for count := range uint32(3) {
				s.expect(count+1, 1, 2, 3)
			}
		}},
		{name: "spec 08 #44 stray acks are ignored", run: func(f *fixture) {
			r := f.raw("me")
			s, replies := r.subscribe(subRequest{}), r.listen()
			r.publish("foo", 1)
			r.send(s.ackInbox, replies.Subject, &pb.Ack{Subject: "foo", Sequence: 2})
			r.send(s.ackInbox, replies.Subject, &pb.Ack{Subject: "foo"})
			r.send(s.ackInbox, replies.Subject, &pb.Ack{Subject: "bar", Sequence: 1})
			r.send(s.ackInbox, replies.Subject, garbage)
			r.send(s.ackInbox+"x", replies.Subject, &pb.Ack{Subject: "foo", Sequence: 1})
			r.sync()
			equal(f, "replies", waiting(replies), 0)
			equal(f, "pending", f.channel("foo").Subscriptions[0].PendingCount, 1)
		}},
		{name: "spec 08 #45 an acked message is not redelivered", run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{DurableName: "d"})
			r.publish("foo", 3)
			s.ack(1, 3)
			s.leave(subCloseSubject)
			s = r.subscribe(subRequest{DurableName: "d", AckWaitInSecs: 1})
			s.expect(1, 2)
			s.expect(2, 2)
		}},
		{name: "spec 08 #46 a removed message is not redelivered", configure: channelLimits(limits.Channel{MaxMessages: 1}),
			run: func(f *fixture) {
				r := f.raw("me")
				s := r.subscribe(subRequest{MaxInFlight: 1, AckWaitInSecs: 1})
				r.publish("foo", 2)
				for s.next().Sequence == 1 { // it makes room for the next one without an ack
				}
				s.expect(1, 2)
			}},
		{name: "spec 08 #47 a busy channel is delivered in order", core: true, run: func(f *fixture) {
			count := testsize.Pick(3000, 15000)
			sc := f.stan("me")
			subs := []*receiver{subscribe(f, sc, "foo", ""), subscribe(f, sc, "foo", "", stan.MaxInflight(7))}
			acks := make(chan error, count)
			for i := range count {
				_, err := sc.PublishAsync("foo", []byte(strconv.Itoa(i)), func(_ string, err error) { acks <- err })
				must(f, err)
			}
			for range count {
				must(f, <-acks)
			}
			for _, s := range append(subs, subscribe(f, sc, "foo", "", stan.DeliverAllAvailable())) {
				for i := range count {
					m := s.next()
					equal(f, "message", fmt.Sprint(m.Sequence, m.Redelivered, string(m.Data)),
						fmt.Sprint(i+1, false, strconv.Itoa(i)))
				}
			}
		}},
		{name: "spec 08 #65 either inbox identifies a subscription", run: func(f *fixture) {
			r := f.raw("me")
			r.subscribe(subRequest{}).leave(unsubSubject)
			s := r.subscribe(subRequest{})
			s.ackInbox = s.inbox.Subject
			s.leave(subCloseSubject)
			equal(f, "subscriptions", f.channel("foo").Count, 0)
		}},
		{name: "spec 08 #66 errors of unsubscribe and close", run: func(f *fixture) {
			r := f.raw("me")
			f.raw("other")
			s := r.subscribe(subRequest{})
			for _, subject := range []string{unsubSubject, subCloseSubject} {
				for text, request := range map[string]message{
					"stan: invalid unsubscribe request": garbage,
					"stan: unknown channel":             &pb.UnsubscribeRequest{ClientID: "me", Subject: "x", Inbox: s.ackInbox},
					"stan: invalid subscription":        &pb.UnsubscribeRequest{ClientID: "me", Subject: "foo", Inbox: "x"},
					unknownClient:                       &pb.UnsubscribeRequest{ClientID: "other", Subject: "foo", Inbox: s.ackInbox},
				} {
					equal(f, "error", r.errorOf(subject, request), text)
				}
			}
			s.leave(unsubSubject)
		}},
		{name: "spec 08 #67 success is an empty reply", run: func(f *fixture) {
			r := f.raw("me")
			for _, subject := range []string{unsubSubject, subCloseSubject} {
				request := &pb.UnsubscribeRequest{ClientID: "me", Subject: "foo", Inbox: r.subscribe(subRequest{}).ackInbox}
				equal(f, "bytes", len(r.request(subject, request, garbage)), 0)
			}
		}},
	})
}
