package differential

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

const mixedAccounts = `system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}], exports: [{service: "$SYS.DEBUG.SUBSCRIBERS"}] }
  SHOP { users: [{user: shop, password: p}], exports: [{service: "price.*"}, {stream: "news.*"}] }
  DESK { users: [{user: desk, password: p}], imports: [
    {service: {account: SHOP, subject: "price.*"}}, {stream: {account: SHOP, subject: "news.*"}, prefix: shop}
    {service: {account: SYS, subject: "$SYS.DEBUG.SUBSCRIBERS"}} ] }
  ONE { users: [{user: one, password: p}], limits { max_connections: 1 } }
}
`

// clusterSlot is a place in a cluster that either program can fill.
type clusterSlot struct {
	*server.Server
	listen, route string
	options, user string // of the cluster block, and "user:password@" for its routes
}

func newSlot(t *testing.T) *clusterSlot {
	return &clusterSlot{listen: freeport.Addr(t), route: freeport.Addr(t)}
}

func (s *clusterSlot) start(t *testing.T, program, config string, routes ...*clusterSlot) {
	t.Helper()
	var urls []string
	for _, r := range routes {
		urls = append(urls, strconv.Quote("nats://"+s.user+r.route))
	}
	config += fmt.Sprintf("\ncluster { name: C1, listen: %q, routes: [%s]\n%s }\n",
		s.route, strings.Join(urls, ","), s.options)
	s.Server = server.Start(t, server.Options{Program: program, Config: config, Listen: s.listen})
	s.WaitFor("Listening for route connections")
}

func (s *clusterSlot) as(t *testing.T, user string) *nats.Conn {
	t.Helper()
	return natsgo.Connect(t, s.URL(user+":p"), nats.NoReconnect())
}

// inBothRoles runs a test with Trellis as the first server, and again as the second.
func inBothRoles(t *testing.T, test func(t *testing.T, first, second string)) {
	for name, programs := range map[string][2]string{
		"Trellis first": {server.Binary(t), referenceBinary}, "nats-server first": {referenceBinary, server.Binary(t)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, programs[0], programs[1])
		})
	}
}

// eventually polls until check succeeds.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(server.Patience)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// awaitResponse repeats a request until the response contains want.
func awaitResponse(t *testing.T, nc *nats.Conn, subject, body, want string) {
	t.Helper()
	eventually(t, func() error {
		m, err := nc.Request(subject, []byte(body), time.Second)
		if err == nil && !strings.Contains(string(m.Data), want) {
			err = fmt.Errorf("got %s, want %s", m.Data, want)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		return nil
	})
}

func awaitActiveServers(t *testing.T, sys *nats.Conn, n int) {
	t.Helper()
	awaitResponse(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".STATSZ", "", fmt.Sprint(`"active_servers":`, n))
}

func TestMixedCluster(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		a, b := newSlot(t), newSlot(t)
		a.start(t, first, mixedAccounts)
		b.start(t, second, mixedAccounts, a)
		for i, way := range [][2]*clusterSlot{{a, b}, {b, a}} {
			near, far, token := way[0], way[1], strconv.Itoa(i)
			sys, desk, shop := near.as(t, "sys"), near.as(t, "desk"), far.as(t, "shop")
			awaitActiveServers(t, sys, 2)
			filter := fmt.Sprintf(`{"server_name":%q}`, shop.ConnectedServerName())
			awaitResponse(t, sys, "$SYS.REQ.SERVER.PING.VARZ", filter, `"remotes":1`)

			news := natsgo.Subscribe(t, desk, "shop.news."+token)
			if _, err := shop.QueueSubscribe("price."+token, "q", func(m *nats.Msg) {
				_ = shop.Publish("news."+token, m.Data) // a failure shows as a missing message
				_ = m.Respond([]byte("42"))
			}); err != nil {
				t.Fatal(err)
			}
			awaitResponse(t, desk, "price."+token, "tea", "42")
			natsgo.Expect(t, news, news.Subject, "tea")

			natsgo.Subscribe(t, far.as(t, "desk"), news.Subject)
			awaitResponse(t, desk, "$SYS.DEBUG.SUBSCRIBERS", news.Subject, "2")
		}
		sys := a.as(t, "sys")
		b.Stop()
		awaitActiveServers(t, sys, 1)
	})
}

