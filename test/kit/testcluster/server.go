package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/core/config/tomlconf"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Server is one member of a [Cluster]. Its methods belong to the test's goroutine.
type Server struct {
	Name            string
	Addr, RouteAddr string // host:port for clients and for routes
	// GatewayName and GatewayAddr are empty for a server without gateways.
	GatewayName, GatewayAddr string
	// Settings take effect at the next Start or Reload.
	Settings Settings
	// Drivers replaces the result of [Drivers] at the next Start.
	Drivers *host.Drivers
	// Modules replaces the built-in modules at the next Start, unless it is nil.
	Modules []module.Module
	// Clock replaces the cluster's clock at the next Start, unless it is nil.
	Clock clock.Clock
	Log   *Log

	cluster *Cluster
	node    *node.Node         // nil while stopped
	shorten context.CancelFunc // ends the DrainContext of node
}

// Start starts a stopped server, with a new ID.
func (s *Server) Start() {
	s.cluster.tb.Helper()
	if err := s.TryStart(); err != nil {
		s.cluster.tb.Fatalf("starting %s: %v", s.Name, err)
	}
}

// TryStart is Start for a configuration that may be refused.
func (s *Server) TryStart() error {
	drivers := Drivers()
	if s.Drivers != nil {
		drivers = *s.Drivers
	}
	list := standard.With(drivers)
	if s.Modules != nil {
		list = append(slices.Clip(s.Modules), module.Module{Name: "drivers", Drivers: drivers})
	}
	modules, err := node.NewModules(list...)
	if err != nil {
		return err
	}
	registry, err := host.NewRegistry(modules.Drivers())
	if err != nil {
		return err
	}
	o, err := s.load()
	if err != nil {
		return err
	}
	if err := modules.Resolve(o, registry); err != nil {
		return err
	}
	s.Log.apply(o)
	hooks := node.Hooks{Clock: cmp.Or(s.Clock, s.cluster.clock)}
	if s.cluster.network != nil {
		hooks.Network = s.cluster.network.Host(s.Name + s.cluster.hostSuffix)
	}
	var drainCtx context.Context
	drainCtx, s.shorten = context.WithCancel(context.Background())
	s.node = node.New(context.Background(), node.Config{
		Options: o, Load: s.load, Registry: registry, Log: s.Log, Quit: func() {}, TemporaryStore: true,
		Modules: modules, Hooks: hooks, DrainContext: drainCtx,
	})
	if err = s.node.Start(); err != nil {
		s.Stop()
	}
	return err
}

// ConfigText returns the server's configuration file.
func (s *Server) ConfigText() string {
	if s.Settings.Standalone {
		return fmt.Sprintf("server_name: %s\nlisten: %q\n%s\n", s.Name, s.Addr, s.Settings.Config)
	}
	name := "name: " + Name
	if s.Settings.DynamicName {
		name = ""
	}
	var routes strings.Builder
	for _, url := range s.Settings.Routes {
		fmt.Fprintf(&routes, "%q\n", url)
	}
	return fmt.Sprintf("server_name: %s\nlisten: %q\n%s\ncluster {\n%s\nlisten: %q\nroutes: [\n%s]\n%s\n}\n",
		s.Name, s.Addr, s.Settings.Config, name, s.RouteAddr, &routes, s.Settings.Cluster) + s.gatewayBlock()
}

func (s *Server) load() (*config.Options, error) {
	name, text := s.Name, []byte(s.ConfigText())
	parse := conf.Parse
	if s.Settings.TOML {
		document, err := conf.ParseDocument(name, text)
		if err != nil {
			return nil, err
		}
		text, err = tomlconf.Format(document)
		if err != nil {
			return nil, err
		}
		name += ".toml"
		parse = tomlconf.Parse
	}
	tree, err := parse(name, append(text, s.Settings.Appendix...), os.LookupEnv, syntax.ReadFile)
	if err != nil {
		return nil, err
	}
	o, report := config.Read(name, tree)
	return o, report.Err()
}

// Stop shuts the server down, if it is running.
func (s *Server) Stop() {
	if s.node != nil {
		s.node.Shutdown()
		s.node = nil
	}
}

// StopShortened is Stop with a second signal, which takes effect after a time.
func (s *Server) StopShortened(after time.Duration) {
	defer time.AfterFunc(after, s.shorten).Stop()
	s.Stop()
}

// Kill cuts the server off from the in-memory network, as the end of its process would, and then stops it.
func (s *Server) Kill() {
	s.cluster.network.Host(s.Name + s.cluster.hostSuffix).Kill()
	s.Stop()
}

// Reload applies the current Settings.
func (s *Server) Reload() {
	s.cluster.tb.Helper()
	if err := s.TryReload(); err != nil {
		s.cluster.tb.Fatalf("reloading %s: %v", s.Name, err)
	}
}

// TryReload is Reload for settings that the server may refuse.
func (s *Server) TryReload() error { return s.node.Reload(context.Background()) }

// Running reports whether the server is started.
func (s *Server) Running() bool { return s.node != nil }

// Node returns the running server.
func (s *Server) Node() *node.Node { return s.node }

// Replication returns nil unless the running server has clustered JetStream.
func (s *Server) Replication() *streamhost.Replication {
	return wiring.Get[*streamhost.Replication](s.node.Host())
}

// Router returns the routes of the running server.
func (s *Server) Router() *routing.Router { return s.node.Router() }

// ID returns the ID of the running server.
func (s *Server) ID() string { return s.node.Broker().ID() }

// URL returns the URL for clients.
func (s *Server) URL() string { return "nats://" + s.Addr }

// RouteURL returns the URL for other servers.
func (s *Server) RouteURL() string { return "nats://" + s.RouteAddr }

// Dialer returns the option with which nats.go reaches the server.
func (s *Server) Dialer() nats.Option {
	if s.cluster.network == vnet.Current() {
		return vnet.NATS()
	}
	return s.cluster.network.Host("client").NATS()
}

// Connect returns a client that does not reconnect and is closed with the test.
func (s *Server) Connect(options ...nats.Option) *nats.Conn {
	s.cluster.tb.Helper()
	defaults := []nats.Option{nats.NoReconnect(), nats.Timeout(Patience), s.Dialer()}
	nc, err := vnet.Connect(s.URL(), append(defaults, options...)...)
	if err != nil {
		s.cluster.tb.Fatalf("connecting to %s: %v", s.Name, err)
	}
	s.cluster.tb.Cleanup(nc.Close)
	return nc
}

// AwaitInterest waits until the server knows of exactly n remote subscribers to a subject. A server's plain
// subscriptions count once, and each queue member counts.
func (s *Server) AwaitInterest(account, subject string, n int) {
	s.cluster.tb.Helper()
	poll.Until(s.cluster.tb, func() error {
		known := 0
		for _, route := range s.Router().Routes(true) {
			for _, sub := range route.Interest {
				if sub.Account == account && sub.Subject == subject {
					known += max(sub.Weight, 1)
				}
			}
		}
		if known != n {
			return fmt.Errorf("%s knows %d remote subscribers to %q in %s, want %d", s.Name, known, subject, account, n)
		}
		return nil
	})
}
