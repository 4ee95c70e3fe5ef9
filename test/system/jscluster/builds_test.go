//go:build integration

package jscluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	deployapi "github.com/trellismq/trellis/plugins/deployments/api"
	deployclient "github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// These tests run programs that were built without some modules or drivers.

const (
	deploymentsBlock = "\ndeployments { accounts: [APP] }\n"
	noDeployments    = `built without module "deployments"`
	maskName         = `deployed transform "APP/mask"`
)

// rebuild stops a server, and leaves modules out of its next start.
func rebuild(s *testcluster.Server, without ...string) {
	s.Stop()
	s.Modules = slices.DeleteFunc(slices.Clone(standard.Modules().All()), func(m module.Module) bool {
		return slices.Contains(without, m.Name)
	})
	s.Settings.Config = strings.Replace(s.Settings.Config, deploymentsBlock, "\n", 1)
	if !slices.Contains(without, "deployments") {
		s.Settings.Config += deploymentsBlock
	}
}

// reserveRouted adds a server without JetStream that has a route to the first one.
func (c *cluster) reserveRouted(modules []module.Module) *testcluster.Server {
	s := c.Reserve()
	s.Modules = modules
	s.Settings.Routes = []string{c.Servers[0].RouteURL()}
	s.Settings.Config = `
		accounts { APP { users: [{user: app, password: app}] }, SYS { users: [{user: sys, password: sys}] } }
		system_account: SYS`
	return s
}

// deployMask deploys a rule that replaces the payloads on "secret". more has further options, each with a comma.
func (c *client) deployMask(more string) error {
	request := deployapi.DeployRequest{Name: "mask", Kind: deployapi.Driver, Driver: "rule"}
	options := `{"on": "publish", "subjects": "secret", "config": {"rules": [{"payload": "'masked'"}]}` + more + "}"
	check(c.t, json.Unmarshal([]byte(options), &request.Options))
	_, err := deployclient.New(c.nc).Deploy(c.ctx, request, nil)
	return err
}

func (c *client) removeMask() {
	c.t.Helper()
	poll.Until(c.t, func() error { // a server that has just stopped may still count as online
		_, err := deployclient.New(c.nc).Remove(c.ctx, deployapi.Request{Name: "mask"})
		return err
	})
}

func expectError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(err), part) {
			t.Fatalf("got %v, want an error with %s", err, part)
		}
	}
}

// awaitFailure waits until a server asks for its shutdown, and stops it.
func awaitFailure(t *testing.T, s *testcluster.Server, parts ...string) {
	t.Helper()
	poll.Until(t, func() error {
		if s.Node().Failure() == nil {
			return fmt.Errorf("%s keeps running", s.Name)
		}
		return nil
	})
	expectError(t, s.Node().Failure(), parts...)
	s.Stop()
}

func reserveSingle(t *testing.T) *testcluster.Server {
	s := reserveCluster(t, 1, deploymentsBlock).Servers[0]
	s.Settings.Standalone = true
	return s
}

func TestStoredDeploymentNeedsItsModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		s.Start()
		check(t, connect(t, s, "app").deployMask(""))
		rebuild(s, "deployments")
		expectError(t, s.TryStart(), maskName, noDeployments)

		rebuild(s)
		s.Start()
		app := connect(t, s, "app")
		secrets := app.subscribe("secret")
		check(t, app.nc.Publish("secret", []byte("1234")))
		if got := string(app.next(secrets).Data); got != "masked" {
			t.Fatalf("the full build delivers %q", got)
		}
		app.removeMask()
		rebuild(s, "deployments")
		s.Start()
		connect(t, s, "app").create("S", 1, "")
	})
}

func TestStoredDeploymentNeedsItsDriver(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		s.Start()
		check(t, connect(t, s, "app").deployMask(`, "on_error": "pass"`))
		s.Stop()
		s.Drivers.Transform = slices.DeleteFunc(s.Drivers.Transform, func(d transform.Driver) bool {
			return d.Describe().Name == "rule"
		})
		s.Drivers.Runtimes = nil
		expectError(t, s.TryStart(), maskName, `"rule"`, "trellis build")

		without := s.Drivers
		s.Drivers = new(testcluster.Drivers())
		s.Start()
		connect(t, s, "app").removeMask()
		s.Stop()
		s.Drivers = without
		s.Start()
		expectError(t, connect(t, s, "app").deployMask(""), `"rule"`, "trellis build")
	})
}

// undeclared is a driver that does not say that it may be deployed.
type undeclared struct{ transform.Driver }

