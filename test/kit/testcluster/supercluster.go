package testcluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
)

// ReserveCluster adds the n servers of a cluster with gateways. They have routes to each other, and are not started.
func (c *Cluster) ReserveCluster(name string, n int, settings Settings) []*Server {
	c.tb.Helper()
	servers := make([]*Server, n)
	for i := range servers {
		s := c.Reserve()
		s.Settings, s.GatewayName, s.GatewayAddr, servers[i] = settings, name, freeport.Addr(c.tb), s
		s.Settings.DynamicName = true // the gateway block names the cluster
	}
	for _, s := range servers {
		for _, other := range servers {
			if other != s {
				s.Settings.Routes = append(slices.Clip(s.Settings.Routes), other.RouteURL())
			}
		}
	}
	return servers
}

// Remote returns the entry of Settings.Gateways for the given servers of one cluster.
func Remote(servers ...*Server) string {
	var urls []string
	for _, s := range servers {
		urls = append(urls, fmt.Sprintf(`"nats://%s"`, s.GatewayAddr))
	}
	return fmt.Sprintf("{name: %s, urls: [%s]}", servers[0].GatewayName, strings.Join(urls, ", "))
}

func (s *Server) gatewayBlock() string {
	if s.GatewayName == "" {
		return ""
	}
	return fmt.Sprintf("gateway {\nname: %s\nlisten: %q\ngateways: [%s]\n%s\n}\n",
		s.GatewayName, s.GatewayAddr, strings.Join(s.Settings.Gateways, ", "), s.Settings.Gateway)
}

// Gateways returns the gateways of the running server.
func (s *Server) Gateways() *gateway.Manager { return s.node.Gateways() }

// AwaitSuperCluster waits until every running server has its routes to all running servers of its cluster, and an
// accepted outbound connection to each other cluster that has one.
func (c *Cluster) AwaitSuperCluster() {
	c.tb.Helper()
	running := slices.DeleteFunc(slices.Clone(c.Servers), func(s *Server) bool {
		return !s.Running() || s.GatewayName == ""
	})
	poll.Until(c.tb, func() error {
		for _, s := range running {
			reached := make(map[string]bool) // server IDs and cluster names
			for _, known := range s.Router().Servers() {
				reached[known.ID] = known.Complete
			}
			for _, conn := range s.Gateways().Connections(false) {
				alive := slices.ContainsFunc(running, func(other *Server) bool { return other.ID() == conn.RemoteID })
				reached[conn.Cluster] = reached[conn.Cluster] || conn.Outbound && conn.Confirmed && alive
			}
			for _, other := range running {
				if other != s && !reached[other.ID()] && !reached[other.GatewayName] {
					return fmt.Errorf("%s in %s does not reach %s in %s", s.Name, s.GatewayName, other.Name, other.GatewayName)
				}
			}
		}
		return nil
	})
}

// AwaitGatewayInterest waits until the server knows of exactly n subscriptions to a subject in other clusters. A
// cluster has at most one plain subscription, and one per queue group.
func (s *Server) AwaitGatewayInterest(account, subject string, n int) {
	s.cluster.tb.Helper()
	poll.Until(s.cluster.tb, func() error {
		known := 0
		for _, conn := range s.Gateways().Connections(true) {
			for _, sub := range conn.Interest {
				if sub.Account == account && sub.Subject == subject {
					known++
				}
			}
		}
		if known != n {
			return fmt.Errorf("%s knows %d subscriptions of other clusters to %q in %s, want %d",
				s.Name, known, subject, account, n)
		}
		return nil
	})
}
