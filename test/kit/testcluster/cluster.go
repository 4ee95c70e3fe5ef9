package testcluster

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Name is the cluster name unless [Options] say otherwise.
const Name = "C1"

// Patience is how long a test waits for something that is bound to happen.
const Patience = 30 * time.Second

// Options describe a cluster.
type Options struct {
	// Servers is the number of servers, named n1, n2 and so on.
	Servers int
	// Settings are those of every server. Unless they list routes, each server has a route to every other one.
	Settings
	// Seed gives each server a route to the first one only. Such a mesh does not heal after a cut, as in production.
	Seed bool
	// Clock replaces the servers' clock.
	Clock clock.Clock
}

// Settings are the parts of one server's configuration that a test chooses.
type Settings struct {
	// Standalone leaves the cluster block out.
	Standalone bool
	// TOML converts the file to TOML. Appendix is added after that, as it is.
	TOML     bool
	Appendix string

	Config  string // top-level options
	Cluster string // options of the cluster block; they may override the name
	Routes  []string
	// DynamicName leaves the cluster name out.
	DynamicName bool
	// Gateway holds options of the gateway block, and Gateways its list; see [Cluster.ReserveCluster] and [Remote].
	Gateway  string
	Gateways []string
}

// Cluster is a set of servers that end with the test.
type Cluster struct {
	Servers []*Server

	tb         testing.TB
	clock      clock.Clock
	network    *vnet.Network // nil on real sockets
	hostSuffix string        // tells its hosts from those of the test's other clusters
}

// Start returns a cluster whose servers are fully connected. With no servers, it is a cluster to [Cluster.Add] to.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	c := &Cluster{tb: tb, clock: o.Clock, network: vnet.Current(), hostSuffix: "." + rand.Text()}
	tb.TempDir() // registers the removal of all the test's folders first, so that it runs after the servers have stopped
	tb.Cleanup(c.close)
	for range o.Servers {
		c.Reserve()
	}
	for i, s := range c.Servers {
		s.Settings = o.Settings
		for j, other := range c.Servers {
			if o.Routes == nil && i != j && (j == 0 || !o.Seed) {
				s.Settings.Routes = append(s.Settings.Routes, other.RouteURL())
			}
		}
		s.Start()
	}
	c.AwaitMesh()
	return c
}

// Reserve adds a server that has its name and ports but is not started.
func (c *Cluster) Reserve() *Server {
	c.tb.Helper()
	s := &Server{
		Name: fmt.Sprint("n", len(c.Servers)+1), Addr: freeport.Addr(c.tb), RouteAddr: freeport.Addr(c.tb),
		Log: &Log{tb: c.tb}, cluster: c,
	}
	c.Servers = append(c.Servers, s)
	return s
}

// Add starts another server, and does not wait for its routes.
func (c *Cluster) Add(settings Settings) *Server {
	c.tb.Helper()
	s := c.Reserve()
	s.Settings = settings
	s.Start()
	return s
}

// AwaitMesh waits until every running server has all its connections to every other one, and to no stopped one.
func (c *Cluster) AwaitMesh() {
	c.tb.Helper()
	running := slices.DeleteFunc(slices.Clone(c.Servers), func(s *Server) bool { return !s.Running() })
	poll.Until(c.tb, func() error {
		for _, s := range running {
			known := s.Router().Servers()
			for _, other := range running {
				complete := func(k routing.Server) bool { return k.ID == other.ID() && k.Complete }
				if other != s && !slices.ContainsFunc(known, complete) || len(known) >= len(running) {
					return fmt.Errorf("the mesh is incomplete: %s knows %+v", s.Name, known)
				}
			}
		}
		return nil
	})
}

// UseMemoryNetwork gives links to a cluster in real time. It must precede the start of the servers.
func (c *Cluster) UseMemoryNetwork() {
	c.network = vnet.New()
	c.network.SetLatency(0)
}

// Link returns the link between two servers. It exists inside vnet.Test, or after [Cluster.UseMemoryNetwork].
func (c *Cluster) Link(a, b *Server) *vnet.Link {
	c.tb.Helper()
	if c.network == nil {
		c.tb.Fatal("only a cluster on an in-memory network has links")
	}
	return c.network.Link(a.Name+c.hostSuffix, b.Name+c.hostSuffix)
}

func (c *Cluster) close() {
	for _, s := range c.Servers {
		s.Stop()
	}
	for _, s := range c.Servers {
		if c.tb.Failed() {
			lines := s.Log.Lines()
			c.tb.Logf("end of the log of %s:\n%s", s.Name, strings.Join(lines[max(len(lines)-60, 0):], "\n"))
		}
	}
}
