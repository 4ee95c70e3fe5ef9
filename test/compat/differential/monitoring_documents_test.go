//go:build unix

package differential

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// tenancy is the accounts of a monitored server, and the logins of their users.
type tenancy struct {
	config                      string
	account                     string // has JetStream, exports, imports and a mapping
	sys, tenant, other, refused nats.Option
	leaf                        func(t *testing.T, address string) (url, remote string)
	queries                     []string // beyond monitoringQueries
}

func configuredTenancy(*testing.T) tenancy {
	return tenancy{
		config: `system_account: SYS
			accounts {
			  SYS { users: [{user: sys, password: p}] }
			  SHOP {
			    users: [{user: shop, password: p, permissions: {publish: {deny: secret}}}]
			    jetstream { max_file: 1MB, max_mem: 1MB }
			    exports: [{service: "work.*", latency: timing}, {stream: "news.>", accounts: [DESK]}]
			    imports: [{stream: {account: DESK, subject: "desk.*"}, to: "in.*"}]
			    mappings { "old.*": "new.$1" }
			  }
			  DESK {
			    users: [{user: desk, password: p}], exports: [{stream: "desk.*"}]
			    imports: [{service: {account: SHOP, subject: "work.*"}, share: true}]
			  }
			}`,
		account: "SHOP", sys: nats.UserInfo("sys", "p"), tenant: nats.UserInfo("shop", "p"),
		other: nats.UserInfo("desk", "p"), refused: nats.UserInfo("shop", "wrong"),
		leaf: func(_ *testing.T, address string) (string, string) { return "nats://shop:p@" + address, "" },
	}
}

func operatorTenancy(t *testing.T) tenancy {
	r := realm.New(t)
	shop, desk := r.Account("SHOP"), r.Account("DESK")
	shop.Claims.Tags.Add("tier:gold")
	shop.Claims.Limits.MemoryStorage, shop.Claims.Limits.DiskStorage = 1<<20, 1<<20
	private := &jwt.Export{Subject: "news.>", Type: jwt.Stream, TokenReq: true}
	private.RevokeAt(desk.Public, time.Now())
	shop.Claims.Exports.Add(private, &jwt.Export{
		Subject: "work.*", Type: jwt.Service, Latency: &jwt.ServiceLatency{Sampling: 100, Results: "timing"},
	})
	shop.Claims.Imports.Add(&jwt.Import{
		Account: desk.Public, Subject: "desk.*", LocalSubject: "in.*", Type: jwt.Stream,
	})
	shop.Claims.AddMapping("old.*", jwt.WeightedMapping{Subject: "new.$1"})
	desk.Claims.Exports.Add(&jwt.Export{Subject: "desk.*", Type: jwt.Stream})
	desk.Claims.Imports.Add(&jwt.Import{Account: shop.Public, Subject: "work.*", Type: jwt.Service, Share: true})
	user := shop.UserBy(shop.SigningKey(), func(u *jwt.UserClaims) {
		u.Name = "ann"
		u.Tags.Add("team:a")
		u.Pub.Deny.Add("secret")
	})
	revoked := shop.User()
	shop.Claims.Revoke(revoked.Public)
	return tenancy{
		config:  r.Config("{ type: full, dir: jwt }", r.System, shop, desk),
		account: shop.Public, sys: r.System.User().Option(), tenant: user.Option(), other: desk.User().Option(),
		refused: revoked.Option(),
		leaf: func(t *testing.T, address string) (string, string) {
			return "nats://" + address, fmt.Sprintf("credentials: %q", credentialsFile(t, user))
		},
		queries: []string{"CLAIMS.LIST", "CLAIMS.UPDATE " + desk.JWT(), "CLAIMS.UPDATE text", "CLAIMS.DELETE text"},
	}
}

func credentialsFile(t *testing.T, user *realm.User) string {
	t.Helper()
	seed, err := user.Seed()
	if err != nil {
		t.Fatal(err)
	}
	text, err := jwt.FormatUserConfig(user.JWT, seed)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "user.creds")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// eventLog collects the fields of events, by subject and by the name of the client that they are about.
type eventLog struct {
	mu     sync.Mutex // guards events
	events map[string]fieldSet
}

