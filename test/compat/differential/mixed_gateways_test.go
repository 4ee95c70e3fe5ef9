package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// region is one cluster of a super-cluster.
type region struct {
	name    string
	servers []*clusterSlot
	gateway string // the address of the first server
}

// startRegion starts a cluster with one server for each program. Only its first server lists other clusters.
func startRegion(t *testing.T, name, config, options string, programs []string, others ...*region) *region {
	t.Helper()
	r := &region{name: name}
	for i, program := range programs {
		s, address, remotes := newSlot(t), freeport.Addr(t), ""
		if r.servers = append(r.servers, s); i == 0 {
			r.gateway = address
			for _, other := range others {
				remotes += fmt.Sprintf("{name: %s, url: \"nats://%s\"}\n", other.name, other.gateway)
			}
		}
		text := fmt.Sprintf("%s\nserver_name: %s%d\ncluster {name: %[2]s, listen: %[4]q, routes: [\"nats://%s\"]}\n"+
			"gateway {name: %[2]s, listen: %[6]q, connect_retries: 30, gateways: [%s]\n%s}\n",
			config, name, i, s.route, r.servers[0].route, address, remotes, options)
		s.Server = server.Start(t, server.Options{Program: program, Config: text, Listen: s.listen})
		s.WaitFor("Listening for gateways connections")
		s.WaitFor("Listening for route connections")
	}
	return r
}

// awaitReach waits until a message from each client reaches each other one. That confirms their earlier subscriptions.
func awaitReach(t *testing.T, clients []*nats.Conn) {
	t.Helper()
	for range 2 { // the first pass may overtake the initial interest of a connection
		for _, to := range clients {
			for _, from := range clients {
				sub := natsgo.Subscribe(t, to, nats.NewInbox())
				eventually(t, func() error {
					natsgo.Publish(t, from, sub.Subject, "")
					if _, err := sub.NextMsg(10 * time.Millisecond); err != nil {
						return fmt.Errorf("%s to %s: %w", from.ConnectedServerName(), to.ConnectedServerName(), err)
					}
					return nil
				})
			}
		}
	}
}

func TestMixedSuperCluster(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		// B and C meet by gossip. C has a server of each kind.
		a := startRegion(t, "A", mixedAccounts, "", []string{first, first})
		b := startRegion(t, "B", mixedAccounts, "", []string{second, second}, a)
		c := startRegion(t, "C", mixedAccounts, "", []string{second, first}, a)
		var slots []*clusterSlot
		var shops, admins []*nats.Conn
		for _, r := range []*region{a, b, c} {
			for _, s := range r.servers {
				slots, shops, admins = append(slots, s), append(shops, s.as(t, "shop")), append(admins, s.as(t, "sys"))
			}
		}
		awaitReach(t, shops)
		t.Run("each subscriber and queue group gets one copy", func(t *testing.T) { checkCopies(t, shops) })
		t.Run("a response reaches a new inbox", func(t *testing.T) { checkNewInboxes(t, shops) })
		t.Run("imports work", func(t *testing.T) { checkImports(t, slots, shops) })
		t.Run("every server answers system requests", func(t *testing.T) {
			awaitReach(t, admins)
			for _, sys := range admins {
				replies, names := natsgo.Subscribe(t, sys, nats.NewInbox()), make(map[string]bool)
				if err := sys.PublishRequest("$SYS.REQ.SERVER.PING.IDZ", replies.Subject, nil); err != nil {
					t.Fatal(err)
				}
				for range admins {
					names[string(nextMessage(t, replies).Data)] = true
				}
				if len(names) != len(admins) {
					t.Errorf("%s got %v", sys.ConnectedServerName(), names)
				}
			}
		})
		t.Run("a request without interest has no responders", func(t *testing.T) {
			for _, nc := range shops {
				if _, err := nc.Request("nobody", nil, server.Patience); err != nats.ErrNoResponders {
					t.Errorf("%s: %v", nc.ConnectedServerName(), err)
				}
			}
		})
		t.Run("a trace has an event from each server on the way", func(t *testing.T) {
			for _, way := range [][2]*nats.Conn{{shops[0], shops[2]}, {shops[2], shops[0]}} {
				target, events := natsgo.Subscribe(t, way[1], nats.NewInbox()), natsgo.Subscribe(t, way[0], nats.NewInbox())
				awaitReach(t, shops)
				traced := &nats.Msg{Subject: target.Subject, Header: nats.Header{"Nats-Trace-Dest": {events.Subject}}}
				if err := way[0].PublishMsg(traced); err != nil {
					t.Fatal(err)
				}
				for seen := ""; strings.Count(seen, `"kind":2`) < 2 || !strings.Contains(seen, `"sub":"`+target.Subject); {
					seen += string(nextMessage(t, events).Data)
				}
				nextMessage(t, target)
			}
		})
	})
}

func nextMessage(t *testing.T, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	m, err := sub.NextMsg(server.Patience)
	if err != nil {
		t.Fatalf("waiting on %s: %v", sub.Subject, err)
	}
	return m
}

