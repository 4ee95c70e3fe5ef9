//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	deployapi "github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// forEachSource runs a test for a tenant of a template and for one of a plugin.
func forEachSource(t *testing.T, test func(t *testing.T, tenant string, resolves bool, config string)) {
	t.Run("template", func(t *testing.T) {
		vnet.Test(t, func(t *testing.T) { test(t, "c-1", false, customers(10, "")) })
	})
	t.Run("plugin", func(t *testing.T) {
		vnet.Test(t, func(t *testing.T) { test(t, "p-1", true, anyAccount) })
	})
}

func tryLogin(s *testcluster.Server, user string) error {
	nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo(user, user), nats.NoReconnect())
	if err == nil {
		nc.Close()
	}
	return err
}

func expectRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(strings.ToLower(err.Error()), text) {
		t.Fatalf("got %v, want %q", err, text)
	}
}

const newsStream = `{"name":"NEWS","subjects":["news.>"]}`

func TestTenantOfOneServerHasStreamsOnAll(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		c := startTenantCluster(t, 3, resolves, config)
		app := connect(t, c.Servers[0], tenant)
		for _, s := range c.Servers {
			app.create("ON"+s.Name, 1, on(s.Name))
		}
		app.create("S", 3, "")
		for round := range uint64(3) {
			app.stepDown("S")
			app.publish("S", round+1, round+1)
		}
	})
}

func TestTenantsStreamsAreServedAfterARestartBeforeItLogsIn(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		s := startTenantCluster(t, 1, resolves, config).Servers[0]
		connect(t, s, tenant).must("STREAM.CREATE.NEWS", newsStream, nil)
		s.Stop()
		s.Start()
		shop := connect(t, s, "shop")
		natsgo.Publish(t, shop.nc, "news."+tenant+".sale", "tea")
		natsgo.Flush(t, shop.nc)
		connect(t, s, tenant).awaitMessages("NEWS", 1)
	})
}

func TestAuthTestAcceptsATenantThatHasNotLoggedIn(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		s := startTenantCluster(t, 1, resolves, config).Servers[0]
		modules, err := node.NewModules(standard.With(*s.Drivers)...)
		check(t, err)
		registry, err := host.NewRegistry(modules.Drivers())
		check(t, err)
		trace, err := modules.TraceLogin(t.Context(), s.Node().Options(), registry, s.Log, observe.Login{User: tenant})
		check(t, err)
		if trace.Refusal != "" || trace.Rights.Account != tenant {
			t.Fatalf("got %+v", trace)
		}
	})
}

func TestTenantOnAServerWithoutJetStreamUsesThatOfTheOthers(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		c := reserveTenantCluster(t, 4, resolves, config)
		edge := c.Servers[3]
		edge.Settings.Config += "jetstream: disabled\n"
		c.start()
		app := connect(t, edge, tenant)
		time.Sleep(time.Minute)
		if err := app.call("STREAM.CREATE.S", streamConfig("S", 3, ""), nil); err != nil {
			t.Fatal(err)
		}
		app.must("STREAM.DELETE.S", "", nil)
		app.nc.Close()
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			awaitTenants(t, s)
		}
		if err := connect(t, edge, tenant).call("INFO", "", nil); err != nil {
			t.Fatal(err)
		}
	})
}

func TestStorageLimitHoldsOnAServerThatLoadsTheTenantLater(t *testing.T) {
	forEachSource(t, func(t *testing.T, tenant string, resolves bool, config string) {
		c := startTenantCluster(t, 3, resolves, config)
		var others []*testcluster.Server
		for _, s := range c.Servers {
			if !s.Replication().Meta.IsLeader() {
				others = append(others, s)
			}
		}
		app, payload := connect(t, others[0], tenant), make([]byte, 600<<10)
		app.create("A", 1, on(others[0].Name))
		_, err := app.Publish(app.ctx, "A.x", payload)
		check(t, err)
		time.Sleep(5 * time.Second) // for the reports of usage
		app.create("B", 1, on(others[1].Name))
		_, err = app.Publish(app.ctx, "B.x", payload)
		expectRefusal(t, err, "resource limits exceeded")
	})
}