func TestMixedClusterSharesConnectionLimit(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		a, b := newSlot(t), newSlot(t)
		a.start(t, first, mixedAccounts)
		b.start(t, second, mixedAccounts, a)
		for _, s := range []*clusterSlot{a, b} {
			awaitActiveServers(t, s.as(t, "sys"), 2)
		}
		holder := a.as(t, "one")
		login := func() error {
			nc, err := nats.Connect(b.URL("one:p"), nats.NoReconnect())
			if err == nil {
				nc.Close()
			}
			return err
		}
		eventually(t, func() error {
			if !holder.IsConnected() { // closed as excess, because a login overtook its report
				nc, err := nats.Connect(a.URL("one:p"), nats.NoReconnect())
				if err != nil {
					return err
				}
				holder = nc
			}
			if err := login(); err == nil || !strings.Contains(err.Error(), "maximum account active connections") {
				return fmt.Errorf("a second login gave %v", err)
			}
			return nil
		})
		holder.Close()
		eventually(t, login)
	})
}

func TestMixedClusterSharesJWTs(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		r := realm.New(t)
		app, a, b, cache := r.Account("APP"), newSlot(t), newSlot(t), newSlot(t)
		full := r.Config(`{ type: full, dir: jwt, interval: "200ms" }`, r.System)
		a.start(t, first, full)
		admin := r.System.User().Option()
		awaitResponse(t, natsgo.Connect(t, a.URL(""), admin), "$SYS.REQ.CLAIMS.UPDATE", app.JWT(), "jwt updated")
		cache.start(t, second, r.Config(`{ type: cache, dir: jwt }`, r.System), a)
		eventually(t, func() error {
			nc, err := nats.Connect(cache.URL(""), app.User().Option())
			if err == nil {
				nc.Close()
			}
			return err
		})
		cache.Stop()
		b.start(t, second, full, a)
		sys := natsgo.Connect(t, b.URL(""), admin)
		eventually(t, func() error {
			var list struct {
				Server struct{ ID string }
				Data   []string
			}
			m, err := sys.Request("$SYS.REQ.CLAIMS.LIST", nil, time.Second)
			if err == nil {
				err = json.Unmarshal(m.Data, &list)
			}
			if err != nil || list.Server.ID != sys.ConnectedServerId() || len(list.Data) != 2 {
				return fmt.Errorf("listed %+v, %v", list, err)
			}
			return nil
		})
	})
}

func TestServersAreReplacedOneByOneUnderLoad(t *testing.T) {
	t.Parallel()
	slots := []*clusterSlot{newSlot(t), newSlot(t), newSlot(t)}
	var urls []string
	for _, s := range slots {
		s.start(t, referenceBinary, mixedAccounts, slots...)
		urls = append(urls, s.URL(""))
	}
	// Each slot has a publisher and a subscriber that return to it, so every pair of programs carries traffic.
	var received [3][3]atomic.Int64 // by subscriber and publisher
	var publishers sync.WaitGroup
	options := []nats.Option{
		nats.UserInfo("shop", "p"), nats.MaxReconnects(-1), nats.ReconnectWait(10 * time.Millisecond),
		nats.IgnoreDiscoveredServers(), nats.ReconnectBufSize(-1),
	}
	for i, url := range urls {
		nc := natsgo.Connect(t, url, options...)
		var last [3]int
		if _, err := nc.Subscribe("load", func(m *nats.Msg) {
			var from, n int
			if _, err := fmt.Sscan(string(m.Data), &from, &n); err != nil || n <= last[from] {
				t.Errorf("subscriber %d got %q after %v", i, m.Data, last)
			}
			last[from] = n
			received[i][from].Add(1)
		}); err != nil {
			t.Fatal(err)
		}
		publishers.Go(func() {
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for n := 1; t.Context().Err() == nil; n++ {
				<-tick.C
				_ = nc.Publish("load", fmt.Append(nil, i, n)) // fails while its server is down
			}
		})
	}
	t.Cleanup(publishers.Wait)
	for _, program := range []string{server.Binary(t), referenceBinary} {
		for _, s := range slots {
			s.Stop()
			s.start(t, program, mixedAccounts, slots...)
			for to := range slots {
				for from := range slots {
					want := received[to][from].Load() + 10
					eventually(t, func() error {
						if received[to][from].Load() < want {
							return fmt.Errorf("no messages from slot %d to slot %d", from, to)
						}
						return nil
					})
				}
			}
		}
	}
}
