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

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// userService is an authenticator whose users and availability a test changes. It passes on local users.
type userService struct {
	auth.NoAccounts
	auth.NoTick
	down    atomic.Bool
	removed sync.Map
	ttl     atomic.Int64                                               // the time.Duration for which it accepts a user; 0 means no limit
	before  atomic.Pointer[func(context.Context, *auth.Attempt) error] // see intercept
}

func (*userService) Describe() auth.Description {
	user := []auth.AttemptField{auth.ReadsUser}
	return auth.Description{
		Name: "service", Summary: "users of a test", Reads: user, CacheKey: user, Options: option.NewTable(),
		Capabilities: auth.Reevaluates,
	}
}

func (u *userService) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return u, nil
}

func (*userService) Close(context.Context) error { return nil }

func (u *userService) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if before := u.before.Load(); before != nil {
		if err := (*before)(ctx, a); err != nil {
			return auth.Verdict{}, err
		}
	}
	if u.down.Load() {
		return auth.Verdict{}, errors.New("the service is down")
	}
	if _, removed := u.removed.Load(a.User); removed || strings.HasPrefix(a.User, "local") {
		return auth.Verdict{}, nil
	}
	id := &auth.Identity{User: a.User, Key: a.User}
	if ttl := time.Duration(u.ttl.Load()); ttl > 0 {
		id.Expires = time.Now().Add(ttl)
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

// serviceServer is a server that asks a userService first, and then its configured users.
type serviceServer struct {
	*testcluster.Server
	t        *testing.T
	cluster  *testcluster.Cluster
	service  userService
	leafAddr string
}

func startWithUserService(t *testing.T, more string) *serviceServer {
	s := &serviceServer{t: t, cluster: testcluster.Start(t, testcluster.Options{})}
	s.Server = s.cluster.Reserve()
	s.leafAddr = s.ReserveLeafAddr()
	drivers := testcluster.Drivers()
	drivers.Auth = append(drivers.Auth, &s.service)
	s.Drivers = &drivers
	s.Settings.Standalone = true
	s.Settings.Config = fmt.Sprintf(`auth: [{driver: service, cache: "1h"}, {driver: userpass}]
		authorization { users: [{user: local1, password: pw}, {user: local2, password: pw}] }
		leafnodes { listen: %q }
		%s`, s.leafAddr, more)
	s.Start()
	return s
}

func (s *serviceServer) login(user string) *nats.Conn { return s.Connect(nats.UserInfo(user, "pw")) }

func (s *serviceServer) expectRefusal(user, want string) {
	s.t.Helper()
	nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo(user, "pw"))
	if err == nil {
		nc.Close()
	}
	if err == nil || !strings.Contains(strings.ToLower(err.Error()), want) {
		s.t.Errorf("the login of %s: got %v, want %q", user, err, want)
	}
}

func expectConnected(t *testing.T, nc *nats.Conn, want bool) {
	t.Helper()
	if nc.IsConnected() != want {
		t.Errorf("%s is %v", nc.Opts.User, nc.Status())
	}
}

func TestAnUnchangedConfigurationStillRechecksUsersAtAReload(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		carol, dave := s.login("carol"), s.login("dave")
		s.service.removed.Store("carol", true)
		s.Reload()
		time.Sleep(time.Second)
		expectConnected(t, carol, false)
		expectConnected(t, dave, true)
		s.expectRefusal("carol", "authorization violation")
	})
}

func TestClientsReturnAfterARestartDuringAnOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		var clients []*nats.Conn
		for i := range testsize.Pick(20, 1000) {
			nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo(fmt.Sprint("u", i), "pw"))
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
			clients = append(clients, nc)
		}
		s.service.down.Store(true)
		s.Stop()
		s.Start()
		time.Sleep(10 * time.Second)
		s.expectRefusal("new", "authentication unavailable")
		expectConnected(t, clients[0], false)
		s.service.down.Store(false)
		time.Sleep(10 * time.Second)
		for _, nc := range clients {
			expectConnected(t, nc, true)
		}
	})
}

func TestLiveConnectionsOutlastAShortOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		carol, dave := s.login("carol"), s.login("dave")
		local1, local2 := s.login("local1"), s.login("local2")
		s.service.down.Store(true)
		s.service.removed.Store("carol", true)
		s.Settings.Config = strings.Replace(s.Settings.Config, "local2", "local3", 1)
		s.Reload()
		time.Sleep(time.Minute)
		expectConnected(t, carol, true)
		expectConnected(t, local1, true)
		expectConnected(t, local2, false) // its own authenticator has decided

		s.service.down.Store(false)
		time.Sleep(3 * time.Second)
		expectConnected(t, carol, false)
		time.Sleep(5 * time.Minute)
		expectConnected(t, dave, true)
		expectConnected(t, local1, true)
	})
}

func TestALongOutageClosesConnectionsUntilItEnds(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithUserService(t, "")
		s.cluster.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://edge:pw@%s"}] }`, s.leafAddr),
		})
		leafCount := func(want int) error {
			if got := s.Node().Broker().Sessions().LeafCount("$G"); got != want {
				return fmt.Errorf("%d leaf nodes, want %d", got, want)
			}
			return nil
		}
		poll.Until(t, func() error { return leafCount(1) })
		dave := s.login("dave")
		s.service.down.Store(true)
		s.Reload()
		time.Sleep(time.Minute)
		if err := leafCount(1); err != nil {
			t.Error("within the grace period:", err)
		}
		time.Sleep(70 * time.Second)
		if err := leafCount(0); err != nil {
			t.Error("after the grace period:", err)
		}
		expectConnected(t, dave, false)
		if err := dave.LastError(); err != nil && !errors.Is(err, io.EOF) {
			t.Errorf("the client has got %v, which may end its reconnects", err)
		}
		s.service.down.Store(false)
		poll.Until(t, func() error { return leafCount(1) })
	})
}

func TestMQTTClientsAreToldThatTheServerIsUnavailable(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const address, serverUnavailable = "127.0.0.1:1883", 3
		mqtt := fmt.Sprintf("jetstream { store_dir: %q }\nmqtt { listen: %q }", t.TempDir(), address)
		s := startWithUserService(t, mqtt)
		s.service.down.Store(true)
		conn, err := vnet.Local().DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "\x10\x10\x00\x04MQTT\x04\x82\x00\x00\x00\x01c\x00\x01u"); err != nil {
			t.Fatal(err)
		}
		if connack, err := io.ReadAll(conn); len(connack) != 4 || connack[3] != serverUnavailable {
			t.Errorf("got % x, %v; want a CONNACK with the code %d", connack, err, serverUnavailable)
		}
	})
}