func (l *eventLog) watch(t *testing.T, nc *nats.Conn, account string, subjects ...string) {
	t.Helper()
	for _, subject := range subjects {
		_, err := nc.Subscribe(subject, func(m *nats.Msg) {
			name := strings.ReplaceAll(withoutVariableParts(m.Subject), account, "ACC")
			if client := field(decode(m.Data), "client", "name"); client != missing {
				name += fmt.Sprint(" ", client)
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.events[name] = fieldsOf(m.Data)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	natsgo.Flush(t, nc)
}

// latest waits for an event, and returns the fields of the last one of its name.
func (l *eventLog) latest(t *testing.T, name string) (fields fieldSet) {
	t.Helper()
	eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if fields = l.events[name]; fields == nil {
			return fmt.Errorf("no event %q among %q", name, slices.Sorted(maps.Keys(l.events)))
		}
		return nil
	})
	return fields
}

// busyServer is a single server with open and closed connections, a leaf node, a stream and a consumer.
type busyServer struct {
	observed
	hub, spoke *server.Server
	spokeSite  string
	log        *eventLog
}

func startBusyServer(t *testing.T, program string, a tenancy) *busyServer {
	t.Helper()
	site, webSocket, spokeSite := freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)
	hub, address := startHub(t, program, a.config+fmt.Sprintf(`
		server_name: hub, server_tags: [a], server_metadata { b: c }, http: %q
		lame_duck_grace_period: "1s", lame_duck_duration: "30s"
		jetstream { store_dir: data, max_mem: 64MB, max_file: 64MB }
		websocket { listen: %q, no_tls: true }, mqtt { listen: "127.0.0.1:-1" }`, site, webSocket), "")
	hub.WaitFor("Server is ready")
	connect := func(url, name string, login nats.Option) *nats.Conn {
		return natsgo.Connect(t, url, login, nats.Name(name), nats.NoReconnect())
	}
	s := &busyServer{hub: hub, spokeSite: "http://" + spokeSite, log: &eventLog{events: make(map[string]fieldSet)}}
	s.site = "http://" + site
	s.sys = connect(hub.URL(""), "sys", a.sys)
	s.log.watch(t, s.sys, a.account, "$SYS.ACCOUNT.>", "$SYS.SERVER.>")
	s.tenant = connect(hub.URL(""), "app", a.tenant)
	s.log.watch(t, s.tenant, a.account, "timing", "$SYS.ACCOUNT.CLIENT.AUTH.ERR")
	connect("ws://"+webSocket, "browser", a.tenant)
	connect(hub.URL(""), "gone", a.tenant).Close()
	if nc, err := nats.Connect(hub.URL(""), a.refused, nats.Name("refused")); err == nil {
		nc.Close()
		t.Fatal("a wrong login was accepted")
	}
	url, remote := a.leaf(t, address)
	s.spoke = startSpoke(t, program, fmt.Sprintf("server_name: spoke, http: %q", spokeSite), url, remote)
	natsgo.Subscribe(t, natsgo.Connect(t, s.spoke.URL("")), "far")

	if _, err := s.tenant.QueueSubscribe("work.*", "q", func(m *nats.Msg) { _ = m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
	awaitResponse(t, s.tenant, apiPrefix+"STREAM.CREATE.ORDERS", `{"name":"ORDERS"}`, "did_create")
	awaitResponse(t, s.tenant, "ORDERS", "x", "seq")
	awaitResponse(t, s.tenant, apiPrefix+"CONSUMER.CREATE.ORDERS.C",
		`{"stream_name":"ORDERS","config":{"durable_name":"C","ack_policy":"explicit"}}`, "num_pending")
	awaitResponse(t, connect(hub.URL(""), "desk", a.other), "work.a", "x", "x")
	return s
}

// systemEvents are the names of the events of a busy server, whose leaf node has left.
var systemEvents = []string{
	"$SYS.ACCOUNT.ACC.CONNECT app", "$SYS.ACCOUNT.ACC.CONNECT browser", "$SYS.ACCOUNT.ACC.CONNECT spoke",
	"$SYS.ACCOUNT.ACC.DISCONNECT gone", "$SYS.ACCOUNT.ACC.DISCONNECT spoke", "$SYS.ACCOUNT.ACC.SERVER.CONNS",
	"$SYS.SERVER.ACCOUNT.ACC.CONNS", "$SYS.SERVER.<server>.CLIENT.AUTH.ERR refused", "$SYS.SERVER.<server>.STATSZ",
	"timing",
}

func TestDocumentsAndEventsHaveTheSameFields(t *testing.T) {
	t.Parallel()
	for setting, newTenancy := range map[string]func(*testing.T) tenancy{
		"accounts": configuredTenancy, "operator": operatorTenancy,
	} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			a := newTenancy(t)
			servers := both(bothPrograms(t), func(program string) *busyServer { return startBusyServer(t, program, a) })
			both(servers, func(s *busyServer) any { return s.log.latest(t, "$SYS.ACCOUNT.ACC.CONNECT spoke") })
			requireSameAnswers(t, setting, slices.Concat(monitoringQueries, a.queries), func(q string) pair[fieldSet] {
				return both(servers, func(s *busyServer) fieldSet { return s.ask(q, a.account) })
			})
			requireSameAnswers(t, "spoke", []string{"/varz", "/leafz"}, func(q string) pair[fieldSet] {
				return both(servers, func(s *busyServer) fieldSet { return fieldsOfPage(s.spokeSite + q) })
			})
			for _, s := range []*busyServer{servers.trellis, servers.reference} {
				s.spoke.Stop()
				s.log.latest(t, "$SYS.ACCOUNT.ACC.DISCONNECT spoke")
				natsgo.Publish(t, s.sys, "$SYS.REQ.SERVER.PING.STATSZ", "") // without a reply subject, an event answers
			}
			requireSameEvents := func(names []string) {
				requireSameAnswers(t, setting, names, func(name string) pair[fieldSet] {
					return both(servers, func(s *busyServer) fieldSet { return s.log.latest(t, name) })
				})
			}
			requireSameEvents(systemEvents)
			servers.trellis.hub.Signal(syscall.SIGUSR2)
			servers.reference.hub.Signal(syscall.SIGUSR2)
			requireSameEvents([]string{"$SYS.SERVER.<server>.LAMEDUCK"})
		})
	}
}

