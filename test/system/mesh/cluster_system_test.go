//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// serviceAccounts has one user per account, named like it in lower case.
const serviceAccounts = `system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}], exports: [{service: "$SYS.DEBUG.SUBSCRIBERS"}] }
  APP { users: [{user: app, password: p}], imports: [{service: {account: SYS, subject: "$SYS.DEBUG.SUBSCRIBERS"}}] }
  FEW { users: [{user: few, password: p}], limits { max_connections: 3 } }
}
`

func startServices(t *testing.T, servers int, config string) *testcluster.Cluster {
	t.Helper()
	return testcluster.Start(t, testcluster.Options{Servers: servers, Config: config})
}

// systemResponse is the envelope of system responses.
type systemResponse struct {
	Server struct{ Name, Cluster string }
	Data   json.RawMessage
	Statsz struct {
		Active int `json:"active_servers"`
		Routes []struct{ Name string }
	}
}

func decode[T any](t *testing.T, data []byte) (v T) {
	t.Helper()
	if err := json.Unmarshal(data, &v); err != nil {
		t.Fatalf("%v in %s", err, data)
	}
	return v
}

func request(t *testing.T, nc *nats.Conn, subject, body string) []byte {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), testcluster.Patience)
	if err != nil {
		t.Fatalf("request on %s: %v", subject, err)
	}
	return m.Data
}

// awaitActive waits until a server reports n active servers.
func awaitActive(t *testing.T, s *member, n int) {
	t.Helper()
	nc := s.Connect(as("sys"))
	defer nc.Close()
	poll.Until(t, func() error {
		r := decode[systemResponse](t, request(t, nc, "$SYS.REQ.SERVER."+s.ID()+".STATSZ", ""))
		if r.Statsz.Active != n {
			return fmt.Errorf("%s knows %d active servers, want %d", s.Name, r.Statsz.Active, n)
		}
		return nil
	})
}

func awaitAllActive(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, s := range c.Servers {
		awaitActive(t, s, len(c.Servers))
	}
}

// gather returns the responses of all servers to a request. A server answers in order, so its responses are complete
// once it has answered the request on barrier that follows.
func gather(t *testing.T, nc *nats.Conn, servers int, subject, body, barrier string) (all []systemResponse) {
	t.Helper()
	inbox := nats.NewInbox()
	sub := natsgo.Subscribe(t, nc, inbox+".*")
	defer sub.Unsubscribe()
	if err := nc.PublishRequest(subject, inbox+".r", []byte(body)); err != nil {
		t.Fatal(err)
	}
	if err := nc.PublishRequest(barrier, inbox+".end", []byte(`{"include_unused":true}`)); err != nil {
		t.Fatal(err)
	}
	for servers > 0 {
		m, err := sub.NextMsg(testcluster.Patience)
		if err != nil {
			t.Fatalf("%d servers did not answer: %v", servers, err)
		}
		if m.Subject == inbox+".end" {
			servers--
		} else {
			all = append(all, decode[systemResponse](t, m.Data))
		}
	}
	return all
}

const (
	systemBarrier  = "$SYS.REQ.SERVER.PING.IDZ"
	accountBarrier = "$SYS.REQ.ACCOUNT.PING.STATZ"
)

func expectServers(t *testing.T, responses []systemResponse, want ...string) {
	t.Helper()
	var names []string
	for _, r := range responses {
		names = append(names, r.Server.Name)
	}
	if slices.Sort(names); !slices.Equal(names, want) {
		t.Errorf("answered by %v, want %v", names, want)
	}
}

func TestSystemRequests(t *testing.T) { vnet.Test(t, testSystemRequests) }

