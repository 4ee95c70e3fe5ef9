//go:build integration

package released

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// A cluster fixture holds the working directories n1, n2 and n3 of three servers, each with another kind of store.
var clusterKinds = []storeKind{
	{settings: fileSettings},
	{settings: fileSettings + ", compression: s2"},
	{settings: "driver: sqlite, file: main.db"},
}

// firstClusterFormat is the first format that has cluster fixtures.
const firstClusterFormat = 3

// addressFile adds the addresses of one run to server.conf. It is not part of a fixture.
const addressFile = "cluster.conf"

func clusterFixturePath(format, stop string) string {
	return fixturePath(format, storeKind{name: "cluster"}, stop)
}

func memberDir(root string, i int) string { return filepath.Join(root, fmt.Sprint("n", i+1)) }

// startCluster starts the three servers below root, and waits until all are healthy.
func startCluster(t *testing.T, root string) (servers []*server.Server) {
	t.Helper()
	addresses := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, address := range addresses {
		dir := memberDir(root, i)
		config := fmt.Sprintf("include server.conf\nserver_name: n%d\ncluster { name: C1, listen: %q, routes: [%s] }\n",
			i+1, address, `"nats://`+strings.Join(addresses, `", "nats://`)+`"`)
		check(t, os.WriteFile(filepath.Join(dir, addressFile), []byte(config), 0o600))
		options := server.Options{Dir: dir, Args: []string{"-c", addressFile, "-m", "-1"}}
		servers = append(servers, server.Start(t, options))
	}
	awaitHealthy(t, servers)
	return servers
}

func awaitHealthy(t *testing.T, servers []*server.Server) {
	t.Helper()
	for _, s := range servers {
		eventually(t, "a server is healthy", func() bool {
			return strings.TrimSpace(web.Of(s, t).Request(http.MethodGet, "/healthz").Body) == `{"status":"ok"}`
		})
	}
}

func stopCluster(t *testing.T, root string, servers []*server.Server, stop string) {
	t.Helper()
	for i, s := range servers {
		if stop == killed {
			s.Kill()
		} else if code := s.Stop(); code != 0 {
			t.Fatalf("exit code %d:\n%s", code, s.Stderr())
		}
		check(t, os.Remove(filepath.Join(memberDir(root, i), addressFile)))
	}
}

// replicateAll gives every stream of the account three replicas, except for a sealed one, which cannot change.
func (c *client) replicateAll() {
	for _, name := range c.api("STREAM.NAMES", "")["streams"].([]any) {
		config := c.api(fmt.Sprint("STREAM.INFO.", name), "")["config"].(map[string]any)
		if config["sealed"] != true {
			config["num_replicas"] = 3
			c.api(fmt.Sprint("STREAM.UPDATE.", name), string(must(json.Marshal(config))(c.t)))
		}
	}
	c.awaitReplicas()
}

// awaitReplicas waits until all streams of the account have a leader and current replicas.
func (c *client) awaitReplicas() {
	for _, name := range c.api("STREAM.NAMES", "")["streams"].([]any) {
		eventually(c.t, fmt.Sprint(name, " has its replicas"), func() bool {
			info := c.api(fmt.Sprint("STREAM.INFO.", name), "")
			block := fmt.Sprint(info["cluster"])
			current := fmt.Sprint(strings.Count(block, "current:true") + 1)
			return current == fmt.Sprint(info["config"].(map[string]any)["num_replicas"]) &&
				strings.Contains(block, "leader:") && !strings.Contains(block, "desired:")
		})
	}
}

// writeClusterFixture writes the first phase on a single server, which then joins a cluster. So the replicas hold both
// copies and replicated writes.
func writeClusterFixture(t *testing.T, format, stop string) {
	root := t.TempDir()
	for i, kind := range clusterKinds {
		check(t, os.Mkdir(memberDir(root, i), 0o700))
		check(t, os.WriteFile(filepath.Join(memberDir(root, i), "server.conf"), []byte(kind.config()), 0o600))
	}
	const small = true // leaves out the large messages
	s := startIn(t, memberDir(root, 0))
	writeFirstPhase(connect(t, s, "shop"), connect(t, s, "bank"), small)
	s.Stop()

	servers := startCluster(t, root)
	shop, bank := connect(t, servers[1], "shop"), connect(t, servers[1], "bank")
	eventually(t, "the streams have joined", func() bool {
		total := func(c *client) string { return fmt.Sprint(c.api("STREAM.NAMES", "")["total"]) }
		return total(shop) == "5" && total(bank) == "2"
	})
	shop.replicateAll()
	bank.replicateAll()
	writeSecondPhase(shop, bank, small)
	shop.replicateAll()
	bank.replicateAll()
	recorded := must(json.MarshalIndent(readContents(t, servers[1]), "", " "))(t)
	check(t, os.WriteFile(filepath.Join(root, archive.ContentsFile), recorded, 0o600))
	stopCluster(t, root, servers, stop)
	archive.Pack(t, root, clusterFixturePath(format, stop))
}

func checkClusterFixture(t *testing.T, format, stop string) {
	checkCluster(t, archive.Unpack(t, clusterFixturePath(format, stop)))
}

// checkCluster is checkFixture for the cluster below root. No replica may have to be copied anew.
func checkCluster(t *testing.T, root string) {
	var recorded contents
	check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(root, archive.ContentsFile)))(t), &recorded))
	servers := startCluster(t, root)
	shop, bank := connect(t, servers[2], "shop"), connect(t, servers[2], "bank")
	shop.awaitReplicas()
	bank.awaitReplicas()
	recorded.requireIn(t, readContents(t, servers[0]))
	continueConsumers(shop)
	continueStreams(shop, bank)
	continueBuckets(shop)
	shop.awaitReplicas()
	for _, s := range servers {
		for _, sign := range []string{"Founding a JetStream", "Joining the JetStream", "Adding a learner"} {
			if strings.Contains(s.Stderr(), sign) {
				t.Errorf("a server has not recognised its state (%s):\n%s", sign, s.Stderr())
			}
		}
	}
}

func TestClustersOfEveryFormatOpenWhole(t *testing.T) {
	t.Parallel()
	for _, release := range archive.Releases(t, "testdata", firstClusterFormat) {
		for _, stop := range []string{clean, killed} {
			t.Run(release.Name+"/"+stop, func(t *testing.T) {
				if release.Name != currentFormat {
					testsize.ExtendedOnly(t)
				}
				t.Parallel()
				checkClusterFixture(t, release.Dir, stop)
			})
		}
	}
}