func TestResolverOutageAtAStartKeepsTheStreamsAndIsRetried(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startTenantCluster(t, size, true, anyAccount)
				s := c.Servers[0]
				app := connect(t, s, "p-1")
				app.must("STREAM.CREATE.S", streamConfig("S", size, ""), nil)
				app.publish("S", 1, 3)
				c.directory.down.Store(true)
				s.Stop()
				s.Start()
				time.Sleep(time.Minute)
				sys := connect(t, s, "sys")
				if h := sys.healthz(s); h.Status == "ok" {
					t.Error("healthy, although a stream is not served")
				}
				expectRefusal(t, tryLogin(s, "p-1"), "unavailable")

				c.directory.down.Store(false)
				poll.Until(t, func() error {
					if h := sys.healthz(s); h.Status != "ok" {
						return errors.New(h.Error)
					}
					return nil
				})
				connect(t, s, "p-1").expectMessages("S", 3)
			})
		})
	}
}

func TestResolverOutageIsNoVerdictOnLiveTenants(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveTenantCluster(t, 3, true, anyAccount)
		var only atomic.Pointer[testcluster.Server]
		for _, s := range c.Servers {
			reaches := func() bool { return only.Load() == nil || only.Load() == s }
			s.Drivers.Auth[len(s.Drivers.Auth)-1] = distantDirectory{c.directory, reaches}
		}
		c.start()
		follower := c.Servers[0]
		if follower.Replication().Meta.IsLeader() {
			follower = c.Servers[1]
		}
		only.Store(follower) // so that the others cannot load the account
		app := connect(t, follower, "p-1")
		c.directory.down.Store(true)
		only.Store(nil)
		c.directory.maxStreams.Store(7)
		c.reload(anyAccount)
		app.refused("STREAM.CREATE.S", streamConfig("S", 1, ""), api.ErrClusterNotAvailable.Code, "")
		time.Sleep(5 * time.Minute)
		c.directory.down.Store(false)
		app.awaitMaxStreams(7)
		app.create("S", 1, "")
	})
}

func (c *client) awaitMaxStreams(want int) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		info, err := c.AccountInfo(c.ctx)
		if err == nil && info.Limits.MaxStreams != want {
			return fmt.Errorf("max_streams is %d, want %d", info.Limits.MaxStreams, want)
		}
		return err
	})
}

func TestOnlyAnEntryWithThePatternAssignsAValidName(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 1, false, customers(10, ""))
		s := c.Servers[0]
		check(t, tryLogin(s, "c-1"))
		for _, name := range []string{"c-", "c-*", "c-a.b", "c-a.>", "c-a b", "c-{{wildcard(1)}}", "d-1"} {
			expectRefusal(t, tryLogin(s, name), "authorization violation")
		}
		c.reload(customers(10, "") + anyAccount + "accounts { c-vip {} }")
		check(t, tryLogin(s, "c-vip"))
		for _, name := range []string{"c-1", "c-2"} { // whether it is live or not
			expectRefusal(t, tryLogin(s, name), "authorization violation")
		}
		awaitTenants(t, s, "c-1", "c-vip")
	})
}

func TestDeletedCustomerIsClosedAndKeepsHerStreamsUntilThePurge(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 3, false, customers(10, ""))
		app := connect(t, c.Servers[0], "c-1")
		app.create("S", 3, "")
		c.directory.deleted.Store("c-1")
		app.awaitClosed()
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			awaitTenants(t, s, "c-1")
		}
		connect(t, c.Servers[1], "sys").must("ACCOUNT.PURGE.c-1", "", nil)
		for _, s := range c.Servers {
			awaitTenants(t, s)
		}
	})
}

func TestUnusedTenantsAreForgottenAndMakeRoom(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startTenantCluster(t, 1, false, customers(10, "max_accounts: 3")).Servers[0]
		stays, stores, leaves := connect(t, s, "c-stays"), connect(t, s, "c-stores"), connect(t, s, "c-leaves")
		stores.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		leaves.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		leaves.must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, nil)
		leaves.must("STREAM.DELETE.S", "", nil)
		expectRefusal(t, tryLogin(s, "c-new"), "unavailable") // so that a client tries again
		check(t, tryLogin(s, "c-stays"))
		stores.nc.Close()
		leaves.nc.Close()
		awaitTenants(t, s, "c-stays", "c-stores")
		if _, kept := wiring.HostOf(s.Node().Host()).Budgets().Usage()["c-leaves"]; kept {
			t.Error("the budget of a forgotten account is kept")
		}
		connect(t, s, "c-leaves").must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		stays.must("INFO", "", nil)

		s.Settings.Config = strings.Replace(s.Settings.Config, "max_accounts: 3", "max_accounts: 1", 1)
		s.Stop()
		s.Start()
		awaitTenants(t, s, "c-leaves", "c-stores") // stored streams are served beyond the limit
	})
}

