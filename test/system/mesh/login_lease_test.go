//go:build integration

package mesh

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

var errStatus = errors.New("status 503")

// intercept makes f see each call first. Its error fails the call.
func (u *userService) intercept(f func(context.Context, *auth.Attempt) error) { u.before.Store(&f) }

// limitRate admits five calls a second without a burst, as nginx's limit_req does, and counts all calls.
func (u *userService) limitRate(refusal error) (calls *atomic.Int64) {
	var mu sync.Mutex
	var last time.Time
	calls = new(atomic.Int64)
	u.intercept(func(context.Context, *auth.Attempt) error {
		calls.Add(1)
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) < 200*time.Millisecond {
			return refusal
		}
		last = time.Now()
		return nil
	})
	return calls
}

func (s *serviceServer) loginMany(n int) (clients []*nats.Conn) {
	for i := range n {
		clients = append(clients, s.login(fmt.Sprint("u", i)))
	}
	return clients
}

func (s *serviceServer) reloadWith(old, replacement string) {
	s.Settings.Config = strings.Replace(s.Settings.Config, old, replacement, 1)
	s.Reload()
}

func TestAReloadKeepsToARateLimitAndClosesOnlyRemovedUsers(t *testing.T) {
	for name, refusal := range map[string]error{
		"plain failure":  errStatus,
		"throttled":      outage.Throttled(errStatus, 0),
		"asks for pause": outage.Throttled(errStatus, time.Second),
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s, n := startWithUserService(t, ""), testsize.Pick(150, 1000)
				clients, carol := s.loginMany(n), s.login("carol")
				local1, local2 := s.login("local1"), s.login("local2")
				s.service.removed.Store("carol", true)
				calls := s.service.limitRate(refusal)
				s.reloadWith(`cache: "1h"`, `grace: "20s"`)
				time.Sleep(time.Second)
				s.reloadWith("local2", "local3")
				time.Sleep(100 * time.Millisecond)
				expectConnected(t, local2, false)
				for i := range 10 {
					time.Sleep(1370 * time.Millisecond)
					clients = append(clients, s.login(fmt.Sprint("new", i)))
				}
				time.Sleep(time.Duration(n) * 600 * time.Millisecond)
				expectConnected(t, carol, false)
				total := calls.Load()
				time.Sleep(time.Minute)
				t.Logf("%d calls for %d clients", total, n)
				if total > int64(n*3/2+40) || calls.Load() != total {
					t.Errorf("%d calls for %d clients, and %d a minute later", total, n, calls.Load())
				}
				for _, nc := range append(clients, local1) {
					expectConnected(t, nc, true)
				}
			})
		})
	}
}

func TestReloadEndsAfterItsRechecksOrASecond(t *testing.T) {
	cases := map[time.Duration]bool{300 * time.Millisecond: false, 1500 * time.Millisecond: true}
	for delay, stillConnected := range cases {
		t.Run(delay.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startWithUserService(t, "")
				carol := s.login("carol")
				s.service.removed.Store("carol", true)
				s.service.intercept(func(context.Context, *auth.Attempt) error {
					time.Sleep(delay)
					return nil
				})
				s.Reload()
				if err := carol.Flush(); (err == nil) != stillConnected {
					t.Errorf("a round trip after the reload: %v", err)
				}
				time.Sleep(time.Second)
				expectConnected(t, carol, false)
			})
		})
	}
}

func TestRechecksHonourRetryAfterBeyondTheGracePeriod(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, calls := startWithUserService(t, ""), new(atomic.Int64)
		carol, dave := s.login("carol"), s.login("dave")
		s.service.intercept(func(context.Context, *auth.Attempt) error {
			calls.Add(1)
			return outage.Throttled(errStatus, 3*time.Minute)
		})
		s.Reload()
		time.Sleep(time.Second)
		calls.Store(0)
		s.Reload()
		time.Sleep(170 * time.Second)
		if n := calls.Load(); n > 0 {
			t.Errorf("%d calls during the pause", n)
		}
		s.service.before.Store(nil)
		s.service.removed.Store("carol", true)
		time.Sleep(15 * time.Second)
		expectConnected(t, carol, false)
		expectConnected(t, dave, true)
	})
}