// checkCopies takes two clients for each of three clusters. The group has members in the first two clusters.
func checkCopies(t *testing.T, clients []*nats.Conn) {
	const count = 20
	var plain []*nats.Subscription
	members := make(map[int]*nats.Subscription)
	for i, nc := range clients {
		if plain = append(plain, natsgo.Subscribe(t, nc, "work.*")); i == 1 || i == 2 {
			members[i/2], _ = nc.QueueSubscribeSync("work.>", "q")
		}
	}
	awaitReach(t, clients)
	for i, nc := range clients {
		for n := range count {
			natsgo.Publish(t, nc, "work.x", fmt.Sprint(i, n))
		}
		natsgo.Publish(t, nc, "work.x", "end")
		for _, sub := range plain {
			for n := range count {
				natsgo.Expect(t, sub, "work.x", fmt.Sprint(i, n))
			}
			natsgo.Expect(t, sub, "work.x", "end")
		}
		copies := 0
		for cluster, sub := range members {
			natsgo.Flush(t, clients[cluster+1])
			for m, err := sub.NextMsg(0); err == nil; m, err = sub.NextMsg(0) {
				if string(m.Data) == "end" {
					continue
				}
				if copies++; members[i/2] != nil && cluster != i/2 {
					t.Errorf("%q left its cluster, which has a member", m.Data)
				}
			}
		}
		if copies != count {
			t.Errorf("the group got %d of the %d messages from %s", copies, count, nc.ConnectedServerName())
		}
	}
}

func checkNewInboxes(t *testing.T, clients []*nats.Conn) {
	for i, nc := range clients {
		_, _ = nc.Subscribe(fmt.Sprint("reflect.", i), func(m *nats.Msg) { _ = m.Respond([]byte(m.Reply)) })
	}
	awaitReach(t, clients)
	for _, nc := range clients {
		for i := range clients {
			inbox, _ := nc.SubscribeSync(nats.NewInbox())
			if err := nc.PublishRequest(fmt.Sprint("reflect.", i), inbox.Subject, nil); err != nil {
				t.Fatal(err)
			}
			natsgo.Expect(t, inbox, inbox.Subject, inbox.Subject)
		}
	}
}

func checkImports(t *testing.T, slots []*clusterSlot, shops []*nats.Conn) {
	var desks []*nats.Conn
	var news []*nats.Subscription
	for i, s := range slots {
		desks = append(desks, s.as(t, "desk"))
		news = append(news, natsgo.Subscribe(t, desks[i], "shop.news.*"))
		echo(t, shops[i], fmt.Sprint("price.", i))
	}
	awaitReach(t, shops)
	for i, shop := range shops {
		natsgo.Publish(t, shop, "news.x", fmt.Sprint(i))
		for j, desk := range desks {
			natsgo.Expect(t, news[j], "shop.news.x", fmt.Sprint(i))
			if _, err := desk.Request(fmt.Sprint("price.", i), nil, server.Patience); err != nil {
				t.Fatalf("from %s to %s: %v", desk.ConnectedServerName(), shop.ConnectedServerName(), err)
			}
		}
	}
}

func TestMixedGatewayOptions(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "gateways")
	secure := fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30}\n", ca.Issue(t, certstest.Localhost()).Fields(),
		ca.Pair().CertFile)
	const password = "authorization {user: gate, password: secret, timeout: 30}\n"
	t.Run("TLS and a password, and a restart", func(t *testing.T) {
		t.Parallel()
		inBothRoles(t, func(t *testing.T, first, second string) {
			a := startRegion(t, "A", mixedAccounts, secure+password, []string{first})
			for range 2 {
				b := startRegion(t, "B", mixedAccounts, secure+password, []string{second}, a)
				awaitReach(t, []*nats.Conn{a.servers[0].as(t, "shop"), b.servers[0].as(t, "shop")})
				awaitActiveServers(t, b.servers[0].as(t, "sys"), 2)
				b.servers[0].Stop()
			}
		})
	})
	for name, test := range map[string]struct{ acceptor, solicitor, logged string }{
		"a wrong password":   {password, strings.Replace(password, "secret", "wrong", 1), "Authorization Violation"},
		"an unknown cluster": {"reject_unknown_cluster: true", "", `Connection to gateway "A" rejected`},
	} {
		t.Run(name+" is refused", func(t *testing.T) {
			t.Parallel()
			inBothRoles(t, func(t *testing.T, first, second string) {
				a := startRegion(t, "A", "", test.acceptor, []string{first})
				startRegion(t, "B", "", test.solicitor, []string{second}, a).servers[0].WaitFor(test.logged)
			})
		})
	}
}

// The other cluster connects to a server that has no client in the account, and has not loaded it.
func TestMixedGatewaysLoadAccountsOnDemand(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		r := realm.New(t)
		app := r.Account("APP")
		config := r.Memory(r.System, app)
		a := startRegion(t, "A", config, "", []string{first, first})
		b := startRegion(t, "B", config, "", []string{second}, a)
		user := app.User().Option()
		awaitReach(t, []*nats.Conn{
			natsgo.Connect(t, a.servers[1].URL(""), user), natsgo.Connect(t, b.servers[0].URL(""), user),
		})
	})
}
