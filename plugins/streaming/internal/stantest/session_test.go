package stantest

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/stan.go"
	"github.com/nats-io/stan.go/pb"

	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
)

func heartbeats(interval time.Duration, failures int) func(*stanserver.Options) {
	return func(o *stanserver.Options) {
		o.HeartbeatInterval, o.HeartbeatTimeout, o.HeartbeatFailCount = interval, patience, failures
	}
}

func TestSessions(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #1 connect returns the subjects", core: true, run: func(f *fixture) {
			var got pb.ConnectResponse
			f.nats().request(discoverSubject, &pb.ConnectRequest{ClientID: "me", HeartbeatInbox: "hb"}, &got)
			equal(f, "response", got, pb.ConnectResponse{
				PubPrefix: "_STAN.pub." + clusterID, SubRequests: subSubject, UnsubRequests: unsubSubject,
				SubCloseRequests: subCloseSubject, CloseRequests: closeSubject, Protocol: 1,
			})
		}},
		{name: "spec 08 #2 only protocol 1 gets ping settings", run: func(f *fixture) {
			for protocol, id := range []string{"old", "new"} {
				var got pb.ConnectResponse
				f.nats().request(discoverSubject, &pb.ConnectRequest{
					ClientID: id, HeartbeatInbox: "hb", Protocol: int32(protocol), PingInterval: 7, PingMaxOut: 3,
				}, &got)
				equal(f, "subject", got.PingRequests, []string{"", pingSubject}[protocol])
				equal(f, "settings", [2]int32{got.PingInterval, got.PingMaxOut}, [][2]int32{{}, {7, 3}}[protocol])
			}
		}},
		{name: "spec 08 #3 malformed connect", run: func(f *fixture) {
			for _, request := range []message{garbage, verbatim(""), &pb.ConnectRequest{ClientID: "a.b"}} {
				equal(f, "error", f.nats().errorOf(discoverSubject, request), "stan: invalid connection request")
			}
		}},
		{name: "spec 08 #4 invalid client IDs", run: func(f *fixture) {
			for _, id := range []string{"", "a.b", "a b", "é"} {
				equal(f, id, f.nats().connect(id, "hb"),
					"stan: invalid clientID: only alphanumeric and `-` or `_` characters allowed")
			}
		}},
		{name: "spec 08 #5 a client that answers keeps its ID", run: func(f *fixture) {
			// On a busy machine the answer can miss the half second that the server waits for it.
			for attempt := 0; ; attempt++ {
				id := string(rune('a' + attempt))
				f.stan(id)
				began := time.Now()
				if text := f.nats().connect(id, "hb"); text != "" || attempt == 20 {
					equal(f, "error", text, "stan: clientID already registered")
					return
				}
				notBefore(f, "replaced", began, 500*time.Millisecond)
			}
		}},
		{name: "spec 08 #6 a client without a heartbeat subscription is replaced", core: true, run: func(f *fixture) {
			equal(f, "first", f.nats().connect("me", "gone"), "")
			f.raw("me").publish("foo", 1)
		}},
		{name: "spec 08 #7 a silent client is replaced after the probe", run: func(f *fixture) {
			r := f.nats()
			equal(f, "first", r.connect("me", r.listen().Subject), "")
			began, second, third := time.Now(), r.listen(), r.listen()
			r.send(discoverSubject, second.Subject, &pb.ConnectRequest{ClientID: "me", HeartbeatInbox: "hb"})
			r.send(discoverSubject, third.Subject, &pb.ConnectRequest{ClientID: "me", HeartbeatInbox: "hb"})
			for sub, want := range map[*nats.Subscription]string{third: "stan: clientID already registered", second: ""} {
				m, err := sub.NextMsg(patience)
				must(f, err)
				var response pb.ConnectResponse
				must(f, response.Unmarshal(m.Data))
				equal(f, "error", response.Error, want)
			}
			notBefore(f, "replaced", began, 500*time.Millisecond)
		}},
		{name: "spec 08 #8 a replaced connection is refused", run: func(f *fixture) {
			old := f.nats()
			equal(f, "first", old.connect("me", "gone"), "")
			old.publish("foo", 1)
			f.raw("me")
			equal(f, "ping", old.ping(), replaced)
			equal(f, "publish", old.tryPublish("foo"), invalidPublish)
		}},
		{name: "spec 08 #9 replacement keeps only durables", run: func(f *fixture) {
			old := f.nats()
			equal(f, "first", old.connect("me", "gone"), "")
			old.subscribe(subRequest{})
			old.subscribe(subRequest{DurableName: "d"})
			f.raw("me")
			subs := f.channel("foo").Subscriptions
			equal(f, "one offline durable", len(subs) == 1 && subs[0].IsOffline && subs[0].DurableName == "d", true)
		}},
		{name: "spec 08 #10 a second server with the cluster ID is refused", run: func(f *fixture) {
			// On a busy machine the answer can miss the quarter second that the second server waits for it.
			for attempt := 0; ; attempt++ {
				second, began := newFixture(f.TB, "memory", f.broker), time.Now()
				if err := second.tryStart(); err != nil || attempt == 20 {
					wantError(f, err, `discovered another streaming server with cluster ID "test-cluster"`)
					return
				}
				notBefore(f, "started", began, 250*time.Millisecond)
				second.stop()
			}
		}},
		{name: "spec 08 #11 wrong cluster ID", run: func(f *fixture) {
			_, err := stan.Connect("other", "me", stan.NatsConn(f.nats().nc))
			wantError(f, err, "stan: connect request timeout (possibly wrong cluster ID?)")
		}},
		{name: "spec 08 #12 answered heartbeats keep the session", configure: heartbeats(100*time.Millisecond, 1),
			run: func(f *fixture) {
				r, began := f.nats(), time.Now()
				inbox := r.listen()
				equal(f, "connect", r.connect("me", inbox.Subject), "")
				for i := range 4 {
					m, err := inbox.NextMsg(patience)
					must(f, err)
					notBefore(f, "heartbeat", began, time.Duration(i+1)*100*time.Millisecond)
					equal(f, "payload", len(m.Data), 0)
					must(f, m.Respond([]byte("anything")))
				}
				equal(f, "ping", r.ping(), "")
			}},
		{name: "spec 08 #13 a vanished client is closed", core: true, configure: heartbeats(100*time.Millisecond, 2),
			run: func(f *fixture) {
				r, began := f.nats(), time.Now()
				equal(f, "connect", r.connect("me", "gone"), "")
				eventually(f, "it is closed", func() bool { return f.server.Status().Clients == 0 })
				notBefore(f, "closed", began, 300*time.Millisecond)
				equal(f, "ping", r.ping(), replaced)
			}},
		{name: "spec 08 #14 pings", run: func(f *fixture) {
			r := f.raw("me")
			ignored := r.listen()
			r.send(pingSubject, ignored.Subject, verbatim(""))
			r.send(pingSubject, ignored.Subject, garbage)
			equal(f, "bytes", len(r.request(pingSubject, &pb.Ping{ConnID: []byte(r.connID)}, garbage)), 0)
			equal(f, "answers to bad pings", waiting(ignored), 0)
		}},
		{name: "spec 08 #15 a ping after a missed heartbeat triggers the next",
			configure: heartbeats(time.Second, int(patience/time.Second)+5), run: func(f *fixture) {
				// Without pings, the heartbeats would take longer than the test waits.
				r := f.nats()
				equal(f, "connect", r.connect("me", "gone"), "")
				for deadline := time.Now().Add(patience); r.ping() != replaced; time.Sleep(time.Millisecond) {
					equal(f, "in time", time.Now().Before(deadline), true)
				}
			}},
		{name: "spec 08 #16 no redelivery while heartbeats fail", configure: heartbeats(10*time.Millisecond, 1<<30),
			run: func(f *fixture) {
				away, healthy := f.nats(), f.raw("healthy")
				equal(f, "connect", away.connect("away", "hb"), "")
				clock := healthy.subscribe(subRequest{Subject: "clock", AckWaitInSecs: 1})
				healthy.publish("clock", 1)
				clock.expect(0, 1)
				clock.expect(1, 1)
				s := away.subscribe(subRequest{AckWaitInSecs: 1})
				away.publish("foo", 1)
				s.expect(0, 1)
				clock.expect(2, 1)
				clock.expect(3, 1)
				s.expectNone()
				_, err := away.nc.Subscribe("hb", func(m *nats.Msg) { _ = m.Respond(nil) })
				must(f, err)
				s.expect(1, 1)
			}},
		{name: "spec 08 #17 close", run: func(f *fixture) {
			r := f.raw("me")
			equal(f, "bytes", len(r.request(closeSubject, &pb.CloseRequest{ClientID: "me"}, garbage)), 0)
			equal(f, "again", r.close(), unknownClient)
			equal(f, "garbage", r.errorOf(closeSubject, garbage), "stan: invalid close request")
		}},
		{name: "spec 08 #18 close follows earlier publishes and acks", core: true, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{DurableName: "d"})
			r.publish("foo", 1)
			r.send(s.ackInbox, "", &pb.Ack{Subject: "foo", Sequence: 1})
			acks := r.listen()
			for range 200 {
				r.send(pubPrefix+"bar", acks.Subject, r.pubMsg("bar", "data"))
			}
			equal(f, "close", r.close(), "")
			equal(f, "acknowledged", waiting(acks), 200)
			equal(f, "stored", f.channel("bar").Messages, 200)
			equal(f, "pending", f.channel("foo").Subscriptions[0].PendingCount, 0)
		}},
		{name: "spec 08 #19 publish after close", run: func(f *fixture) {
			r := f.raw("me")
			r.publish("foo", 1)
			equal(f, "close", r.close(), "")
			equal(f, "publish", r.tryPublish("foo"), invalidPublish)
		}},
	})
}
