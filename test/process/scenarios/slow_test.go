//go:build integration

package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestSlowAndSilent(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 10 slow and silent consumers", func(t *testing.T) {
		t.Parallel()
		doc := howto.Follow(t, 10)
		trial(slowBySize).with(t, "pending bytes", doc, nil)
		trial(slowByTime).with(t, "write deadline", doc, nil)
		trial(silent).with(t, "silent", doc, nil)
		t.Run("client's own limit", slowByItself)
		t.Run("scaling out", scalingOut)
	})
}

// sleeper subscribes and never reads again.
func sleeper(t *testing.T, s *server.Server) *wire.Conn {
	t.Helper()
	c := wire.Ready(t, s.Addr(), `"name":"sleeper"`)
	c.Send("SUB foo 1\r\n")
	c.Sync()
	return c
}

// gone is the connection of that name, once it is over.
func gone(t *testing.T, site *web.Site, name string) web.Object {
	t.Helper()
	var found web.Object
	site.Until("/connz?state=closed", func(z web.Object) bool {
		for _, c := range web.List(t, z, "connections") {
			if c["name"] == name {
				found = c
			}
		}
		return found != nil
	})
	return found
}

func slowBySize(t *testing.T, d *howto.Dir) {
	s := d.Start("pending.conf")
	site := web.Of(s, t)
	sleeper(t, s)
	reader, publisher := natsgo.Connect(t, s.URL("")), natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, reader, "foo")
	if err := sub.SetPendingLimits(-1, -1); err != nil {
		t.Fatal(err)
	}
	const batch = 50
	filler := strings.Repeat("x", 16<<10-8)
	for first := 0; first < testsize.Pick(2_000, 10_000); first += batch {
		for i := range batch {
			natsgo.Publish(t, publisher, "foo", fmt.Sprintf("%08d", first+i)+filler)
		}
		natsgo.Flush(t, publisher)
		for i := range batch {
			m, err := sub.NextMsg(natsgo.Patience)
			if err != nil {
				t.Fatalf("message %d: %v", first+i, err)
			}
			if want := fmt.Sprintf("%08d", first+i); string(m.Data[:8]) != want {
				t.Fatalf("got message %s, want %s", m.Data[:8], want)
			}
		}
	}
	c := gone(t, site, "sleeper")
	if c["reason"] != "Slow Consumer (Pending Bytes)" {
		t.Errorf("reason %v", c["reason"])
	}
	line := s.WaitForAt("INF", "Slow Consumer Detected: MaxPending of 8388608 Exceeded").Text
	if !strings.Contains(line, fmt.Sprintf(" - cid:%v - ", c["cid"])) {
		t.Errorf("%q does not name connection %v", line, c["cid"])
	}
	v := site.Object("/varz")
	if web.Number(t, v, "slow_consumers") != 1 || web.Number(t, v["slow_consumer_stats"].(web.Object), "clients") != 1 {
		t.Errorf("slow_consumers %v, %v", v["slow_consumers"], v["slow_consumer_stats"])
	}
	if web.Number(t, v, "mem") > 256<<20 {
		t.Errorf("%v bytes of memory", v["mem"])
	}
}

func slowByTime(t *testing.T, d *howto.Dir) {
	s := d.Start("deadline.conf")
	site := web.Of(s, t)
	sleeper(t, s)
	publisher := natsgo.Connect(t, s.URL(""))
	start := time.Now()
	for range 32 {
		natsgo.Publish(t, publisher, "foo", strings.Repeat("x", 1<<20))
	}
	natsgo.Flush(t, publisher)
	s.WaitForAt("INF", "Slow Consumer Detected: WriteDeadline of 2s exceeded with")
	c := gone(t, site, "sleeper")
	if took := time.Since(start); took < 2*time.Second || took > 10*time.Second {
		t.Errorf("cut off after %v", took)
	}
	if c["reason"] != "Slow Consumer (Write Deadline)" {
		t.Errorf("reason %v", c["reason"])
	}
	if n := web.Number(t, site.Object("/varz"), "slow_consumers"); n != 1 {
		t.Errorf("counted %d", n)
	}
}

func silent(t *testing.T, d *howto.Dir) {
	clock := virtual.NewClock()
	s := virtual.Start(t, clock, d.Server("ping.conf"))
	site := web.Of(s, t)
	idle := web.Number(t, site.Object("/varz"), "subscriptions") // the server's own
	c := wire.Ready(t, s.Addr(), `"name":"silent"`)
	c.ShowPings()
	c.Send("SUB foo 1\r\n")
	c.Sync()
	clock.Elapse(2900 * time.Millisecond)
	c.Expect("PING\r\n", "PING\r\n")
	if web.Number(t, site.Object("/varz"), "stale_connections") != 0 {
		t.Error("closed before the third interval had passed")
	}
	clock.Elapse(400 * time.Millisecond)
	c.ExpectFatal("Stale Connection")
	if got := gone(t, site, "silent"); got["reason"] != "Stale Connection" {
		t.Errorf("reason %v", got["reason"])
	}
	v := site.Object("/varz")
	if web.Number(t, v, "stale_connections") != 1 || web.Number(t, v["stale_connection_stats"].(web.Object), "clients") != 1 || web.Number(t, v, "subscriptions") != idle {
		t.Errorf("stale_connections %v, %v, subscriptions %v", v["stale_connections"], v["stale_connection_stats"], v["subscriptions"])
	}
}

func slowByItself(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Args: web.AnyPort})
	site := web.Of(s, t)
	found := make(chan error, 1)
	reader := natsgo.Connect(t, s.URL(""), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		select {
		case found <- err:
		default:
		}
	}))
	sub := natsgo.Subscribe(t, reader, "foo")
	if err := sub.SetPendingLimits(5, -1); err != nil {
		t.Fatal(err)
	}
	publisher := natsgo.Connect(t, s.URL(""))
	for range 100 {
		natsgo.Publish(t, publisher, "foo", "x")
	}
	natsgo.Flush(t, publisher)
	if err := natsgo.Await(t, "the client's own error", found); err != nats.ErrSlowConsumer {
		t.Errorf("the client says %v", err)
	}
	v := site.Object("/varz")
	if web.Number(t, v, "slow_consumers") != 0 || web.Number(t, v, "connections") != 2 || web.Number(t, v, "out_msgs") != 100 {
		t.Errorf("slow_consumers %v, connections %v, out_msgs %v", v["slow_consumers"], v["connections"], v["out_msgs"])
	}
}

func scalingOut(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Args: web.AnyPort})
	const members, messages = 8, 800
	got := make(chan string, messages)
	for range members {
		nc := natsgo.Connect(t, s.URL(""))
		if _, err := nc.QueueSubscribe("foo", "workers", func(m *nats.Msg) { got <- string(m.Data) }); err != nil {
			t.Fatal(err)
		}
		natsgo.Flush(t, nc)
	}
	publisher := natsgo.Connect(t, s.URL(""))
	for i := range messages {
		natsgo.Publish(t, publisher, "foo", fmt.Sprint(i))
	}
	seen := make(map[string]bool)
	for range messages {
		data := natsgo.Await(t, "a message", got)
		if seen[data] {
			t.Fatalf("message %s came twice", data)
		}
		seen[data] = true
	}
	if v := web.Of(s, t).Object("/varz"); web.Number(t, v, "out_msgs") != messages {
		t.Errorf("delivered %v", v["out_msgs"])
	}
}