func TestRechecksOfAHangingBackendEndWithTheConfiguredGrace(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		clients, local := s.loginMany(60), s.login("local1")
		s.service.intercept(func(ctx context.Context, _ *auth.Attempt) error {
			<-ctx.Done()
			return ctx.Err()
		})
		s.reloadWith(`cache: "1h"`, `grace: "30s"`)
		for _, want := range []bool{true, false} {
			time.Sleep(20 * time.Second)
			for _, nc := range clients {
				expectConnected(t, nc, want)
			}
			s.Reload() // which starts no new grace period
		}
		expectConnected(t, local, true)
	})
}

func TestRechecksThatFailForSomeUsersCloseNoOthers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		clients, carol := s.loginMany(60), s.login("carol")
		isBroken := func(user string) bool { return strings.HasPrefix(user, "u1") }
		s.service.intercept(func(_ context.Context, a *auth.Attempt) error {
			if isBroken(a.User) {
				return errStatus
			}
			return nil
		})
		s.service.removed.Store("carol", true)
		s.reloadWith(`cache: "1h"`, `recheck: "10s"`)
		time.Sleep(time.Minute)
		expectConnected(t, carol, false)
		time.Sleep(2 * time.Minute)
		for _, nc := range clients {
			expectConnected(t, nc, !isBroken(nc.Opts.User))
		}
	})
}

func TestRechecksOfAThrottledUserDelayNoRevocation(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, calls := startWithUserService(t, ""), new(atomic.Int64)
		carol, dave := s.login("carol"), s.login("dave")
		var busy []*nats.Conn
		for range 20 {
			busy = append(busy, s.login("busy"))
		}
		s.service.intercept(func(_ context.Context, a *auth.Attempt) error {
			if a.User != "busy" {
				return nil
			}
			calls.Add(1)
			return outage.Throttled(errStatus, time.Minute)
		})
		s.reloadWith(`cache: "1h"`, `recheck: "5s"`)
		time.Sleep(time.Second)
		calls.Store(0)
		s.service.removed.Store("carol", true)
		time.Sleep(10 * time.Second)
		expectConnected(t, carol, false)
		expectConnected(t, busy[0], true)
		if n := calls.Load(); n > 0 {
			t.Errorf("%d calls during the user's pause", n)
		}
		time.Sleep(10 * time.Minute)
		expectConnected(t, dave, true)
		for _, nc := range busy {
			expectConnected(t, nc, false)
		}
	})
}

func TestRechecksOfEverybodyPauseWhenSeveralUsersAreThrottled(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, calls := startWithUserService(t, ""), new(atomic.Int64)
		s.loginMany(40)
		s.service.intercept(func(context.Context, *auth.Attempt) error {
			calls.Add(1)
			return outage.Throttled(errStatus, time.Minute)
		})
		s.Reload()
		time.Sleep(5 * time.Second)
		calls.Store(0)
		time.Sleep(50 * time.Second)
		if n := calls.Load(); n > 0 {
			t.Errorf("%d calls during the pause", n)
		}
	})
}

func TestRechecksKeepTheirPaceWhenAThirdOfTheUsersFail(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		removed := s.loginMany(120)
		for i := range 60 {
			s.login(fmt.Sprint("broken", i))
		}
		s.service.intercept(func(_ context.Context, a *auth.Attempt) error {
			if strings.HasPrefix(a.User, "broken") {
				return errStatus
			}
			s.service.removed.Store(a.User, true)
			return nil
		})
		s.Reload()
		time.Sleep(90 * time.Second)
		for _, nc := range removed {
			expectConnected(t, nc, false)
		}
	})
}

func TestRechecksOfThreeServersLeaveASharedRateLimitToLogins(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		first := startWithUserService(t, "")
		servers := []*testcluster.Server{first.Server}
		for range 2 {
			s := first.cluster.Reserve()
			s.Drivers = first.Drivers
			s.Settings.Standalone = true
			s.Settings.Config = `auth: [{driver: service, recheck: "5s"}]`
			s.Start()
			servers = append(servers, s)
		}
		for i := range 60 {
			servers[i%3].Connect(nats.UserInfo(fmt.Sprint("u", i), "pw"))
		}
		first.service.limitRate(errStatus)
		first.reloadWith(`cache: "1h"`, `recheck: "5s"`)
		time.Sleep(20 * time.Second)
		refused := 0
		for i := range 100 {
			time.Sleep(3 * time.Second)
			s := servers[i%3]
			nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo("new", "pw"))
			if err != nil {
				refused++
				continue
			}
			nc.Close()
		}
		t.Logf("%d of 100 logins were refused", refused)
		if refused > 25 { // about 10 is usual
			t.Error("want at most 25")
		}
	})
}

