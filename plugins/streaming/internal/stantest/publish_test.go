package stantest

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/stan.go"
	"github.com/nats-io/stan.go/pb"

	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
	"github.com/trellismq/trellis/plugins/streaming/limits"
)

func channelLimits(l limits.Channel) func(*stanserver.Options) {
	return func(o *stanserver.Options) { o.Limits.Channel = l }
}

var fromFirst = subRequest{StartPosition: pb.StartPosition_First}

func TestPublishing(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #20 the ack follows the store and the deliveries", core: true, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{})
			for i := range 20 {
				var ack pb.PubAck
				m := r.pubMsg("foo", "data")
				r.request(pubPrefix+"foo", m, &ack)
				equal(f, "ack", ack, pb.PubAck{Guid: m.Guid})
				equal(f, "delivered", waiting(s.inbox), i+1)
				equal(f, "stored", f.channel("foo").Messages, uint64(i+1))
			}
		}},
		{name: "spec 08 #21 invalid publishes", run: func(f *fixture) {
			r := f.raw("me")
			bad := []*pb.PubMsg{
				{ClientID: "me", Subject: "foo"}, {ClientID: "other", Guid: "g", Subject: "foo"},
				{ConnID: []byte("other"), Guid: "g", Subject: "foo"},
			}
			for _, name := range []string{"", "a.*", "a>", "a/b", ".a", "a.", "a..b"} {
				bad = append(bad, r.pubMsg(name, ""))
			}
			for _, m := range bad {
				var ack pb.PubAck
				r.request(pubPrefix+"foo", m, &ack)
				equal(f, m.String(), ack, pb.PubAck{Guid: m.Guid, Error: invalidPublish})
			}
			equal(f, "garbage", r.errorOf(pubPrefix+"foo", garbage), invalidPublish)
			equal(f, "long name", r.tryPublish(strings.Repeat("x", 1025)),
				"stan: channel name of 1025 bytes exceeds the limit of 1024")
			equal(f, "channels", f.server.Status().Channels, 0)
		}},
		{name: "spec 08 #22 the connection ID decides", run: func(f *fixture) {
			r := f.raw("me")
			for m, want := range map[*pb.PubMsg]string{
				{ClientID: "me"}: "", {ConnID: []byte(r.connID)}: "", {ClientID: "x", ConnID: []byte(r.connID)}: "",
				{ClientID: "me", ConnID: []byte("x")}: invalidPublish,
			} {
				m.Guid, m.Subject = "g", "foo"
				equal(f, m.String(), r.errorOf(pubPrefix+"foo", m), want)
			}
		}},
		{name: "spec 08 #23 the message names the channel", run: func(f *fixture) {
			r := f.raw("me")
			equal(f, "publish", r.errorOf(pubPrefix+"zzz", r.pubMsg("other", "")), "")
			equal(f, "channel", f.server.Channels(false)[0].Name, "other")
		}},
		{name: "spec 08 #24 a control message gets no reply", run: func(f *fixture) {
			r := f.raw("me")
			replies := r.listen()
			r.send(pubPrefix+"foo", replies.Subject, verbatim("\x08\x01\x12\x01x"))
			r.sync()
			equal(f, "replies", waiting(replies), 0)
		}},
		{name: "spec 08 #25 empty data and repeated guids", run: func(f *fixture) {
			r := f.raw("me")
			m := r.pubMsg("foo", "")
			equal(f, "publish", r.errorOf(pubPrefix+"foo", m)+r.errorOf(pubPrefix+"foo", m), "")
			r.subscribe(fromFirst).expect(0, 1, 2)
		}},
		{name: "spec 08 #26 the reply subject is kept", core: true, run: func(f *fixture) {
			r := f.raw("me")
			live := r.subscribe(subRequest{})
			m := r.pubMsg("foo", "data")
			m.Reply = " any\r\nbytes %41 \xff"
			equal(f, "publish", r.errorOf(pubPrefix+"foo", m), "")
			equal(f, "live", live.next().Reply, m.Reply)
			equal(f, "stored", r.subscribe(fromFirst).next().Reply, m.Reply)
		}},
		{name: "spec 08 #27 sequences continue after expiry and restart", core: true, persistent: true,
			configure: channelLimits(limits.Channel{MaxAge: 50 * time.Millisecond}), run: func(f *fixture) {
				r := f.raw("me")
				r.publish("foo", 3)
				eventually(f, "all have expired", func() bool { return f.channel("foo").Messages == 0 })
				f.options.Limits.MaxAge = 0
				f.restart()
				r.publish("foo", 2)
				r.subscribe(fromFirst).expect(0, 4, 5)
			}},
		{name: "spec 08 #28 timestamps", run: func(f *fixture) {
			r, previous := f.raw("me"), time.Now().UnixNano()
			r.publish("foo", 10)
			time.Sleep(time.Microsecond) // the timestamps of one virtual instant are a nanosecond apart
			s := r.subscribe(fromFirst)
			for range 10 {
				m := s.next()
				equal(f, "in order", previous <= m.Timestamp && m.Timestamp <= time.Now().UnixNano(), true)
				previous = m.Timestamp
			}
		}},
		{name: "spec 08 #29 a name may hold any bytes but a slash", core: true, persistent: true, run: func(f *fixture) {
			r := f.raw("me")
			names := []string{"foo bar", "a\r\n\x00\xff'\"", strings.Repeat("é", 500)}
			for _, name := range names {
				r.publish(name, 1)
			}
			equal(f, "slash", r.tryPublish("foo/bar"), invalidPublish)
			f.restart()
			for _, name := range names {
				s := r.subscribe(subRequest{Subject: name, StartPosition: pb.StartPosition_First})
				equal(f, "subject", s.next().Subject, name)
			}
		}},
		{name: "spec 08 #30 names may not differ by case only", run: func(f *fixture) {
			const text = `rejecting channel "FOO" because channel "foo" alreay exists (different cases not allowed)`
			r := f.raw("me")
			r.publish("foo", 1)
			equal(f, "publish", r.tryPublish("FOO"), text)
			equal(f, "subscribe", r.refusal(subRequest{Subject: "FOO"}), text)
		}},
		{name: "spec 08 #31 too many channels", configure: func(o *stanserver.Options) { o.Limits.MaxChannels = 1 },
			run: func(f *fixture) {
				sc := f.stan("me")
				must(f, sc.Publish("foo", nil))
				wantError(f, sc.Publish("bar", nil), "too many channels")
				_, err := sc.Subscribe("bar", func(*stan.Msg) {})
				wantError(f, err, "too many channels")
				must(f, sc.Publish("foo", nil))
			}},
		{name: "spec 08 #32 an inactive channel is deleted", core: true,
			configure: channelLimits(limits.Channel{MaxInactivity: time.Second}), run: func(f *fixture) {
				r, began := f.raw("me"), time.Now()
				r.publish("foo", 1)
				eventually(f, "it is deleted", func() bool { return f.server.Status().Channels == 0 })
				notBefore(f, "deleted", began, time.Second)
				s := r.subscribe(fromFirst)
				r.publish("foo", 1)
				s.expect(0, 1)
			}},
		{name: "spec 08 #33 only an active subscription keeps a channel",
			configure: channelLimits(limits.Channel{MaxInactivity: 200 * time.Millisecond}), run: func(f *fixture) {
				r := f.raw("me")
				r.subscribe(subRequest{Subject: "kept"})
				r.subscribe(subRequest{DurableName: "d"}).leave(subCloseSubject)
				eventually(f, "it is deleted", func() bool { return f.channel("foo").Name == "" })
				equal(f, "kept", f.channel("kept").Count, 1)
				r.subscribe(subRequest{})
				equal(f, "subscriptions", f.channel("foo").Count, 1)
			}},
	})
}

