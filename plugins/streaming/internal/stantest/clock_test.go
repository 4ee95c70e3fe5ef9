package stantest

import (
	"testing"
	"time"

	"github.com/nats-io/stan.go/pb"

	"github.com/trellismq/trellis/core/clock/clocktest"
	stanserver "github.com/trellismq/trellis/plugins/streaming/internal/server"
)

// Every duration here is far longer than a test waits in real time.
func TestInjectedClock(t *testing.T) {
	manual := func(o *stanserver.Options) {
		o.Clock = clocktest.New()
		o.HeartbeatInterval = 10_000 * time.Hour
	}
	clockOf := func(f *fixture) *clocktest.Manual { return f.options.Clock.(*clocktest.Manual) }
	advanceUntil := func(f *fixture, what string, holds func() bool) {
		f.Helper()
		eventually(f, what, func() bool {
			clockOf(f).Advance(time.Hour)
			return holds()
		})
	}
	runChecks(t, []check{
		{name: "ends an ack wait", configure: manual, run: func(f *fixture) {
			r := f.raw("me")
			s := r.subscribe(subRequest{AckWaitInSecs: 3600})
			r.publish("foo", 1)
			s.expect(0, 1)
			advanceUntil(f, "it is redelivered", func() bool { return waiting(s.inbox) > 0 })
			s.expect(1, 1)
		}},
		{name: "dates a start time", configure: manual, run: func(f *fixture) {
			r := f.raw("me")
			r.publish("foo", 1)
			clockOf(f).Advance(2 * time.Hour)
			r.publish("foo", 1)
			lastHour := subRequest{StartPosition: pb.StartPosition_TimeDeltaStart, StartTimeDelta: int64(time.Hour)}
			r.subscribe(lastHour).expect(0, 2)
		}},
		{name: "deletes an inactive channel", configure: func(o *stanserver.Options) {
			manual(o)
			o.Limits.MaxInactivity = time.Hour
		}, run: func(f *fixture) {
			f.raw("me").publish("foo", 1)
			equal(f, "channel", f.channel("foo").Name, "foo")
			advanceUntil(f, "it is deleted", func() bool { return f.channel("foo").Name == "" })
		}},
		{name: "closes a vanished client", configure: func(o *stanserver.Options) {
			manual(o)
			heartbeats(time.Hour, 2)(o)
		}, run: func(f *fixture) {
			equal(f, "connect", f.nats().connect("me", "gone"), "")
			advanceUntil(f, "it is closed", func() bool { return f.server.Status().Clients == 0 })
		}},
	})
}
