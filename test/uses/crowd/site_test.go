//go:build integration

package crowd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	mqttAddr, monitorAddr = "127.0.0.1:1883", "127.0.0.1:8222"
	// allowedCalls is that of the driver sql with its defaults.
	allowedCalls = 4
	// The backend has its fault for subjects and users that contain this.
	faulty = "bad"
)

// A fault is what the backend does instead of answering in time.
type fault string

const (
	healthy fault = "healthy"
	slow    fault = "slow"
	failing fault = "failing"
	hanging fault = "hanging"
)

// backend accepts every login with the list authorize, or with its static twin if the name begins with "static". It
// allows all subjects but those that contain "closed" and those that were banned.
type backend struct {
	auth.NoAccounts
	auth.NoTick
	host host.Host

	mu            sync.Mutex
	distance      time.Duration
	fault         fault
	isDown        bool // every question fails
	banned        string
	asked         []string
	running, peak int
}

func (*backend) Describe() auth.Description {
	return auth.Description{
		Name: "rooms", Options: option.NewTable(), Reads: []auth.AttemptField{auth.ReadsUser},
		Capabilities: auth.Authorizes | auth.Reevaluates,
	}
}

func (b *backend) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	b.host = h
	return b, nil
}

func (*backend) Close(context.Context) error { return nil }

func (*backend) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	rooms := auth.Subjects{Authorize: []string{"room.>"}}
	if strings.HasPrefix(a.User, "static") {
		rooms = auth.Subjects{Allow: []string{"room.>"}, Deny: []string{"room.closed.>"}}
	}
	id := &auth.Identity{User: a.User, Permissions: &auth.Permissions{Publish: rooms, Subscribe: rooms}}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

func (b *backend) Authorize(ctx context.Context, r *auth.Request) (auth.Decision, error) {
	b.mu.Lock()
	b.asked = append(b.asked, r.Subject)
	b.running++
	b.peak = max(b.peak, b.running)
	distance, fault, banned, isDown := b.distance, b.fault, b.banned, b.isDown
	b.mu.Unlock()
	defer b.change(func() { b.running-- })
	time.Sleep(distance)
	if isDown {
		return auth.Decision{}, errors.New("the backend is down")
	}
	if strings.Contains(r.Subject+r.User, faulty) {
		switch fault {
		case slow:
			time.Sleep(1500 * time.Millisecond)
		case failing:
			return auth.Decision{}, errors.New("the row is damaged")
		case hanging:
			<-ctx.Done()
			return auth.Decision{}, ctx.Err()
		}
	}
	if strings.Contains(r.Subject, "closed") || r.Subject == banned {
		return auth.Decision{Outcome: auth.Reject}, nil
	}
	return auth.Decision{Outcome: auth.Accept}, nil
}

func (b *backend) change(apply func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	apply()
}

// set changes the backend's behaviour, and starts its counts again.
func (b *backend) set(distance time.Duration, f fault) {
	b.change(func() {
		b.distance = distance
		b.fault = f
		b.asked = nil
		b.peak = 0
	})
}

// questions counts those about subjects that begin with prefix.
func (b *backend) questions(prefix string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, subject := range b.asked {
		if strings.HasPrefix(subject, prefix) {
			n++
		}
	}
	return n
}

// site is a server whose logins and subjects the backend decides.
type site struct {
	*testcluster.Server
	*backend
	t *testing.T
}

// withSite runs a test in virtual time. options are added to the backend's entry.
func withSite(t *testing.T, options string, test func(*testing.T, *site)) {
	vnet.Test(t, func(t *testing.T) {
		s := &site{backend: new(backend), t: t, Server: testcluster.Start(t, testcluster.Options{}).Reserve()}
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Auth = append(s.Drivers.Auth, s.backend)
		s.Settings.Standalone = true
		s.Settings.Config = fmt.Sprintf(`jetstream { store_dir: %q }, mqtt { listen: %q }, http: %q
			mappings { room.alias: room.mapped }
			auth: [{ driver: rooms, max_calls: %d, %s }]`, t.TempDir(), mqttAddr, monitorAddr, 2*allowedCalls, options)
		s.Start()
		t.Cleanup(s.Stop)
		test(t, s)
	})
}

func (s *site) client(user string) *wire.Conn {
	return wire.Ready(s.t, s.Addr, fmt.Sprintf(`"user":%q`, user))
}

// timeJoin returns how long a new connection takes to subscribe to a healthy room.
func (s *site) timeJoin(user string) time.Duration {
	c, began := s.client(user), time.Now()
	defer c.Close()
	c.Send("SUB room.lobby 1\r\n")
	c.Sync()
	return time.Since(began)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
