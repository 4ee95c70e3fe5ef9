//go:build integration

package clientprotocol

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestPing(t *testing.T) {
	t.Parallel()
	check(t, start(t, ""), []line{
		{"spec 01 #64 PONG follows earlier deliveries", func(t *testing.T, s *server.Server) {
			c := wire.Ready(t, s.Addr())
			c.Send("SUB ping 1\r\nPING\r\n", wire.Pub("ping", "1"), "PING\r\nPING\r\n", wire.Pub("ping", "2"), wire.Pub("ping", "3"), "PING\r\n")
			c.Expect("PONG\r\n", wire.Msg("ping", "1", "1"), "PONG\r\nPONG\r\n", wire.Msg("ping", "1", "2"), wire.Msg("ping", "1", "3"), "PONG\r\n")
			c.Send(strings.Repeat("PING\r\n", 1000))
			c.Expect(strings.Repeat("PONG\r\n", 1000))
			c.Sync()
		}},
	})
}

func TestPingTimer(t *testing.T) {
	t.Parallel()
	t.Run("spec 01 #65 first server PING comes after two seconds", func(t *testing.T) {
		t.Parallel()
		// At the earliest 2 s, at the latest 2.4 s after CONNECT, even if the client is busy.
		s, clock := startVirtual(t, "")
		c := wire.Ready(t, s.Addr())
		c.ShowPings()
		clock.Elapse(2*time.Second - tick)
		c.Send(wire.Pub("busy", "hi"))
		c.Sync()
		clock.Elapse(400*time.Millisecond + tick)
		c.Expect("PING\r\n")
	})
	t.Run("spec 01 #66 only quiet clients are pinged", func(t *testing.T) {
		t.Parallel()
		const interval, step = time.Second, 50 * time.Millisecond
		s, clock := startVirtual(t, `ping_interval: "1s", trace: true`)
		begun := clock.Now()
		publisher, receiver := wire.Ready(t, s.Addr()), watch(t, s, "tick")
		publisher.ShowPings()
		receiver.ShowPings()
		// publish lets a step pass and sends a message. It reports whether the receiver got a PING before that.
		publish := func() (pinged bool) {
			clock.Elapse(step)
			publisher.Send(wire.Pub("tick", ""))
			op := receiver.Next()
			if pinged = op == "PING\r\n"; pinged {
				op = receiver.Next()
			}
			if op != wire.Msg("tick", "1", "") {
				t.Fatalf("the receiver got %q", op)
			}
			return pinged
		}
		for i := range 4 {
			earliest := time.Duration(i+1) * interval
			latest := earliest + interval/5 + step
			for !publish() && clock.Now().Sub(begun) <= latest {
			}
			if at := clock.Now().Sub(begun); at < earliest || at > latest {
				t.Fatalf("PING %d: %v have passed, want %v to %v", i+1, at, earliest, latest)
			}
			// A late answer: were it taken for activity, the next PING would not come in time.
			for range 4 {
				if publish() {
					t.Fatal("two PINGs in one interval")
				}
			}
			receiver.Send("PONG\r\n")
			if i == 0 { // the first PING comes even to a busy client
				publisher.Expect("PING\r\n")
				publisher.Send("PONG\r\n")
			}
			// Wait until the server has read the PONG. Any operation sent for that purpose would count as activity.
			awaitPongs(t, s, i+2)
		}
		publisher.Sync()
	})
	t.Run("spec 01 #67 unanswered PINGs close a stale connection", func(t *testing.T) {
		t.Parallel()
		const interval = 500 * time.Millisecond
		for name, open := range map[string]func(testing.TB, string) *wire.Conn{
			"after CONNECT":   func(tb testing.TB, addr string) *wire.Conn { return wire.Ready(tb, addr) },
			"without CONNECT": wire.Open,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s, clock := startVirtual(t, "ping_interval: \"500ms\"\nping_max: 2\n")
				c, justInTime := open(t, s.Addr()), open(t, s.Addr())
				c.ShowPings()
				justInTime.ShowPings()
				clock.Elapse(3*interval - tick)
				justInTime.Expect("PING\r\nPING\r\n")
				justInTime.Sync()
				c.Expect("PING\r\nPING\r\n")
				clock.Elapse(interval/5 + tick)
				c.ExpectFatal("Stale Connection")
			})
		}
	})
}

// awaitPongs waits until the server's trace shows that it has read n PONGs.
func awaitPongs(t *testing.T, s *server.Server, n int) {
	t.Helper()
	deadline := time.Now().Add(server.Patience)
	for strings.Count(s.Stderr(), "<<- [PONG]") < n {
		if time.Now().After(deadline) {
			t.Fatalf("the server did not read %d PONGs:\n%s", n, s.Stderr())
		}
		time.Sleep(time.Millisecond)
	}
}
