//go:build integration

package mesh

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// site is a server of a random topology, with one client.
type site struct {
	*member
	address string // for leaf nodes
	hub     *site  // nil at the root
	nc      *nats.Conn
	inbox   chan *nats.Msg
	subs    []*nats.Subscription
}

func (s *site) configure(disabled bool) {
	var remotes []string
	if s.hub != nil {
		remotes = append(remotes, remote(s.hub.address, fmt.Sprint("disabled: ", disabled)))
	}
	s.Settings.Config = "system_account: S, accounts { S {} }" + leafBlock(s.address, "", remotes...)
}

func (s *site) start(t *testing.T) {
	s.configure(false)
	s.Start()
	s.nc, s.inbox, s.subs = s.Connect(), make(chan *nats.Msg, 10_000), nil
	must(s.nc.ChanSubscribe("barrier", s.inbox))(t)
}

// randomTree starts clusters of one or two servers. Each server of a cluster has a remote in the parent cluster.
// With gateways, the root is two clusters.
func randomTree(t *testing.T, r *rand.Rand, c *testcluster.Cluster, size int, gateways bool) (sites []*site) {
	var clusters [][]*site
	if gateways {
		roots := [][]*member{c.ReserveCluster("G0", 2, settings{}), c.ReserveCluster("G1", 1+r.IntN(2), settings{})}
		for i, root := range roots {
			var cluster []*site
			for _, m := range root {
				m.Settings.Gateways, m.Settings.Cluster = []string{testcluster.Remote(roots[1-i]...)}, "pool_size: 1"
				s := &site{member: m, address: m.ReserveLeafAddr()}
				s.start(t)
				cluster = append(cluster, s)
			}
			clusters, sites = append(clusters, cluster), append(sites, cluster...)
		}
	}
	for i := len(clusters); i < size; i++ {
		var parent, cluster []*site
		if i > 0 {
			parent = clusters[r.IntN(i)]
		}
		var routes []string
		for range 1 + r.IntN(2) {
			s := &site{member: c.Reserve()}
			if s.address = s.ReserveLeafAddr(); parent != nil {
				s.hub = parent[r.IntN(len(parent))]
			}
			cluster, routes = append(cluster, s), append(routes, s.RouteURL())
		}
		for _, s := range cluster {
			s.Settings = settings{Standalone: len(cluster) == 1, Cluster: fmt.Sprint("pool_size: 1, name: K", i),
				Routes: routes}
			s.start(t)
		}
		clusters, sites = append(clusters, cluster), append(sites, cluster...)
	}
	return sites
}

func TestRandomTopologiesDeliverExactlyOnce(t *testing.T) {
	vnet.Test(t, testRandomTopologiesDeliverExactlyOnce)
}

func testRandomTopologiesDeliverExactlyOnce(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 60)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r, c := rand.New(rand.NewPCG(seed, 23)), network(t, nil)
			sites, round := randomTree(t, r, c, 4, seed%2 == 1), 0
			for range 2 {
				for range 30 {
					randomLeafStep(t, r, c, sites)
				}
				for _, s := range sites {
					s.configure(false)
					s.Reload()
					for _, other := range sites {
						c.Link(s.member, other.member).Heal()
					}
				}
				poll.Until(t, func() error { // until the interest has spread
					round++
					return probe(t, sites, round)
				})
			}
		})
	}
}

func randomLeafStep(t *testing.T, r *rand.Rand, c *testcluster.Cluster, sites []*site) {
	s, other := sites[r.IntN(len(sites))], sites[r.IntN(len(sites))]
	switch n := r.IntN(20); {
	case n < 12:
		subject, queue := []string{"a.x", "a.*", ">", "b.x"}[r.IntN(4)], []string{"", "q", "r"}[r.IntN(3)]
		s.subs = append(s.subs, must(s.nc.ChanQueueSubscribe("data."+subject, queue, s.inbox))(t))
	case n < 15 && len(s.subs) > 0:
		s.subs[0].Unsubscribe()
		s.subs = s.subs[1:]
	case n < 17 && s.hub != nil:
		c.Link(s.member, s.hub.member).Cut()
	case n == 17:
		c.Link(s.member, other.member).Cut()
	case n == 18:
		s.configure(r.IntN(2) == 0)
		s.Reload()
	case n == 19:
		s.Stop()
		s.start(t)
	}
}

// probe publishes from every server. A missing message is an error, and a plain duplicate fails the test.
func probe(t *testing.T, sites []*site, round int) error {
	type delivery struct {
		receiver any // a plain subscription, or the name of a group
		message  string
	}
	got, want := map[delivery]int{}, map[delivery]int{}
	for _, from := range sites {
		message := fmt.Sprint(round, from.Name)
		from.nc.Publish("data.a.x", []byte(message))
		from.nc.Publish("barrier", fmt.Append(nil, round))
		for _, s := range sites {
			for _, sub := range slices.DeleteFunc(slices.Clone(s.subs),
				func(s *nats.Subscription) bool { return s.Subject == "data.b.x" }) {
				want[delivery{receiverOf(sub), message}] = 1
			}
		}
	}
	timeout := time.After(time.Duration(min(round, 20)) * 100 * time.Millisecond)
	for _, s := range sites {
		for barriers := 0; barriers < len(sites); {
			select {
			case m := <-s.inbox:
				d := delivery{receiverOf(m.Sub), string(m.Data)}
				if m.Subject == "barrier" && d.message == fmt.Sprint(round) {
					barriers++
				} else if got[d]++; m.Subject != "barrier" && got[d] > 1 {
					t.Fatalf("%s got %s twice on %q in group %q", s.Name, m.Data, m.Sub.Subject, m.Sub.Queue)
				}
			case <-timeout:
				return fmt.Errorf("%s hears from %d of %d servers", s.Name, barriers, len(sites))
			}
		}
	}
	for d := range want {
		if got[d] != 1 {
			return fmt.Errorf("%v is missing", d)
		}
	}
	return nil
}

func receiverOf(sub *nats.Subscription) any {
	if sub.Queue != "" {
		return sub.Queue
	}
	return sub
}
