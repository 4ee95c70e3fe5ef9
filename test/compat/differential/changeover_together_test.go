package differential

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
)

const (
	together     = "TRELLIS_IMPORT=cluster"
	importWaits  = "cluster is waiting for servers"
	importIsDone = "cluster is complete"
)

// tightSites returns the sites of three servers, of which each has its own key and room for two of the LOCAL streams.
func tightSites(t *testing.T) []*site {
	sites := newClusterSites(t)
	for i, s := range sites {
		settings := fmt.Sprintf("store_dir: data, max_file_store: 1MB, key: key%d", i)
		s.config = strings.Replace(s.config, "store_dir: data,", settings, 1) + fmt.Sprintf("server_tags: [n%d]\n", i)
	}
	return sites
}

// stoppedCluster has the sites of three nats-servers that have run. Server i holds the only replica of LOCALi. All hold
// SHAREDi, but n0 has missed their last messages, and the latest definitions of what lives in memory.
type stoppedCluster []*site

func newStoppedCluster(t *testing.T) stoppedCluster {
	sites := tightSites(t)
	var old []*server.Server
	for _, s := range sites {
		old = append(old, s.reference())
	}
	shop := tenantOf(t, old[1], "shop")
	create := func(name, settings string) {
		body := fmt.Sprintf(`{"name":%q,"subjects":["%s.>"],%s}`, name, strings.ToLower(name), settings)
		shop.await("STREAM.CREATE."+name, body, hasCurrent(0))
		shop.awaitInterest(strings.ToLower(name) + ".a")
	}
	for i := range sites {
		create(fmt.Sprint("SHARED", i), `"num_replicas":3`)
		create(fmt.Sprint("LOCAL", i), fmt.Sprintf(`"placement":{"tags":["n%d"]}`, i))
		for range 4 {
			shop.send(fmt.Sprintf("local%d.a", i), strings.Repeat("x", 100<<10))
		}
	}
	create("TEMP", `"storage":"memory","num_replicas":3,"max_msgs":7`)
	create("DELETED", `"storage":"memory","num_replicas":3`)
	create("QUEUE", `"retention":"interest","placement":{"tags":["n2"]}`)
	shop.consumer("TEMP", "reader", "")
	shop.publish("temp", 2)
	old[0].Stop()

	remaining := func(info any) bool { return hasCurrent(1)(info) && field(info, "cluster", "leader") != "n0" }
	shop.await("STREAM.NAMES", "", func(any) bool { return true })
	for i := range sites {
		shop.await(fmt.Sprint("STREAM.INFO.SHARED", i), "", remaining)
		shop.awaitInterest(fmt.Sprintf("shared%d.a", i))
		shop.publish(fmt.Sprint("shared", i), 3)
	}
	shop.await("STREAM.INFO.DELETED", "", remaining)
	shop.api("STREAM.DELETE.DELETED", "")
	create("SCRATCH", `"storage":"memory","placement":{"tags":["n2"]}`)
	shop.consumer("QUEUE", "volatile", `,"mem_storage":true,"max_deliver":9`)
	shop.publish("queue", 2)
	eventually(t, func() error { // a follower applies messages after they are acknowledged
		jsz := tenantOf(t, old[2], "sys").try("$SYS.REQ.SERVER.PING.JSZ", `{"server_name":"n2"}`)
		if got := number(jsz, "data", "messages"); got != 3*3+4+2+2 {
			return fmt.Errorf("n2 has %d messages", got)
		}
		return nil
	})
	old[1].Kill() // so its definitions are in the log, and those of n2 in a snapshot
	old[2].Stop()
	return sites
}

// clone copies the directories to new sites.
func (c stoppedCluster) clone(t *testing.T) []*site {
	sites := tightSites(t)
	for i, s := range sites {
		if err := os.CopyFS(s.path(), os.DirFS(c[i].path())); err != nil {
			t.Fatal(err)
		}
	}
	return sites
}

func copyPeer(t *testing.T, from, to *site, name string) {
	if err := os.CopyFS(to.path("jetstream-peers", name), os.DirFS(from.path("jetstream"))); err != nil {
		t.Fatal(err)
	}
}

func ledBy(name string) func(any) bool {
	return func(info any) bool { return field(info, "cluster", "leader") == name }
}

