//go:build integration

package released

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

var writeFormat = flag.String("write-format", "", "write the fixtures of a new release into testdata/format`NAME`")

// TestWriteFixtures writes fixtures with the program under test and checks them. Without -write-format they go to a
// temporary directory, which keeps the command working between formats.
func TestWriteFixtures(t *testing.T) {
	t.Parallel()
	format := filepath.Join(t.TempDir(), "current")
	if *writeFormat != "" {
		format = filepath.Join("testdata", "format"+*writeFormat)
	} else if !testsize.Full() {
		t.Skip("runs at full size and with -write-format")
	}
	check(t, os.MkdirAll(format, 0o755))
	t.Run("mqtt", func(t *testing.T) {
		t.Parallel()
		writeMQTTFixture(t, format)
		checkMQTTFixture(t, format)
	})
	t.Run("pages", func(t *testing.T) {
		t.Parallel()
		writePagesFixture(t, format)
		checkPagesFixture(t, format)
	})
	t.Run("deployments", func(t *testing.T) {
		t.Parallel()
		for _, site := range deploymentSites {
			site.writeFixture(t, format)
			site.checkFixture(t, format)
		}
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		for _, stop := range []string{clean, killed} {
			writeClusterFixture(t, format, stop)
			checkClusterFixture(t, format, stop)
		}
	})
	t.Run(sharedKind.name, func(t *testing.T) {
		t.Parallel()
		database := sharedKind.startDatabase(t)
		for _, stop := range sharedKind.stops() {
			writeSharedFixture(t, database, format, stop)
			checkSharedFixture(t, database, format, stop)
		}
	})
	for _, kind := range storeKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			database := kind.startDatabase(t)
			for _, stop := range kind.stops() {
				writeFixture(t, kind, database, format, stop)
				checkFixture(t, kind, database, format, stop)
			}
		})
	}
}

func writeFixture(t *testing.T, kind storeKind, database *databaseServer, format, stop string) {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "server.conf"), []byte(kind.config()), 0o600))
	if database != nil {
		database.create(t, stop, dir)
	}
	s := startIn(t, dir)
	writeFirstPhase(connect(t, s, "shop"), connect(t, s, "bank"), kind.sealed)
	if kind.tiered { // the second phase then removes messages from objects
		web.Of(s, t).Until("/storez", func(storez web.Object) bool {
			objects, _ := web.List(t, storez, "stores")[0]["objects"].(map[string]any)
			return web.Number(t, objects, "records") > 0 && web.Number(t, objects, "backlog_bytes") == 0
		})
	}
	s.Stop()

	s = startIn(t, dir)
	bank := connect(t, s, "bank")
	writeSecondPhase(connect(t, s, "shop"), bank, kind.sealed)
	recorded := must(json.MarshalIndent(readContents(t, s), "", " "))(t)
	check(t, os.WriteFile(filepath.Join(dir, archive.ContentsFile), recorded, 0o600))
	due := time.Now().Add(3 * time.Second)
	writeDueSchedule(bank, due) // its acknowledgement also means that every earlier write is durable
	if stop == killed {
		s.Kill()
	} else if code := s.Stop(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, s.Stderr())
	}
	if *writeFormat != "" && time.Now().After(due) {
		t.Fatal("the schedule became due before the server stopped; remove the new fixtures and try again")
	}

	if database != nil {
		database.save(t, stop, dir)
	}
	if kind.backup {
		trellis(t, dir, "store", "backup", "-c", "server.conf", "--out", backupFile)
		check(t, os.RemoveAll(filepath.Join(dir, "main")))
		check(t, os.RemoveAll(filepath.Join(dir, "state")))
	}
	archive.Pack(t, dir, fixturePath(format, kind, stop))
	time.Sleep(time.Until(due))
}