func (u undeclared) Describe() transform.Description {
	d := u.Driver.Describe()
	d.Deployable = false
	return d
}

func TestADriverIsDeployedOnlyIfItDeclaresThat(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		for i, driver := range s.Drivers.Transform {
			s.Drivers.Transform[i] = undeclared{driver}
		}
		s.Start()
		expectError(t, connect(t, s, "app").deployMask(""), `the driver "rule" cannot be deployed`)
	})
}

func TestMemberWithoutDeploymentsModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock)
		small := c.named("n3")
		rebuild(small, "deployments")
		app := connect(t, c.start().Servers[0], "app")
		expectError(t, app.deployMask(""), "n3", noDeployments)

		small.Stop()
		poll.Until(t, func() error { return app.deployMask("") })
		small.Start()
		awaitFailure(t, small, maskName, noDeployments)
		app.removeMask()
		small.Start()
		c.awaitHealthy()
		connect(t, small, "app").create("S", 3, "")
		check(t, small.Node().Failure())
	})
}

func TestServerWithoutDeploymentsModuleBehindAGateway(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock)
		small := c.named("n3")
		rebuild(small, "deployments")
		east := c.Servers[:2]
		for _, s := range c.Servers {
			s.GatewayName = testcluster.Name
			s.GatewayAddr = freeport.Addr(t)
			s.Settings.Routes = []string{east[0].RouteURL(), east[1].RouteURL()}
		}
		small.GatewayName = "WEST"
		small.Settings.DynamicName = true
		small.Settings.Routes = nil
		for _, s := range c.Servers {
			s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(small)}
			s.Start()
		}
		c.awaitHealthy()
		app := connect(t, east[0], "app")
		expectError(t, app.deployMask(""), "n3", noDeployments)

		small.Stop()
		poll.Until(t, func() error { return app.deployMask("") })
		small.Start()
		awaitFailure(t, small, maskName, noDeployments)
		app.removeMask()
		small.Start()
		c.awaitHealthy()
		check(t, small.Node().Failure())
	})
}

func TestCoreServerHasNoRouteToDeployedTransforms(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 2, deploymentsBlock).start()
		full := c.Servers[0]
		app := connect(t, full, "app")
		core := c.reserveRouted([]module.Module{})
		core.Start()
		c.AwaitMesh()
		expectError(t, app.deployMask(""), core.Name, noDeployments)
		expectError(t, connect(t, core, "app").deployMask(""), `without module "deployments"`)

		core.Stop()
		poll.Until(t, func() error { return app.deployMask("") })
		secrets := app.subscribe("secret")
		core.Start()
		bypassing := connect(t, core, "app")
		for range 100 { // the test does not shut the server down when it asks for that
			check(t, bypassing.nc.Publish("secret", []byte("1234")))
			time.Sleep(50 * time.Millisecond)
		}
		if m, err := secrets.NextMsg(time.Second); err != nats.ErrTimeout {
			t.Fatalf("got %v, error %v", m, err)
		}
		awaitFailure(t, core, maskName, noDeployments)
		full.Log.Await("would bypass the " + maskName)

		core.Settings.Routes = nil // now the other side dials
		core.Start()
		full.Settings.Routes = append(slices.Clone(full.Settings.Routes), core.RouteURL())
		full.Reload()
		awaitFailure(t, core, maskName, noDeployments)

		app.removeMask()
		core.Start()
		c.AwaitMesh()
		_, err := deployclient.New(app.nc).Rollback(app.ctx, deployapi.Request{Name: "mask"})
		expectError(t, err, core.Name, noDeployments)
		check(t, core.Node().Failure())
	})
}

func TestRemovedDeploymentOfAReturningServerStopsNoOther(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock).start()
		app := connect(t, c.Servers[0], "app")
		check(t, app.deployMask(""))
		stale := c.named("n3")
		stale.Stop()
		app.removeMask()
		core := c.reserveRouted([]module.Module{})
		core.Settings.Routes = append(core.Settings.Routes, stale.RouteURL())
		core.Start()
		c.AwaitMesh()
		c.Link(stale, c.Servers[0]).Cut()
		c.Link(stale, c.Servers[1]).Cut()
		stale.Start()
		core.Log.Await("would bypass the " + maskName)
		c.Link(stale, c.Servers[0]).Heal()
		c.Link(stale, c.Servers[1]).Heal()
		c.AwaitMesh()
		check(t, core.Node().Failure())
	})
}

