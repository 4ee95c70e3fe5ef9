//go:build integration

package examples

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
)

// startProgram runs an example that is a server of its own, with one of its configurations.
func startProgram(t *testing.T, example, configuration string) *server.Server {
	t.Helper()
	args := []string{"-c", path.Join("examples", example, configuration)}
	return server.Start(t, server.Options{Program: build(t, example), Dir: top, Args: args})
}

func stop(t *testing.T, s *server.Server) {
	t.Helper()
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

func TestOrders(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"orders.conf", "orders.toml"} {
		t.Run(file, func(t *testing.T) {
			s := startProgram(t, "transform-orders", file)
			testOrders(t, s.Addr())
			stop(t, s)
		})
	}
}

func testOrders(t *testing.T, address string) {
	told := make(chan error, 1)
	nc, err := nats.Connect("nats://"+address, nats.Timeout(timeout), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	orders, err := nc.SubscribeSync(">")
	if err != nil {
		t.Fatal(err)
	}
	for _, order := range []string{`{"n": 1}`, "one more", `{"n": 2}`} {
		if err := nc.Publish("orders.new", []byte(order)); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{`{"n": 1}`, `{"n": 2}`} {
		if m, err := orders.NextMsg(timeout); err != nil || m.Subject != "ACME.orders.new" || string(m.Data) != want {
			t.Fatalf("got %v, %v, want %s", m, err, want)
		}
	}
	select {
	case err := <-told:
		if !errors.Is(err, nats.ErrPermissionViolation) || !strings.HasSuffix(err.Error(), "rejected by checked: not JSON") {
			t.Errorf("told %v", err)
		}
	case <-time.After(timeout):
		t.Error("nobody is told that one more is no order")
	}
}

func TestBadges(t *testing.T) {
	t.Parallel()
	s := startProgram(t, "auth-badge", "badge.conf")
	defer stop(t, s)
	address := s.Addr()
	connect := func(user, password string, options ...nats.Option) (*nats.Conn, error) {
		return nats.Connect("nats://"+address, append(options, nats.UserInfo(user, password), nats.NoReconnect(), nats.Timeout(10*time.Second))...)
	}
	violations := make(chan error, 1)
	carol, err := connect("carol", "1234-5678", nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { violations <- err }))
	if err != nil {
		t.Fatal(err)
	}
	defer carol.Close()
	doors, err := carol.SubscribeSync("door.>")
	if err != nil {
		t.Fatal(err)
	}
	if err := carol.Publish("door.front", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := doors.NextMsg(10 * time.Second); err != nil {
		t.Error("door.front:", err)
	}
	if err := carol.Publish("window", nil); err != nil {
		t.Fatal(err)
	}
	if err := <-violations; !errors.Is(err, nats.ErrPermissionViolation) {
		t.Error("window:", err)
	}

	derek, err := connect("derek", "T0pS3cr3t")
	if err != nil {
		t.Fatal("whom the badges do not list:", err)
	}
	derek.Close()
	for user, password := range map[string]string{"carol": "T0pS3cr3t", "derek": "1234-5678", "mallory": "1234-5678"} {
		if nc, err := connect(user, password); !errors.Is(err, nats.ErrAuthorization) {
			t.Errorf("%s: %v", user, err)
			if err == nil {
				nc.Close()
			}
		}
	}
}