// requireStreams checks that a stoppedCluster is back, and takes messages.
func requireStreams(t *testing.T, on *server.Server) tenant {
	t.Helper()
	shop := tenantOf(t, on, "shop")
	for i := range 3 {
		local, shared := fmt.Sprint("LOCAL", i), fmt.Sprint("SHARED", i)
		shop.await("STREAM.INFO."+local, "", ledBy(fmt.Sprint("n", i)))
		shop.requireState(local, 4, 4)
		shop.await("STREAM.INFO."+shared, "", hasCurrent(2))
		shop.await("STREAM.INFO."+shared, "", func(info any) bool { return number(info, "state", "messages") == 3 })
		shop.awaitInterest(fmt.Sprintf("local%d.a", i))
		shop.send(fmt.Sprintf("local%d.a", i), "fits")
	}
	shop.await("STREAM.INFO.SCRATCH", "", ledBy("n2"))
	shop.await("STREAM.INFO.TEMP", "", func(info any) bool {
		return hasCurrent(2)(info) && number(info, "config", "max_msgs") == 7 &&
			field(info, "config", "storage") == "memory"
	})
	shop.await("CONSUMER.INFO.QUEUE.volatile", "", func(info any) bool {
		return number(info, "num_pending") == 2 && number(info, "config", "max_deliver") == 9
	})
	shop.await("STREAM.NAMES", "", func(names any) bool { return number(names, "total") == 9 })
	return shop
}

// requireNoJetStream checks that a server that waits lets no client create a stream.
func requireNoJetStream(t *testing.T, on *server.Server) {
	t.Helper()
	on.WaitFor(importWaits)
	m, err := tenantOf(t, on, "shop").nc.Request(apiPrefix+"STREAM.CREATE.LOCAL0", []byte(`{"name":"LOCAL0"}`),
		server.Patience)
	if err != nats.ErrNoResponders && (err != nil || !strings.Contains(string(m.Data), `"error"`)) {
		t.Fatalf("creating a stream: %v, %v", m, err)
	}
	health := tenantOf(t, on, "sys").try("$SYS.REQ.SERVER.PING.HEALTHZ", "")
	if !strings.Contains(encode(health), "cluster is waiting") {
		t.Errorf("the health is %s", encode(health))
	}
}

func TestChangeoverOfAClusterInPlace(t *testing.T) {
	t.Parallel()
	stopped := newStoppedCluster(t)
	for name, test := range map[string]func(*testing.T, []*site){
		"each server reads its own directory":    testOwnDirectories,
		"servers with keep wait for an importer": testKeepWaits,
		"streams move to servers without files":  testEmptyServers,
		"a lost server needs a decision":         testLostServer,
		"servers are killed":                     testKilledServers,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, stopped.clone(t))
		})
	}
}

func testOwnDirectories(t *testing.T, sites []*site) {
	losses := []string{`messages of memory stream "TEMP"`, `consumer "reader"`, `consumer "volatile"`}
	o := sites[1].options(server.Binary(t))
	o.Args = []string{"-t"}
	check := server.Launch(t, o)
	check.Wait()
	for _, text := range append(losses, together) {
		if !strings.Contains(check.Stderr(), text) || strings.Contains(check.Stderr(), "DELETED") {
			t.Errorf("-t printed, for %q:\n%s", text, check.Stderr())
		}
	}
	before := hashFiles(t, sites[0].path("jetstream"))
	sites[2].config += "mqtt { host: 127.0.0.1, port: -1 }\nwebsocket { host: 127.0.0.1, port: -1, no_tls: true }\n"
	first, second := sites[2].trellis(together), sites[1].trellis(together)
	requireNoJetStream(t, first)
	if line := second.Reload(sites[1].config + "max_payload: 2MB"); line.Level != "INF" {
		t.Errorf("a reload during the wait: %s", line.Text)
	}
	last := sites[0].trellis(together)
	for _, text := range append(losses, importIsDone) {
		last.WaitFor(text)
	}
	shop := requireStreams(t, last)
	shop.await("CONSUMER.INFO.TEMP.reader", "", hasCurrent(2))
	shop.await("STREAM.LIST", "", func(response any) bool {
		leaders := make(map[any]bool)
		for _, info := range list(response, "streams") {
			if name, _ := field(info, "config", "name").(string); strings.HasPrefix(name, "SHARED") {
				leaders[field(info, "cluster", "leader")] = true
			}
		}
		return leaders["n0"] && leaders["n1"] && leaders["n2"]
	})
	last.Stop()
	before.require(t, hashFiles(t, sites[0].path("jetstream")))
	shop = tenantOf(t, sites[0].trellis(together), "shop") // the decision has no effect any more
	shop.await("STREAM.INFO.LOCAL0", "", func(info any) bool { return number(info, "state", "messages") == 5 })
}

