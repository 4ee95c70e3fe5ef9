//go:build integration

package jscluster

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const noMigration = `built without module "migration"`

func storeDirOf(t *testing.T, s *testcluster.Server) string {
	dir, err := strconv.Unquote(regexp.MustCompile(`store_dir: ("[^"]*")`).FindStringSubmatch(s.Settings.Config)[1])
	check(t, err)
	return dir
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	for name, content := range files {
		path := filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		check(t, os.WriteFile(path, []byte(content), 0o600))
	}
}

// expectUntouched runs do, which must change no file in dir.
func expectUntouched(t *testing.T, dir string, do func()) {
	t.Helper()
	list := func() map[string]string {
		files := make(map[string]string)
		check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				files[path] = fmt.Sprint(info.Size(), info.ModTime())
			}
			return err
		}))
		return files
	}
	before := list()
	do()
	if after := list(); !maps.Equal(before, after) {
		t.Fatalf("the files have changed from %v to %v", before, after)
	}
}

func TestStreamsOfNATSServerNeedTheMigrationModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		rebuild(s, "migration")
		dir := storeDirOf(t, s)
		refused := func(cause string) {
			t.Helper()
			expectUntouched(t, dir, func() { expectError(t, s.TryStart(), cause, noMigration) })
		}
		writeFiles(t, dir, map[string]string{
			"jetstream/A/streams/S/meta.inf":   `{"name":"S"}`,
			"jetstream/A/streams/S/msgs/1.blk": strings.Repeat("block", 20),
		})
		refused("have not been imported")
		writeFiles(t, dir, map[string]string{storedir.ImportRecord: `{"format": 1, "owned": ["00"]}`})
		refused("is unfinished")
		writeFiles(t, dir, map[string]string{storedir.ImportRecord: `{"format": 1, "finished": "2026-12-26T08:00:00Z",
			"source": {"A/S": "fd09999a4f13083bc86259a1acca689a"}}`})
		s.Start()
		s.Stop()
		writeFiles(t, dir, map[string]string{"jetstream/A/streams/S/msgs/2.blk": "later"})
		refused("have changed since")
	})
}

func TestNewServerWithoutMigrationModuleRefusesAnImportingCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 2)
		importing, small := c.Servers[0], c.Servers[1]
		writeFiles(t, storeDirOf(t, importing), map[string]string{
			"jetstream/SYS/_js_/_meta_/peers.idx": "\x02\x00\x00\x00",
		})
		rebuild(small, "migration")
		importing.Start()
		small.Start()
		awaitFailure(t, small, "other servers of the cluster are importing", noMigration)
	})
}

func TestDataOfMissingModulesIsKeptAndLogged(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := reserveSingle(t)
		s.Start()
		app := connect(t, s, "app")
		app.create("S", 1, "")
		app.publish("S", 1, 3)
		app.must("STREAM.CREATE.$MQTT_sess", `{"name": "$MQTT_sess", "subjects": ["$MQTT.sess.>"]}`, nil)
		s.Stop()
		dir, full := storeDirOf(t, s), s.Settings.Config
		s.Settings.Config = fmt.Sprintf("store_dir: %q", dir)
		s.Modules = []module.Module{}
		expectUntouched(t, dir, func() {
			s.Start()
			s.Log.Await(`is left untouched and not served: this program was built without the modules ["streams"`)
			s.Stop()
		})
		s.Settings.Config = full
		rebuild(s, "mqtt")
		s.Start()
		s.Log.Await(`The stores have data of module "mqtt"`)
		connect(t, s, "app").expectMessages("S", 3)
	})
}

func TestCoreServerNamesTheModuleOfACommandAndBlocksNoMove(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 2, mainBlock+"default: main")
		connect(t, c.Servers[0], "app").create("S", 2, "")
		c.reload(mainBlock + liteBlock + "default: lite")
		core := c.reserveRouted([]module.Module{})
		core.Start()
		c.AwaitMesh()
		sys := connect(t, core, "sys")
		for _, v := range admin.Verbs() {
			verb, name := v.Name(), v.Module()
			if name == "" || v.SocketOnly() {
				continue
			}
			m, err := sys.nc.Request("$SYS.REQ.SERVER."+core.ID()+"."+verb, []byte("{}"), testcluster.Patience)
			check(t, err)
			if !strings.Contains(string(m.Data), "trellis build --with "+name) {
				t.Errorf("%s: %s", verb, m.Data)
			}
		}
		result, err := c.moveStore(storemove.Selection{From: "main", To: "lite"})
		if err != nil || len(result.Holders) > 0 {
			t.Errorf("got %+v, error %v", result, err)
		}
	})
}
