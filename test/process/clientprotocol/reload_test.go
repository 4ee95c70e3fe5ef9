//go:build integration && unix

package clientprotocol

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// reload has the server go over to a configuration.
func reload(t *testing.T, s *server.Server, config string) {
	t.Helper()
	if line := s.Reload(config); line.Level != "INF" {
		t.Fatalf("not reloaded: %s", line.Text)
	}
}

func TestReload(t *testing.T) {
	t.Parallel()
	const joe, ann = `"user":"joe","pass":"s"`, `"user":"ann","pass":"s"`
	users := func(entries string) string { return "authorization { users: [ " + entries + " ] }\n" }
	t.Run("spec 01 #112 reload removes forbidden subscriptions", func(t *testing.T) {
		t.Parallel()
		s := start(t, users("{user: joe, password: s}"))
		c := wire.Ready(t, s.Addr(), joe)
		c.Send("SUB a 1\r\nSUB b q 2\r\nSUB c 3\r\n")
		c.Sync()
		reload(t, s, users(`{user: joe, password: s, permissions: {subscribe: ["c"], publish: {deny: "d"}}}`))
		c.ExpectSet(
			wire.Err(`Permissions Violation for Subscription to "a" (sid "1")`),
			wire.Err(`Permissions Violation for Subscription to "b" using queue "q" (sid "2")`))
		c.Send(wire.Pub("a", "x"), wire.Pub("b", "x"), wire.Pub("c", "x"), wire.Pub("d", "x"))
		c.Expect(wire.Msg("c", "3", "x"), wire.Err(`Permissions Violation for Publish to "d"`))
		reload(t, s, users("{user: joe, password: s}"))
		// A reload changes the permissions of open connections in the background.
		for deadline := time.Now().Add(server.Patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			c.Send("SUB a 1\r\nPING\r\n")
			if c.Next() == "PONG\r\n" {
				break
			}
			c.Expect("PONG\r\n")
		}
		c.Send(wire.Pub("a", "y"))
		c.Expect(wire.Msg("a", "1", "y"))
	})
	t.Run("spec 01 #118 reload disconnects changed and deleted users", func(t *testing.T) {
		t.Parallel()
		s := start(t, users("{user: joe, password: s}, {user: ann, password: s}, {user: sue, password: s}"))
		changed, deleted, other := wire.Ready(t, s.Addr(), joe), wire.Ready(t, s.Addr(), ann), wire.Ready(t, s.Addr(), `"user":"sue","pass":"s"`)
		reload(t, s, users("{user: joe, password: other}, {user: sue, password: s}"))
		changed.ExpectFatal(notAuthorized)
		deleted.ExpectClosed()
		other.Sync()
	})
	t.Run("spec 01 #119 reloaded max_payload applies to open connections", func(t *testing.T) {
		t.Parallel()
		s := start(t, "max_payload: 100\n")
		c, larger := wire.Ready(t, s.Addr()), wire.Ready(t, s.Addr())
		reload(t, s, "max_payload: 10\n")
		c.Send("PUB a 11\r\n")
		c.ExpectFatal("Maximum Payload Violation")
		reload(t, s, "max_payload: 200\n")
		larger.Send(wire.Pub("a", string(make([]byte, 200))))
		larger.Sync()
	})
}

func TestLameDuck(t *testing.T) {
	t.Parallel()
	t.Run("spec 01 #115 lame duck mode drains clients", func(t *testing.T) {
		t.Parallel()
		s := start(t, "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"1s\"\n")
		c := wire.Open(t, s.Addr())
		c.Send(wire.Login(`"protocol":1`), "PING\r\n")
		c.Expect("PONG\r\n")
		c.ExpectInfo()
		old := watch(t, s, "a")
		begun := time.Now()
		s.Signal(syscall.SIGUSR2)
		if info := c.ExpectInfo(); info["ldm"] != true || info["connect_urls"] != nil || info["headers"] != true {
			t.Errorf("INFO is %v", info)
		}
		if _, err := net.Dial("tcp", s.Addr()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a new connection: %v", err)
		}
		c.Send(wire.Pub("a", "served"))
		old.Expect(wire.Msg("a", "1", "served"))
		c.ExpectClosed()
		old.ExpectClosed()
		if took := time.Since(begun); took < time.Second+400*time.Millisecond {
			t.Errorf("both clients were closed after %v", took)
		}
		if code := s.Wait(); code != 0 {
			t.Errorf("exit %d", code)
		}
	})
}
