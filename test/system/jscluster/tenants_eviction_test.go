//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// createOnEach creates a stream on each of some servers, and a replicated one.
func (c *client) createOnEach(servers []*testcluster.Server) {
	c.t.Helper()
	configs := map[string]string{"S": streamConfig("S", len(servers), "")}
	for _, s := range servers {
		configs["ON"+s.Name] = streamConfig("ON"+s.Name, 1, on(s.Name))
	}
	for name, config := range configs {
		if err := c.call("STREAM.CREATE."+name, config, nil); err != nil {
			c.t.Errorf("stream %s: %v", name, err)
		}
	}
}

// connectWithoutInbox returns a client that has no subscription between its requests.
func connectWithoutInbox(t *testing.T, s *testcluster.Server, user string) *client {
	t.Helper()
	return dial(t, s.URL(), user, s.Dialer(), nats.UseOldRequestStyle())
}

func expectForgotten(t *testing.T, servers []*testcluster.Server, account string) {
	t.Helper()
	time.Sleep(time.Minute)
	for _, s := range servers {
		for _, a := range s.Node().Broker().InspectAccounts() {
			if a.Name == account {
				t.Errorf("%s still has the account %s", s.Name, account)
			}
		}
	}
}

func TestQuietClientCreatesStreamsDuringAResolverOutage(t *testing.T) {
	// The other servers may also have forgotten the account before the client connects.
	for _, absence := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("after an absence of ", absence), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startTenantCluster(t, 3, true, anyAccount)
				for _, s := range c.Servers {
					check(t, tryLogin(s, "p-1"))
				}
				time.Sleep(absence)
				app := connectWithoutInbox(t, c.Servers[0], "p-1")
				time.Sleep(time.Minute)
				c.directory.down.Store(true)
				time.Sleep(time.Minute)
				app.createOnEach(c.Servers)
			})
		})
	}
}

func TestPluginsAccountIsForgottenEverywhereAfterItsLastClient(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 3, true, anyAccount)
		for _, s := range c.Servers[:2] {
			check(t, tryLogin(s, "p-1"))
		}
		expectForgotten(t, c.Servers, "p-1")
	})
}

func TestQuietClientOfAnotherClusterCreatesStreamsDuringAResolverOutage(t *testing.T) {
	for _, jetStream := range []string{"enabled", "disabled"} {
		t.Run("JetStream is "+jetStream+" there", func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
				settings := testcluster.Settings{Config: accounts + shopAccount + anyAccount}
				edge := c.ReserveCluster("edge", 2, settings)
				core := c.ReserveCluster("core", 3, settings)
				tenants := &directory{resolves: true}
				tenants.maxStreams.Store(10)
				for _, s := range c.Servers {
					s.Settings.Gateways = []string{testcluster.Remote(edge...), testcluster.Remote(core...)}
					s.Drivers = new(testcluster.Drivers())
					s.Drivers.Auth = append(s.Drivers.Auth, tenants)
					if slices.Contains(core, s) || jetStream == "enabled" {
						s.Settings.Config += "jetstream: enabled\n"
					}
					s.Start()
				}
				c.AwaitSuperCluster()
				c.awaitVoters()
				app := connectWithoutInbox(t, edge[0], "p-1")
				time.Sleep(time.Minute)
				tenants.down.Store(true)
				time.Sleep(time.Minute)
				app.must("STREAM.CREATE.S", streamConfig("S", 3, `, "placement": {"cluster": "core"}`), nil)
				app.must("STREAM.DELETE.S", "", nil)
				tenants.down.Store(false)
				app.nc.Close()
				time.Sleep(time.Minute)
				expectForgotten(t, c.Servers, "p-1")
			})
		})
	}
}
