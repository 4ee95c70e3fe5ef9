//go:build integration

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// firstDeploymentsFormat is the first format that stores deployed transforms.
const firstDeploymentsFormat = 4

const deploymentsConfig = pagesConfig + "deployments { accounts: [shop] }\n"

// deploymentSite is a single server, which keeps deployments in a store, or a cluster, whose meta group does.
type deploymentSite struct {
	name    string
	servers int
}

var deploymentSites = []deploymentSite{{"deployments", 1}, {"deployments-cluster", 3}}

func (d deploymentSite) start(t *testing.T, root string) []*server.Server {
	if d.servers > 1 {
		return startCluster(t, root)
	}
	return []*server.Server{startIn(t, memberDir(root, 0))}
}

func (d deploymentSite) stop(t *testing.T, root string, servers []*server.Server) {
	if d.servers > 1 {
		stopCluster(t, root, servers, clean)
		return
	}
	stopCleanly(t, servers[0])
}

func pluginCommand(t *testing.T, s *server.Server, verb string, args ...string) {
	t.Helper()
	trellis(t, ".", append([]string{"plugin", verb, "-s", s.URL("shop:p")}, args...)...)
}

// writeFixture leaves two versions of a deployed module.
func (d deploymentSite) writeFixture(t *testing.T, format string) {
	root := t.TempDir()
	for i := range d.servers {
		check(t, os.Mkdir(memberDir(root, i), 0o700))
		check(t, os.WriteFile(filepath.Join(memberDir(root, i), "server.conf"), []byte(deploymentsConfig), 0o600))
	}
	servers := d.start(t, root)
	pluginCommand(t, servers[0], "deploy", "--on", "publish", "--subjects", "orders.>",
		"--config", `{"members":["card"]}`, "redact", "../../../examples/guests/redact/redact.wasm")
	pluginCommand(t, servers[0], "deploy", "--config", `{"members":["card","cvc"]}`, "redact")
	d.stop(t, root, servers)
	archive.Pack(t, root, archive.Path(format, d.name, clean))
}

// checkFixture requires that the last version runs, and that a rollback to the first survives a restart.
func (d deploymentSite) checkFixture(t *testing.T, format string) {
	root := archive.Unpack(t, archive.Path(format, d.name, clean))
	servers := d.start(t, root)
	expectOrder(t, servers, `{"card":"***","cvc":"***"}`)
	pluginCommand(t, servers[0], "rollback", "redact")
	d.stop(t, root, servers)
	expectOrder(t, d.start(t, root), `{"card":"***","cvc":"123"}`)
}

func expectOrder(t *testing.T, servers []*server.Server, want string) {
	t.Helper()
	for i, s := range servers {
		nc, subject := connect(t, s, "shop").nc, fmt.Sprint("orders.", i)
		orders := must(nc.SubscribeSync(subject))(t)
		check(t, nc.Publish(subject, []byte(`{"card":"4111","cvc":"123"}`)))
		if got := must(orders.NextMsg(natsgo.Patience))(t).Data; string(got) != want {
			t.Errorf("server %d delivers %s, want %s", i+1, got, want)
		}
	}
}

func TestDeploymentsOfEveryFormatRun(t *testing.T) {
	t.Parallel()
	for _, release := range archive.Releases(t, "testdata", firstDeploymentsFormat) {
		for _, site := range deploymentSites {
			t.Run(release.Name+"/"+site.name, func(t *testing.T) {
				t.Parallel()
				site.checkFixture(t, release.Dir)
			})
		}
	}
}
