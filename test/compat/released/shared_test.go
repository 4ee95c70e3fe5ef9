//go:build integration

package released

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/server"
)

// sharedKind is a cluster that has moved streams from its servers' file stores into one PostgreSQL database.
var sharedKind = storeKind{name: "cluster-shared", settings: fileSettings, external: &postgres}

// withoutSharedFixtures is the only folder of format 6 or later that has no fixtures of sharedKind.
const withoutSharedFixtures = "format6"

const adminSocket = "admin.sock"

func writeSharedFixture(t *testing.T, database *databaseServer, format, stop string) {
	root := t.TempDir()
	database.create(t, stop, root)
	config := strings.Replace(sharedKind.config(), "storage {",
		`storage { default: main, pg { driver: postgres, dsn_file: "../dsn" },`, 1)
	config += "admin_socket: " + adminSocket + "\n"
	for i := range clusterKinds {
		check(t, os.Mkdir(memberDir(root, i), 0o700))
		check(t, os.WriteFile(filepath.Join(memberDir(root, i), "server.conf"), []byte(config), 0o600))
	}
	const small = true // leaves out the large messages
	servers := startCluster(t, root)
	shop, bank := connect(t, servers[1], "shop"), connect(t, servers[1], "bank")
	writeFirstPhase(shop, bank, small)
	moveShop(t, memberDir(root, 0))
	writeSecondPhase(shop, bank, small)
	recorded := must(json.MarshalIndent(readContents(t, servers[1]), "", " "))(t)
	check(t, os.WriteFile(filepath.Join(root, archive.ContentsFile), recorded, 0o600))
	stopCluster(t, root, servers, stop)
	for i := range servers {
		check(t, os.RemoveAll(filepath.Join(memberDir(root, i), adminSocket))) // a kill leaves it
	}
	database.save(t, stop, root)
	archive.Pack(t, root, fixturePath(format, sharedKind, stop))
}

// moveShop moves the streams of one account into the database. The other's keep the file stores in use.
func moveShop(t *testing.T, dir string) {
	move := exec.Command(server.Binary(t), "store", "move", "--socket", adminSocket,
		"--from", "main", "--to", "pg", "--account", "SHOP")
	move.Dir = dir
	out, err := move.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", move, err, out)
	}
}

func checkSharedFixture(t *testing.T, database *databaseServer, format, stop string) {
	root := archive.Unpack(t, fixturePath(format, sharedKind, stop))
	database.restore(t, databaseName(format, stop), root)
	checkCluster(t, root)
	sharedKind.checkViews(t, root)
}

func TestClustersOpenWholeAfterAMoveIntoASharedStore(t *testing.T) {
	t.Parallel()
	database := sharedKind.startDatabase(t)
	for _, release := range archive.Releases(t, "testdata", 6) {
		if release.Name == withoutSharedFixtures {
			continue
		}
		for _, stop := range sharedKind.stops() {
			t.Run(release.Name+"/"+stop, func(t *testing.T) {
				t.Parallel()
				checkSharedFixture(t, database, release.Dir, stop)
			})
		}
	}
}