func TestLimits(t *testing.T) {
	runChecks(t, []check{
		{name: "spec 08 #68 default limits", run: func(f *fixture) {
			equal(f, "channels", f.options.Limits.MaxChannels, 100)
			equal(f, "per channel", f.options.Limits.For("foo"),
				limits.Channel{MaxSubscriptions: 1000, MaxMessages: 1_000_000, MaxBytes: 1_024_000_000})
		}},
		{name: "spec 08 #69 limits drop the oldest and keep the newest", core: true,
			configure: channelLimits(limits.Channel{MaxMessages: 3, MaxBytes: 1000}), run: func(f *fixture) {
				sc := f.stan("me")
				for range 5 {
					must(f, sc.Publish("foo", nil))
				}
				subscribe(f, sc, "foo", "", stan.DeliverAllAvailable()).expect(3, 4, 5)
				must(f, sc.Publish("foo", make([]byte, 2000)))
				subscribe(f, sc, "foo", "", stan.DeliverAllAvailable()).expect(6)
			}},
		{name: "spec 08 #70 state after everything has expired",
			configure: channelLimits(limits.Channel{MaxAge: 50 * time.Millisecond}), run: func(f *fixture) {
				f.raw("me").publish("foo", 3)
				eventually(f, "all have expired", func() bool { return f.channel("foo").Messages == 0 })
				c := f.channel("foo")
				equal(f, "bytes, first, last", [3]uint64{c.Bytes, c.FirstSequence, c.LastSequence}, [3]uint64{0, 4, 3})
			}},
		{name: "spec 08 #71 channels inherit limits", configure: func(o *stanserver.Options) {
			o.Limits.MaxMessages = 1
			o.Limits.PerChannel = map[string]limits.Channel{
				"foo.>": {MaxMessages: 4}, "foo.*.x": {MaxMessages: 2}, "foo.bar.>": {MaxAge: 2 * time.Hour},
				"foo.all": {MaxMessages: limits.Unlimited},
			}
		}, run: func(f *fixture) {
			r := f.raw("me")
			for name, want := range map[string]uint64{"foo.bar.x": 4, "foo.q.x": 2, "foo": 1, "foo.all": 5} {
				r.publish(name, 5)
				equal(f, name, f.channel(name).Messages, want)
			}
			equal(f, "age", f.options.Limits.For("foo.bar.x").MaxAge, 2*time.Hour)
		}},
		{name: "spec 08 #72 invalid limits are start errors", run: func(f *fixture) {
			f.stop()
			for text, l := range map[string]limits.Store{
				"max channels limit cannot be negative (-1)": {MaxChannels: -1},
				"max age limit cannot be negative (-1s)":     {Channel: limits.Channel{MaxAge: -time.Second}},
				`invalid channel name "foo.>.bar"`:           {PerChannel: map[string]limits.Channel{"foo.>.bar": {}}},
				"too many channels defined (2). The max channels limit is set to 1": {
					MaxChannels: 1, PerChannel: map[string]limits.Channel{"a": {}, "b": {}, "c.*": {}},
				},
			} {
				f.options.Limits = l
				wantError(f, f.tryStart(), text)
			}
		}},
		{name: "spec 08 #73 lower limits apply at the start", core: true, persistent: true, run: func(f *fixture) {
			f.raw("me").publish("foo", 5)
			f.options.Limits.MaxMessages = 2
			f.restart()
			equal(f, "first", f.channel("foo").FirstSequence, 4)
		}},
		{name: "spec 08 #111 byte counts", core: true, run: func(f *fixture) {
			r := f.raw("me")
			r.publish("foo", 1)
			want := uint64(r.subscribe(fromFirst).next().Size())
			if f.driver == "file" {
				want += 40
			}
			equal(f, "bytes", f.channel("foo").Bytes, want)
		}},
		{name: "spec 08 #112 traffic counts refusals and redeliveries", run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{DurableName: "d"})
			r.publish("foo", 1)
			equal(f, "refused", r.tryPublish("a/b"), invalidPublish)
			equal(f, "garbage", r.errorOf(pubPrefix+"foo", garbage), invalidPublish)
			size := s.next().Size()
			s.leave(subCloseSubject)
			size += r.subscribe(subRequest{DurableName: "d"}).next().Size()
			eventually(f, "both are counted", func() bool { return f.server.Status().InMessages == 2 })
			status := f.server.Status()
			equal(f, "out", [2]uint64{status.OutMessages, status.OutBytes}, [2]uint64{2, uint64(size)})
		}},
	})
}