func testSystemRequests(t *testing.T) {
	c := startServices(t, 3, serviceAccounts)
	awaitAllActive(t, c)
	sys := c.Servers[0].Connect(as("sys"))
	t.Run("every server answers PING with its cluster and routes", func(t *testing.T) {
		all := gather(t, sys, 3, "$SYS.REQ.SERVER.PING", "", systemBarrier)
		expectServers(t, all, "n1", "n2", "n3")
		for _, r := range all {
			if r.Server.Cluster != testcluster.Name || r.Statsz.Active != 3 || len(r.Statsz.Routes) != 8 {
				t.Errorf("got %+v", r)
			}
		}
	})
	t.Run("filters select servers", func(t *testing.T) {
		for filter, want := range map[string][]string{
			`{"cluster":"C1"}`: {"n1", "n2", "n3"}, `{"cluster":"C2"}`: nil, `{"server_name":"n3"}`: {"n3"},
		} {
			expectServers(t, gather(t, sys, 3, "$SYS.REQ.SERVER.PING.VARZ", filter, systemBarrier), want...)
		}
	})
	t.Run("connection events cross routes", func(t *testing.T) {
		events := natsgo.Subscribe(t, sys, "$SYS.ACCOUNT.FEW.CONNECT")
		c.Servers[2].AwaitInterest("SYS", events.Subject, 1)
		c.Servers[2].Connect(as("few"))
		m, err := events.NextMsg(testcluster.Patience)
		if err != nil {
			t.Fatal(err)
		}
		expectServers(t, []systemResponse{decode[systemResponse](t, m.Data)}, "n3")
	})
	first, second := c.Servers[0].Connect(as("app")), c.Servers[1].Connect(as("app"))
	t.Run("an account's pings reach every server", func(t *testing.T) {
		expectServers(t, gather(t, first, 3, "$SYS.REQ.ACCOUNT.PING.CONNZ", "", accountBarrier), "n1", "n2", "n3")
		expectServers(t, gather(t, first, 3, "$SYS.REQ.ACCOUNT.PING.STATZ", "", accountBarrier), "n1", "n2")
	})
	t.Run("only the client's server answers USER.INFO", func(t *testing.T) {
		natsgo.Subscribe(t, c.Servers[0].Connect(as("sys")), "$SYS.REQ.USER.>") // draws the request across
		c.Servers[1].AwaitInterest("SYS", "$SYS.REQ.USER.>", 1)
		expectServers(t, gather(t, second, 3, "$SYS.REQ.USER.INFO", "", accountBarrier), "n2")
	})
	t.Run("subscribers are counted on all servers", func(t *testing.T) {
		for _, nc := range []*nats.Conn{first, second, second} {
			natsgo.Subscribe(t, nc, "orders.*")
		}
		if _, err := second.QueueSubscribeSync("orders.new", "q"); err != nil {
			t.Fatal(err)
		}
		for query, want := range map[string]string{"orders.new": "4", "orders.new q": "1", "other": "0"} {
			poll.Until(t, func() error {
				if got := string(request(t, first, "$SYS.DEBUG.SUBSCRIBERS", query)); got != want {
					return fmt.Errorf("%q has %s subscribers, want %s", query, got, want)
				}
				return nil
			})
		}
	})
	t.Run("a malformed report is logged and ignored", func(t *testing.T) {
		natsgo.Publish(t, sys, "$SYS.SERVER.X.STATSZ", "{}")
		c.Servers[1].Log.Await(`Ignoring a malformed server report on "$SYS.SERVER.X.STATSZ": no server ID`)
		awaitActive(t, c.Servers[1], 3)
	})
}

func TestActiveServers(t *testing.T) { vnet.Test(t, testActiveServers) }

func testActiveServers(t *testing.T) {
	t.Run("spec 04 #83 servers that leave stop counting", func(t *testing.T) {
		c := startServices(t, 3, serviceAccounts+`lame_duck_duration: "2m", lame_duck_grace_period: "1m"`)
		a, b, d := c.Servers[0], c.Servers[1], c.Servers[2]
		awaitAllActive(t, c)
		sys := a.Connect(as("sys"))
		d.Stop()
		awaitActive(t, a, 2)

		b.Connect(as("app")) // keeps the server, and its routes, up during the grace period
		go b.Node().LameDuck()
		awaitActive(t, a, 1)
		barrier := "$SYS.REQ.SERVER." + b.ID() + ".IDZ"
		expectServers(t, gather(t, sys, 1, "$SYS.REQ.SERVER.PING", `{"server_name":"n2"}`, barrier))
	})
	t.Run("a silent server is dropped", func(t *testing.T) {
		clock := clocktest.New()
		c := testcluster.Start(t, testcluster.Options{Servers: 1, Clock: clock,
			Config: serviceAccounts + "ping_max: 10000"})
		s, before := c.Servers[0], clock.Now()
		sys := s.Connect(as("sys"))
		natsgo.Publish(t, sys, "$SYS.SERVER.FAR.STATSZ", `{"server":{"id":"FAR"},"statsz":{}}`)
		awaitActive(t, s, 2)
		poll.Until(t, func() error {
			vnet.Elapse(clock, 10*time.Second)
			if r := decode[systemResponse](t, request(t, sys, "$SYS.REQ.SERVER.PING", "")); r.Statsz.Active != 1 {
				return fmt.Errorf("%d active servers", r.Statsz.Active)
			}
			return nil
		})
		if silent := clock.Now().Sub(before); silent < 150*time.Second {
			t.Errorf("dropped after %v", silent)
		}
	})
	t.Run("a server counts again when its link heals", func(t *testing.T) {
		c := startServices(t, 2, serviceAccounts)
		awaitAllActive(t, c)
		link := c.Link(c.Servers[0], c.Servers[1])
		link.Cut()
		awaitActive(t, c.Servers[0], 1)
		link.Heal()
		awaitAllActive(t, c)
	})
}