// Leaders and peers vary between runs, so only the types of a cluster's fields are compared.
func TestDocumentsOfAClusterHaveTheSameFields(t *testing.T) {
	t.Parallel()
	clusters := both(bothPrograms(t), func(program string) *monitored { return startWithEveryListener(t, program, "") })
	servers := both(clusters, func(c *monitored) observed {
		sys := tenantOf(t, c.servers[0], "sys")
		eventually(t, func() error {
			if leader := fieldsOfPage(c.sites[0] + "/jsz")["meta_cluster.leader"]; !slices.Contains(leader, `"n0"`) {
				_, _ = sys.nc.Request(apiPrefix+"META.LEADER.STEPDOWN",
					[]byte(`{"placement":{"preferred":"n0"}}`), time.Second)
				return fmt.Errorf("the meta leader is %s", leader)
			}
			return nil
		})
		return observed{site: c.sites[0], sys: sys.nc}
	})
	queries := []string{
		"/varz", "/routez?subs=detail", "/gatewayz?accs=1", "/gatewayz?accs=1&subs=detail", "/leafz", "/jsz",
		"/jsz?acc=ACC&consumers=1&config=1&raft=1", "/raftz", "/raftz?acc=ACC", "/healthz", "/accstatz",
		"SERVER.ID.STATSZ", "ACCOUNT.PING.STATZ",
	}
	requireSameAnswers(t, "cluster", queries, func(query string) pair[fieldSet] {
		return both(servers, func(o observed) fieldSet { return o.ask(query, "SHOP").types() })
	})

	events := both(servers, func(o observed) *eventLog {
		l := &eventLog{events: make(map[string]fieldSet)}
		l.watch(t, o.sys, "SHOP", "$SYS.SERVER.*.SHUTDOWN")
		return l
	})
	both(clusters, func(c *monitored) int { return c.servers[2].Stop() })
	requireSameAnswers(t, "cluster", []string{"$SYS.SERVER.<server>.SHUTDOWN"}, func(name string) pair[fieldSet] {
		return both(events, func(l *eventLog) fieldSet { return l.latest(t, name).types() })
	})
}
