package differential

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// newClusterSites returns the sites of three servers.
func newClusterSites(t *testing.T) (sites []*site) {
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		s := newSite(t, "")
		s.config += fmt.Sprintf("server_name: n%d\ncluster { name: C, listen: %q, routes: [\"nats://%s\"] }\n",
			i, route, strings.Join(routes, `", "nats://`))
		sites = append(sites, s)
	}
	return sites
}

// await repeats an API request until it succeeds and its response passes a check.
func (a tenant) await(subject, body string, check func(response any) bool) {
	a.Helper()
	eventually(a.T, func() error {
		m, err := a.nc.Request(apiPrefix+subject, []byte(body), time.Second)
		if err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		if response := convert[object](json.RawMessage(m.Data)); response["error"] != nil || !check(response) {
			return fmt.Errorf("%s: %s", subject, m.Data)
		}
		return nil
	})
}

// awaitInterest waits until a message that streams and consumers refuse gets a response on each subject. A leader's
// interest can arrive after its API responses, which take the route of the system account.
func (a tenant) awaitInterest(subjects ...string) {
	a.Helper()
	for _, subject := range subjects {
		probe := &nats.Msg{Subject: subject, Header: nats.Header{"Nats-Expected-Stream": {"NONE"}}, Data: []byte("{")}
		eventually(a.T, func() error {
			if _, err := a.nc.RequestMsg(probe, time.Second); err != nil {
				return fmt.Errorf("%s: %w", subject, err)
			}
			return nil
		})
	}
}

// hasCurrent checks that a stream or consumer has a leader and so many current followers.
func hasCurrent(followers int) func(any) bool {
	return func(info any) bool {
		current := 0
		for _, replica := range list(info, "cluster", "replicas") {
			if field(replica, "current") == true {
				current++
			}
		}
		leader, _ := field(info, "cluster", "leader").(string)
		return leader != "" && current >= followers
	}
}

// One server has copies of all directories. It is the one whose replicas are behind.
func TestChangeoverOfAStoppedCluster(t *testing.T) {
	t.Parallel()
	sites := newClusterSites(t)
	var old []*server.Server
	for i, s := range sites {
		s.config += fmt.Sprintf("server_tags: [n%d]\n", i)
		old = append(old, s.reference())
	}
	shop := tenantOf(t, old[1], "shop")
	shop.await("STREAM.CREATE.ORDERS", `{"name":"ORDERS","subjects":["orders.>"],"num_replicas":3}`, hasCurrent(0))
	shop.stream("COPY", `,"num_replicas":3,"sources":[{"name":"ORDERS"}]`)
	shop.stream("LOCAL", `,"placement":{"tags":["n2"]}`)
	shop.awaitInterest("local.a", "orders.a")
	shop.publish("local", 2)
	shop.publish("orders", 6)
	shop.consumer("ORDERS", "c", "")
	const pull = apiPrefix + "CONSUMER.MSG.NEXT.ORDERS.c"
	shop.awaitInterest(pull)
	shop.fetch("ORDERS", "c", ack)
	shop.await("STREAM.INFO.ORDERS", "", hasCurrent(2))
	old[0].Stop()
	remaining := func(info any) bool { return hasCurrent(1)(info) && field(info, "cluster", "leader") != "n0" }
	for _, subject := range []string{"STREAM.INFO.ORDERS", "STREAM.INFO.COPY", "CONSUMER.INFO.ORDERS.c"} {
		shop.await(subject, "", remaining)
	}
	shop.await("STREAM.NAMES", "", func(any) bool { return true })
	shop.awaitInterest("orders.a", pull)
	shop.publish("orders.late", 4)
	shop.fetch("ORDERS", "c", ack, leave, ack)
	shop.awaitLast("COPY", 10)
	want := takeInventory(t, old[1])
	old[1].Stop()
	old[2].Stop()

	sites[0].refusal("a cluster of 3 servers", "jetstream-peers")
	for i, s := range sites[1:] {
		if i == 1 {
			sites[0].refusal("only 2 of their directories")
		}
		to := sites[0].path("jetstream-peers", fmt.Sprint("n", i+1))
		if err := os.CopyFS(to, os.DirFS(s.path("jetstream"))); err != nil {
			t.Fatal(err)
		}
	}
	servers := []*server.Server{sites[0].trellis()}
	for _, s := range sites[1:] {
		log := s.refusal("a cluster of 3 servers")
		servers = append(servers, s.trellis(offered(t, log, "keep")))
	}
	shop = tenantOf(t, servers[1], "shop")
	shop.await("STREAM.INFO.ORDERS", "", hasCurrent(2))
	shop.await("STREAM.INFO.COPY", "", hasCurrent(2))
	shop.await("STREAM.INFO.LOCAL", "", ledBy("n2"))
	got := takeInventory(t, servers[1])
	for key := range want {
		if strings.HasSuffix(key, " created") { // each replica stores the time at which its server created it
			got[key] = want[key]
		}
	}
	want.require(t, got)

	servers[0].Stop() // the others have the data now
	shop.await("STREAM.INFO.ORDERS", "", remaining)
	shop.await("STREAM.INFO.COPY", "", remaining)
	shop.awaitInterest("orders.a")
	shop.send("orders.a", "once")
	shop.await("STREAM.MSG.GET.COPY", `{"seq":11}`, func(m any) bool {
		return field(m, "message", "data") == "b25jZQ=="
	})
	if err := os.RemoveAll(sites[0].path("jetstream-peers")); err != nil {
		t.Fatal(err)
	}
	sites[0].trellis().WaitFor("needed only to go back")
	shop.await("STREAM.INFO.ORDERS", "", hasCurrent(2))
}
