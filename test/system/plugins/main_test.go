//go:build integration

package plugins

import (
	"os"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

// TestMain is also the program of the process plugin.
func TestMain(m *testing.M) {
	if os.Getenv(proto.Handshake.MagicCookieKey) != "" {
		plugin.Serve(plugin.Drivers{Transform: probe.Driver{}, Auth: probe.AuthDriver{}})
	}
	os.Exit(server.Main(m))
}

// launch starts a reserved server that has the built-in drivers and the probe.
func launch(t *testing.T, s *testcluster.Server, config string) *testcluster.Server {
	t.Helper()
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, probe.Driver{})
	drivers.Auth = append(drivers.Auth, probe.AuthDriver{})
	s.Drivers = &drivers
	s.Settings.Config = config
	s.Start()
	t.Cleanup(s.Stop) // before the removal of its store
	return s
}

func reserveSingle(t *testing.T, o testcluster.Options) *testcluster.Server {
	s := testcluster.Start(t, o).Reserve()
	s.Settings.Standalone = true
	return s
}

func startSingle(t *testing.T, config string) *testcluster.Server {
	t.Helper()
	return launch(t, reserveSingle(t, testcluster.Options{}), config)
}

// startCluster starts three servers, each with a configuration of its own.
func startCluster(t *testing.T, o testcluster.Options, config func() string) []*testcluster.Server {
	t.Helper()
	c := testcluster.Start(t, o)
	servers := []*testcluster.Server{c.Reserve(), c.Reserve(), c.Reserve()}
	for _, s := range servers {
		for _, other := range servers {
			if other != s {
				s.Settings.Routes = append(s.Settings.Routes, other.RouteURL())
			}
		}
		launch(t, s, config())
	}
	c.AwaitMesh()
	return servers
}

func connect(t *testing.T, url, user string) *nats.Conn {
	t.Helper()
	return natsgo.Connect(t, url, nats.UserInfo(user, "pw"), nats.NoReconnect())
}

func next(t *testing.T, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	m, err := sub.NextMsg(testcluster.Patience)
	must(t, err)
	return m
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
