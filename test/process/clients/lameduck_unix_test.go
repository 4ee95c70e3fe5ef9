//go:build integration && unix

package clients

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// A client that is told to leave finds its way to another server and loses nothing there.
func TestLameDuck(t *testing.T) {
	t.Parallel()
	leaving := start(t, "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"1s\"\n")
	staying := server.Start(t, server.Options{})
	told, moved := make(chan time.Time, 1), make(chan struct{}, 1)
	nc := natsgo.Connect(t, leaving.URL("")+","+staying.URL(""), nats.DontRandomize(), nats.ReconnectWait(10*time.Millisecond),
		nats.LameDuckModeHandler(func(*nats.Conn) { told <- time.Now() }),
		nats.ReconnectHandler(func(*nats.Conn) { moved <- struct{}{} }))
	sub := natsgo.Subscribe(t, nc, "a")
	leaving.Signal(syscall.SIGUSR2)
	natsgo.Await(t, "the notice", told)
	natsgo.Publish(t, nc, "a", "served in the grace period")
	natsgo.Expect(t, sub, "a", "served in the grace period")
	natsgo.Await(t, "the move", moved)
	if nc.ConnectedAddr() != staying.Addr() {
		t.Errorf("connected to %s", nc.ConnectedAddr())
	}
	natsgo.Publish(t, nc, "a", "on the other server")
	natsgo.Expect(t, sub, "a", "on the other server")
	if code := leaving.Wait(); code != 0 {
		t.Errorf("exit %d", code)
	}
}

// What the client library makes of a permission that goes away: an error for the subscription,
// which it closes, and no other.
func TestReducedPermissions(t *testing.T) {
	t.Parallel()
	config := func(allowed string) string {
		return `authorization { users: [ {user: joe, password: s, permissions: {subscribe: [` + allowed + `]}} ] }` + "\n"
	}
	s := start(t, config(`"kept", "gone"`))
	failed := make(chan error, 1)
	nc := natsgo.Connect(t, s.URL("joe:s"), nats.NoReconnect(),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { failed <- err }))
	kept := natsgo.Subscribe(t, nc, "kept")
	natsgo.Subscribe(t, nc, "gone")
	if line := s.Reload(config(`"kept"`)); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	if err := natsgo.Await(t, "the error", failed); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("the client was told %v", err)
	}
	natsgo.Publish(t, nc, "gone", "x")
	natsgo.Publish(t, nc, "kept", "x")
	natsgo.Expect(t, kept, "kept", "x")
}
