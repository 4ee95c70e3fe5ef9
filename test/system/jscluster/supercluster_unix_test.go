//go:build integration && unix

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestSuperClusterAdministration(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 20 a super-cluster seen by the system user", func(t *testing.T) {
		d := howto.Follow(t, 20).Dir(t)
		d.Save("accounts.conf", "gateways.conf")
		all := startDocumented(t, d, "n1-c1", "n2-c1", "n3-c1", "n1-c2", "n2-c2", "n3-c2")
		first, app, sys := all[0], all[0].connect("app"), all[0].connect("sys")
		meta := func() web.Object { return first.site().Object("/jsz")["meta_cluster"].(web.Object) }
		for _, name := range []string{"A", "B"} {
			if info := app.create(name, 3, ""); info.Cluster.Name != "c1" {
				t.Errorf("%s is in %s", name, info.Cluster.Name)
			}
			app.must("CONSUMER.CREATE."+name+".C", `{"stream_name":"`+name+`","config":{"durable_name":"C"}}`, nil)
		}
		poll.Until(t, func() error {
			if m, err := sys.nc.Request("$SYS.REQ.SERVER.PING", nil, testcluster.Patience); err != nil ||
				!strings.Contains(string(m.Data), `"active_servers":6`) {
				return fmt.Errorf("not all servers are active: %v, %v", m, err)
			}
			return nil
		})
		prints(t, d, "report jetstream", "n1-c1", "n3-c1", "n1-c2", "n3-c2")
		prints(t, d, "report gateways", "n1-c1", "n3-c2")
		d.Run("--leader")
		prints(t, d, "--cluster c2", `"name":"n1-c2"`, `"name":"n2-c2"`, `"name":"n3-c2"`)

		last := app.publishDuring("A", 1, func() { d.Run("step-down") })

		victim := all.named("n2-c2")
		victimID := victim.site().Object("/varz")["server_id"]
		victim.Kill()
		// The other cluster's gateways may have led through the victim. Requests fail until they are connected again.
		for _, p := range all.except(victim.name, "n1-c2", "n3-c2") {
			p.awaitOtherGateway("c2", victimID)
		}
		app.must("STREAM.CREATE.AFTER", streamConfig("AFTER", 1, ""), nil)
		poll.Until(t, func() error {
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
		d.Run("SERVER.REMOVE")
		all.except(victim.name).awaitHealthy()
		app.expectMessages("A", last)
	})
}

// awaitOtherGateway waits until the server has an outbound gateway to a cluster, to another than the given server.
func (p *process) awaitOtherGateway(cluster string, serverID any) {
	poll.Until(p.t, func() error {
		gateway, _ := p.site().Object("/gatewayz")["outbound_gateways"].(web.Object)[cluster].(web.Object)
		connection, _ := gateway["connection"].(web.Object)
		if remote := connection["name"]; remote == nil || remote == "" || remote == serverID {
			return fmt.Errorf("the gateway of %s leads to %v", p.name, remote)
		}
		return nil
	})
}