func TestServerWithoutJetStreamCannotJoinAClusterWithADeployedTransform(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 2, deploymentsBlock).start()
		app := connect(t, c.Servers[0], "app")
		check(t, app.deployMask(""))
		plain := c.reserveRouted(nil)
		plain.Start()
		awaitFailure(t, plain, maskName, "needs JetStream")
		c.Servers[0].Log.Await(`"n3" lacks the JetStream of Trellis, so its clients would bypass the ` + maskName)

		app.removeMask()
		plain.Start()
		c.AwaitMesh()
		check(t, plain.Node().Failure())
	})
}

// expectNoClient checks that a running server does not greet a client.
func expectNoClient(t *testing.T, s *testcluster.Server) {
	t.Helper()
	nc, err := vnet.Connect(s.URL(), s.Dialer(), nats.UserInfo("app", "app"), nats.Timeout(20*time.Second))
	if err == nil {
		nc.Close()
		t.Errorf("%s has served a client", s.Name)
	}
}

func TestMemberWithoutDeploymentsModuleServesNoClientUnderAMask(t *testing.T) {
	for _, disk := range []string{"kept", "wiped"} {
		t.Run(disk, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveCluster(t, 3, deploymentsBlock).start()
				app, small := connect(t, c.Servers[0], "app"), c.named("n3")
				rebuild(small, "deployments")
				poll.Until(t, func() error { return app.deployMask("") })
				c.named("n2").Stop() // so there is no meta leader without n3
				if disk == "wiped" {
					check(t, os.RemoveAll(directoryOf(small)))
				}
				small.Start()
				expectNoClient(t, small)
				c.named("n2").Start()
				awaitFailure(t, small, maskName, noDeployments)
			})
		})
	}
}

func TestServerThatMissedARemovalRejoinsMembersWithoutTheModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock).start()
		app, stale := connect(t, c.Servers[0], "app"), c.named("n3")
		check(t, app.deployMask(""))
		stale.Stop()
		app.removeMask()
		for _, s := range c.except(stale.Name) {
			rebuild(s, "deployments")
		}
		for _, s := range c.Servers {
			s.Start()
		}
		c.awaitHealthy()
		connect(t, stale, "app").create("S", 3, "")
		for _, s := range c.Servers {
			check(t, s.Node().Failure())
		}
	})
}

func TestCoreServerStopsForAMaskThatNoServerContradicts(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 2, deploymentsBlock).start()
		check(t, connect(t, c.Servers[0], "app").deployMask(""))
		c.Servers[1].Stop()
		time.Sleep(time.Minute) // until the meta leader has stepped down
		core := c.reserveRouted([]module.Module{})
		core.Start()
		awaitFailure(t, core, maskName, noDeployments)
	})
}

func TestReloadDoesNotOpenStoredDataWithoutDeploymentsModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		s.Start()
		check(t, connect(t, s, "app").deployMask(""))
		rebuild(s, "deployments")
		dir := directoryOf(s)
		s.Settings.Config = ""
		s.Start()
		s.Settings.Config = fmt.Sprintf("jetstream { store_dir: %q }", dir)
		expectError(t, s.Node().Reload(t.Context()), "needs a restart", noDeployments)
		check(t, s.Node().Failure())
	})
}

func TestRemovedDeploymentOfAReturningServerStopsNoSmallBuild(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock).start()
		app, small, stale := connect(t, c.Servers[0], "app"), c.Servers[0], c.named("n3")
		check(t, app.deployMask(""))
		stale.Stop()
		app.removeMask()
		c.named("n2").Stop()
		rebuild(small, "deployments")
		small.Start()
		connect(t, small, "app") // it serves, without a meta leader
		core := c.reserveRouted([]module.Module{})
		core.Start()
		c.AwaitMesh()
		stale.Start()
		c.AwaitMesh()
		connect(t, stale, "app").create("S", 1, "")
		check(t, errors.Join(small.Node().Failure(), core.Node().Failure()))
	})
}

func TestMemberWithoutADriverStartsOnceItsDeploymentIsRemoved(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3, deploymentsBlock).start()
		app, small := connect(t, c.Servers[0], "app"), c.named("n3")
		check(t, app.deployMask(""))
		small.Stop()
		small.Drivers = new(testcluster.Drivers())
		small.Drivers.Transform = nil
		if err := small.TryStart(); err != nil { // a long wait for the leader goes on after the start
			expectError(t, err, maskName, `"rule"`)
		} else {
			awaitFailure(t, small, maskName, `"rule"`)
		}
		app.removeMask()
		small.Start()
		c.awaitHealthy()
		connect(t, small, "app").create("S", 3, "")
		check(t, small.Node().Failure())
	})
}
