//go:build unix

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/freeport"
	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/testcluster"
	"github.com/trellismq/trellis/test/web"
)

// startSuperCluster starts n1-c1 to n3-c1 in the cluster c1, and n1-c2 to n3-c2 in c2.
func startSuperCluster(t *testing.T) (all processes) {
	t.Helper()
	var routes, gateways [2][3]string
	for i := range 6 {
		routes[i/3][i%3], gateways[i/3][i%3] = freeport.Addr(t), freeport.Addr(t)
	}
	urls := func(addresses [3]string) string { return `"nats://` + strings.Join(addresses[:], `", "nats://`) + `"` }
	for i := range 6 {
		c, n := i/3, i%3
		p := &process{t: t, name: fmt.Sprintf("n%d-c%d", n+1, c+1)}
		p.options = server.Options{
			Listen: freeport.Addr(t), Dir: t.TempDir(), Args: []string{"-m", "-1"},
			Config: fmt.Sprintf("server_name: %s\njetstream { store_dir: js }\n"+
				"cluster { name: c%d, listen: %q, routes: [%s] }\n"+
				"gateway { name: c%[2]d, listen: %[5]q, gateways: [{name: c1, urls: [%s]}, {name: c2, urls: [%s]}] }\n%s",
				p.name, c+1, routes[c][n], urls(routes[c]), gateways[c][n], urls(gateways[0]), urls(gateways[1]), accounts),
		}
		p.start()
		all = append(all, p)
	}
	all.awaitHealthy()
	return all
}

func TestSuperClusterAdministration(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 20 a super-cluster seen by the system user", func(t *testing.T) {
		all := startSuperCluster(t)
		first, app, sys := all[0], all[0].connect("app"), all[0].connect("sys")
		meta := func() web.Object { return first.site().Object("/jsz")["meta_cluster"].(web.Object) }
		for _, name := range []string{"A", "B"} {
			if info := app.create(name, 3, ""); info.Cluster.Name != "c1" {
				t.Errorf("%s is in %s", name, info.Cluster.Name)
			}
			app.must("CONSUMER.CREATE."+name+".C", `{"stream_name":"`+name+`","config":{"durable_name":"C"}}`, nil)
		}
		testcluster.Await(t, func() error {
			if m, err := sys.nc.Request("$SYS.REQ.SERVER.PING", nil, testcluster.Patience); err != nil ||
				!strings.Contains(string(m.Data), `"active_servers":6`) {
				return fmt.Errorf("not all servers are active: %v, %v", m, err)
			}
			return nil
		})
		first.nats(t, "sys", "server report jetstream", "n1-c1", "n3-c1", "n1-c2", "n3-c2", "RAFT Meta Group")
		first.nats(t, "sys", "server report gateways", "n1-c1", "n3-c2")
		first.nats(t, "sys", "server request jetstream 1 --leader", `"cluster_size":6`)
		first.nats(t, "sys", "server request jetstream 3 --cluster c2",
			`"name":"n1-c2"`, `"name":"n2-c2"`, `"name":"n3-c2"`)

		last := app.publishDuring("A", 1, func() {
			first.nats(t, "sys", "server raft step-down --force", "New leader elected")
		})

		victim := all.named("n2-c2")
		victim.Kill()
		testcluster.Await(t, func() error {
			leader, _ := meta()["leader"].(string)
			if leader == "" || leader == victim.name {
				return fmt.Errorf("the meta leader is %q", leader)
			}
			replicas, _ := all.named(leader).site().Object("/jsz")["meta_cluster"].(web.Object)["replicas"].([]any)
			if !slices.ContainsFunc(replicas, func(r any) bool {
				return r.(web.Object)["name"] == victim.name && r.(web.Object)["current"] != true
			}) {
				return fmt.Errorf("the killed server is current: %v", replicas)
			}
			return nil
		})
		sys.must("SERVER.REMOVE", `{"peer":"n2-c2"}`, nil)
		all.except(victim.name).awaitHealthy()
		app.expectMessages("A", last)
	})
}
