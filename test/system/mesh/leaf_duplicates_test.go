//go:build integration

package mesh

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const duplicateWarning = "can be delivered twice"

func TestTopologiesThatDeliverTwiceAreReported(t *testing.T) {
	vnet.Test(t, testTopologiesThatDeliverTwiceAreReported)
}

func testTopologiesThatDeliverTwiceAreReported(t *testing.T) {
	const secondHub, gateways = "has a hub in a different cluster", "has gateways and is a leaf node"
	for name, test := range map[string]struct {
		hub, edge []int // the sizes of their clusters
		dials     []int // the hub's server for each of the edge's first servers
		options   string
		warning   string
	}{
		"a leaf cluster on one cluster of a super-cluster":  {[]int{2, 1}, []int{2}, []int{0, 1}, "", ""},
		"a leaf cluster on two clusters of a super-cluster": {[]int{2, 1}, []int{2}, []int{0, 2}, "", secondHub},
		"a leaf cluster with gateways":                      {[]int{1}, []int{2, 1}, []int{0, 0, 0}, "", gateways},
		"a super-cluster that dials as the hub":             {[]int{1}, []int{2, 1}, []int{0}, "hub: true", ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			hubs := reserveSystem(c, &system{name: "H", clusters: test.hub})
			edges := reserveSystem(c, &system{name: "E", clusters: test.edge})
			remotes := map[*onceServer][]string{}
			for i, hub := range test.dials {
				remotes[edges[i]] = []string{remote(hubs[hub].address, test.options)}
			}
			for _, s := range append(hubs, edges...) {
				s.Settings.Config = "system_account: SYS, accounts { SYS {} }" + leafBlock(s.address, "", remotes[s]...)
				s.Start()
			}
			time.Sleep(10 * time.Second)
			if most := mostCopies(t, c.Servers); (most > 1) != (test.warning != "") {
				t.Errorf("a subscriber got %d copies", most)
			}
			for _, s := range append(hubs, edges...) {
				want := 0
				if test.warning != "" && remotes[s] != nil {
					want = 1
					s.Log.Await(test.warning)
				}
				if got := s.Log.Count(duplicateWarning); got != want {
					t.Errorf("%s has warned %d times, want %d", s.Name, got, want)
				}
			}
		})
	}
}

// mostCopies sends a message between each pair of servers, and returns the largest number of copies that arrived.
func mostCopies(t *testing.T, servers []*member) (most int) {
	for _, from := range servers {
		for _, to := range servers {
			sub := natsgo.Subscribe(t, to.Connect(), fmt.Sprint(from.Name, ".", to.Name))
			time.Sleep(100 * vnet.Latency)
			natsgo.Publish(t, from.Connect(), sub.Subject, "x")
			time.Sleep(100 * vnet.Latency)
			copies, _, _ := sub.Pending()
			if copies == 0 {
				t.Errorf("nothing arrived on %s", sub.Subject)
			}
			most = max(most, copies)
		}
	}
	return most
}