func TestRechecksLeaveCallsToNewLogins(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const latency = 500 * time.Millisecond
		s := startWithUserService(t, "")
		clients := s.loginMany(40)
		s.service.intercept(func(context.Context, *auth.Attempt) error {
			time.Sleep(latency)
			return nil
		})
		s.reloadWith(`cache: "1h"`, `max_calls: 2, grace: "1s"`)
		time.Sleep(1100 * time.Millisecond)
		began := time.Now()
		s.login("new")
		if took := time.Since(began); took > latency+100*time.Millisecond {
			t.Errorf("the login took %v", took)
		}
		time.Sleep(30 * time.Second)
		for _, nc := range clients {
			expectConnected(t, nc, true)
		}
	})
}

// serveWith makes calls take turns at so many workers, each of which finishes a call even if its caller has left.
func (u *userService) serveWith(workers int, latency time.Duration) {
	busy := make(chan struct{}, workers)
	u.intercept(func(context.Context, *auth.Attempt) error {
		busy <- struct{}{}
		time.Sleep(latency)
		<-busy
		return nil
	})
}

func TestRechecksLeaveAServiceWithOneWorkerToNewLogins(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		clients, carol := s.loginMany(100), s.login("carol")
		s.service.removed.Store("carol", true)
		s.service.serveWith(1, 250*time.Millisecond)
		s.Reload()
		for i := range 20 {
			time.Sleep(time.Second)
			clients = append(clients, s.login(fmt.Sprint("new", i)))
		}
		time.Sleep(15 * time.Second)
		expectConnected(t, carol, false)
		for _, nc := range clients {
			expectConnected(t, nc, true)
		}
	})
}

func TestRechecksUseTheWorkersOfASlowService(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		clients := s.loginMany(150)
		for _, nc := range clients {
			s.service.removed.Store(nc.Opts.User, true)
		}
		s.service.serveWith(100, time.Second)
		s.Reload()
		time.Sleep(20 * time.Second)
		for _, nc := range clients {
			expectConnected(t, nc, false)
		}
	})
}

// expectUndisturbed checks that clients still have their first connection.
func expectUndisturbed(t *testing.T, clients ...*nats.Conn) {
	t.Helper()
	for _, nc := range clients {
		if reconnects := nc.Stats().Reconnects; !nc.IsConnected() || reconnects > 0 {
			t.Fatalf("%s is %v after %d reconnects: %v", nc.Opts.User, nc.Status(), reconnects, nc.LastError())
		}
	}
}

func TestUsersWhoMoveToABusyBackendStayConnected(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		var users []string
		for i := range 30 {
			users = append(users, fmt.Sprintf("{user: u%d, password: pw}", i))
			s.service.removed.Store(fmt.Sprint("u", i), true)
		}
		const last = "{user: local2, password: pw}"
		s.reloadWith(last, strings.Join(users, ", "))
		clients := s.loginMany(len(users))
		s.service.removed.Clear()
		s.service.serveWith(100, 20*time.Millisecond)
		s.Settings.Config = strings.Replace(s.Settings.Config, `cache: "1h"`, "max_calls: 2", 1)
		s.reloadWith(strings.Join(users, ", "), last)
		time.Sleep(10 * time.Second)
		expectUndisturbed(t, clients...)
	})
}

func TestARemovedUserIsClosedWithoutAnErrorDuringAnotherEntrysOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		local2, reported := s.login("local2"), make(chan error, 1)
		local2.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { reported <- err })
		s.service.down.Store(true)
		s.reloadWith("local2", "local3")
		time.Sleep(time.Second)
		expectConnected(t, local2, false)
		if len(reported) > 0 {
			t.Errorf("the client has got %v, which may end its reconnects", <-reported)
		}
	})
}

func TestAnEntryThatAReloadRenumbersKeepsItsUsersInTheQueue(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		clients, carol := s.loginMany(30), s.login("carol")
		s.service.removed.Store("carol", true)
		s.service.limitRate(errStatus)
		s.reloadWith("auth: [", `auth: [{driver: service, users: "door-*"}, `)
		time.Sleep(time.Second)
		s.Reload()
		time.Sleep(time.Minute)
		expectUndisturbed(t, clients...)
		expectConnected(t, carol, false)
	})
}