func TestReloadChangesLiveTenantsAsItDoesConfiguredAccounts(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startTenantCluster(t, size, false, customers(10, ""))
				s := c.Servers[0]
				app, shop := connect(t, s, "c-1"), connect(t, s, "shop")
				app.must("STREAM.CREATE.S", streamConfig("S", size, ""), nil)
				app.publish("S", 1, 1)
				offers := natsgo.Subscribe(t, app.nc, "offers.>")

				renamed := strings.Replace(customers(5, ""), `to: "news.>"`, `to: "offers.>"`, 1)
				c.reload(renamed)
				app.awaitMaxStreams(5)
				natsgo.Publish(t, shop.nc, "news.c-1.sale", "tea")
				natsgo.Expect(t, offers, "offers.sale", "tea")

				c.reload(renamed + "accounts { c-1 { jetstream { max_streams: 50 } } }")
				app.awaitMaxStreams(50)
				app.publish("S", 2, 2)

				c.reload(renamed)
				app.awaitClosed()
				app = connect(t, s, "c-1")
				app.awaitMaxStreams(5)
				app.publish("S", 3, 3)

				c.reload(anyAccount)
				app.awaitClosed()
				awaitTenants(t, s)
				if tryLogin(s, "c-1") == nil {
					t.Fatal("a tenant logs in without a template")
				}

				c.reload(renamed)
				awaitTenants(t, s, "c-1") // before it logs in
				app = connect(t, s, "c-1")
				app.publish("S", 4, 4)
				app.expectMessages("S", 4)
			})
		})
	}
}

func TestPluginsAccountLosesAnImportWithTheConfiguredExport(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 1, true, anyAccount)
		s := c.Servers[0]
		app, shop := connect(t, s, "p-1"), connect(t, s, "shop")
		all := natsgo.Subscribe(t, app.nc, ">")
		natsgo.Publish(t, shop.nc, "news.p-1.a", "before")
		natsgo.Expect(t, all, "news.a", "before")
		c.base[s.Name] = strings.Replace(c.base[s.Name], `stream: "news.*.>"`, `stream: "other.*.>"`, 1)
		c.reload(anyAccount)
		natsgo.Publish(t, shop.nc, "news.p-1.a", "after")
		natsgo.Flush(t, shop.nc)
		natsgo.Publish(t, app.nc, "own", "marker")
		natsgo.Expect(t, all, "own", "marker")
	})
}

func TestBudgetsAndDeploymentsTakeThePattern(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startTenantCluster(t, 1, false, customers(10, "")+`
			budgets { max_memory: 8MB, accounts { "c-*" { max_memory: 16MB }, c-2 { max_cpu: 7 } } }
			deployments { accounts: ["c-*"], max_cpu: 9 }`).Servers[0]
		budgets := wiring.HostOf(s.Node().Host()).Budgets()
		for name, want := range map[string]string{"c-1": "16 9", "c-2": "16 7"} {
			budgets.Of(name)
			limits := budgets.Usage()[name].Limits
			if got := fmt.Sprint(limits.Memory>>20, limits.CPU); got != want {
				t.Errorf("%s has the memory and CPU %s, want %s", name, got, want)
			}
		}
		for user, allowed := range map[string]bool{"c-1": true, "app": false} {
			m, err := connect(t, s, user).nc.Request(deployapi.ListSubject, nil, testcluster.Patience)
			check(t, err)
			if strings.Contains(string(m.Data), "may not deploy") == allowed {
				t.Errorf("%s: %s", user, m.Data)
			}
		}
	})
}

func TestTenantsAcrossGatewaysAreServedAndForgotten(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
		settings := testcluster.Settings{Config: accounts + shopAccount + customers(10, "")}
		edge := c.ReserveCluster("edge", 2, settings)
		core := c.ReserveCluster("core", 3, settings)
		for _, s := range c.Servers {
			s.Settings.Gateways = []string{testcluster.Remote(edge...), testcluster.Remote(core...)}
			s.Drivers = new(testcluster.Drivers())
			s.Drivers.Auth = append(s.Drivers.Auth, new(directory))
			if slices.Contains(core, s) {
				s.Settings.Config += "jetstream: enabled\n"
			}
			s.Start()
		}
		c.AwaitSuperCluster()
		c.awaitVoters()
		far, near := connect(t, edge[0], "c-1"), connect(t, core[0], "c-1")
		far.must("INFO", "", nil)
		sub := natsgo.Subscribe(t, near.nc, "a")
		time.Sleep(time.Minute)
		natsgo.Publish(t, far.nc, "a", "hello")
		natsgo.Expect(t, sub, "a", "hello")
		far.nc.Close()
		near.nc.Close()
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			awaitTenants(t, s)
		}
	})
}