// The importer cannot decrypt its copies, so the others read their own directories.
func testKeepWaits(t *testing.T, sites []*site) {
	var others []*server.Server
	for i, s := range sites[1:] {
		copyPeer(t, s, sites[0], fmt.Sprint("n", i+1))
		others = append(others, s.trellis(offered(t, s.refusal("a cluster of 3 servers"), "keep")))
	}
	requireNoJetStream(t, others[0])
	sites[0].trellis().WaitFor(importIsDone)
	requireStreams(t, others[0])
}

func testEmptyServers(t *testing.T, sites []*site) {
	copyPeer(t, sites[2], sites[0], "any name")
	sites[0].config = strings.Replace(sites[0].config, "key: key0", "key: key0, prev_key: key2", 1)
	if err := os.RemoveAll(sites[2].path()); err != nil {
		t.Fatal(err)
	}
	importer := sites[0].trellis(together)
	sites[2].trellis()
	sites[1].trellis(together)
	importer.WaitFor(importIsDone)
	requireStreams(t, importer)
}

func testLostServer(t *testing.T, sites []*site) {
	first, second := sites[1].trellis(together), sites[2].trellis(together)
	setting := offered(t, first.WaitFor("it has 2 of 3").Text, "partial")
	second.Stop()
	sites[2].trellis(setting)
	first.WaitFor(`Stream "LOCAL0" of account "SHOP" is lost`)
	shop := tenantOf(t, first, "shop")
	shop.await("STREAM.INFO.LOCAL2", "", ledBy("n2"))

	late := server.Launch(t, sites[0].options(server.Binary(t), together))
	if late.Wait() != 1 || !strings.Contains(late.Stderr(), "without this directory") {
		t.Fatalf("the late server logged:\n%s", late.Stderr())
	}
	sites[0].trellis(offered(t, late.Stderr(), "keep"))
	shop.await("STREAM.INFO.SHARED0", "", hasCurrent(2))
}

// One server after another is killed, a little later each time, until one has finished.
func testKilledServers(t *testing.T, sites []*site) {
	var servers []*server.Server
	for _, s := range sites {
		servers = append(servers, s.trellis(together))
	}
	finished := func(s *server.Server) bool { return strings.Contains(s.Stderr(), importIsDone) }
	random := rand.New(rand.NewPCG(1, 2))
	for wait := 20 * time.Millisecond; !slices.ContainsFunc(servers, finished); wait += wait / 4 {
		if wait > server.Patience {
			for i, s := range servers {
				log := s.Log()
				t.Errorf("the import does not finish; n%d has last logged %q", i, log[len(log)-1].Text)
				t.Log(s.Stderr())
			}
			t.FailNow()
		}
		<-time.After(wait) // no condition is awaited: this picks the moment of the crash
		i := random.IntN(len(servers))
		if !slices.ContainsFunc(servers, finished) {
			servers[i].Kill()
			servers[i] = sites[i].trellis() // the record has the decision
			t.Logf("killed n%d after %v", i, wait)
		}
	}
	requireStreams(t, servers[0])
}

func TestChangeoverOfAClusterIntoASingleServer(t *testing.T) {
	t.Parallel()
	stopped := newStoppedCluster(t)
	s := newSite(t, "key: key2, prev_key: key1")
	copyPeer(t, stopped[1], s, "n1")
	copyPeer(t, stopped[2], s, "n2")
	if err := os.Rename(s.path("jetstream-peers", "n2"), s.path("jetstream")); err != nil {
		t.Fatal(err)
	}
	single := s.trellis(offered(t, s.refusal("only 2 of their directories"), "partial"))
	single.WaitFor(`Stream "LOCAL0" of account "SHOP" is lost`)
	shop := tenantOf(t, single, "shop")
	shop.requireState("SHARED0", 3, 3)
	shop.requireState("TEMP", 0, 0)
	shop.api("CONSUMER.INFO.TEMP.reader", "")
	shop.fetch("QUEUE", "volatile", ack, ack)
}