func TestAnExtendedExpiryAppliesDuringAnotherEntrysGracePeriod(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		s.service.ttl.Store(int64(20 * time.Second))
		s.reloadWith(`cache: "1h"`, `recheck: "5s"`)
		carol := s.login("carol")
		const unreachable = `{driver: http, config: {url: "http://127.0.0.1:1"}, grace: "1m"}`
		s.reloadWith("auth: [", "auth: ["+unreachable+", ")
		time.Sleep(50 * time.Second)
		expectUndisturbed(t, carol)
		time.Sleep(20 * time.Second)
		expectConnected(t, carol, false)
	})
}

func TestALeafNodeIsRecheckedByTheEntryThatLastAcceptedIt(t *testing.T) {
	for name, change := range map[string]struct{ user, old, new string }{
		"moved from the configuration": {"edge", "user: edge", "user: local2"},
		"entry renumbered":             {"other", "auth: [", `auth: [{driver: service, users: "door-*"}, `},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startWithUserService(t, "")
				s.service.removed.Store("edge", true)
				s.reloadWith("user: local2", "user: edge")
				s.reloadWith(`cache: "1h"`, `recheck: "5s"`)
				remote := fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s:pw@%s"}] }`, change.user, s.leafAddr)
				s.cluster.Add(testcluster.Settings{Standalone: true, Config: remote})
				expectLeafs := func(want int) {
					t.Helper()
					time.Sleep(11 * time.Second)
					if got := s.Node().Broker().Sessions().LeafCount("$G"); got != want {
						t.Fatalf("got %d leaf nodes, want %d", got, want)
					}
				}
				expectLeafs(1)
				s.service.removed.Clear()
				s.reloadWith(change.old, change.new)
				expectLeafs(1)
				s.service.removed.Store(change.user, true)
				expectLeafs(0)
			})
		})
	}
}

func TestRechecksOfEveryProtocolDoNotUseATicketAgain(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const mqttAddr, webAddr = "127.0.0.1:1883", "127.0.0.1:8080"
		s := startWithUserService(t, fmt.Sprintf(`jetstream { store_dir: %q }
			mqtt { listen: %q }
			websocket { listen: %q, no_tls: true }`, t.TempDir(), mqttAddr, webAddr))
		var used, rechecked sync.Map
		s.service.intercept(func(_ context.Context, a *auth.Attempt) error {
			time.Sleep(200 * time.Millisecond)
			if a.Recheck {
				rechecked.Store(a.User, true)
				return nil
			}
			_, again := used.Swap(a.User, true)
			if again {
				t.Errorf("the ticket of %s was used again", a.User)
			}
			return nil
		})
		s.cluster.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://edge:pw@%s"}] }`, s.leafAddr),
		})
		web, err := vnet.Connect("ws://"+webAddr, s.Dialer(), nats.UserInfo("web", "pw"))
		if err != nil {
			t.Fatal(err)
		}
		defer web.Close()
		device, err := vnet.Local().DialContext(t.Context(), "tcp", mqttAddr)
		if err != nil {
			t.Fatal(err)
		}
		defer device.Close()
		if _, err := io.WriteString(device, "\x10\x10\x00\x04MQTT\x04\x82\x00\x00\x00\x01c\x00\x01u"); err != nil {
			t.Fatal(err)
		}
		s.login("local1")
		time.Sleep(3 * time.Second)
		var during sync.WaitGroup
		during.Go(func() {
			time.Sleep(100 * time.Millisecond)
			s.Reload()
		})
		s.login("during")
		during.Wait()
		time.Sleep(time.Second)
		for _, user := range []string{"edge", "web", "u", "local1", "during"} {
			if _, found := rechecked.Load(user); !found {
				t.Errorf("%s was not checked again", user)
			}
		}
	})
}

func TestAFailingWebServiceLocksOutNoConfiguredUser(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, users := startWithWebUsers(t, `grace: "10s"`)
		s.reloadWith("}]", `}, {driver: userpass}]
			authorization { users: [{user: admin, password: pw}, {user: other, password: another}] }`)
		users.set("", 502)
		admin := s.login("admin")
		s.expectRefusal("other", "authentication unavailable")
		time.Sleep(time.Minute)
		expectConnected(t, admin, true)
		users.set("", 403)
		time.Sleep(3 * time.Second)
		expectConnected(t, admin, false)
	})
}
