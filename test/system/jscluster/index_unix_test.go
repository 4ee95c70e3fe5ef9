//go:build integration && unix

package jscluster

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// startSmallCache starts a single server with room for one index page, and the stores of a storage block.
func startSmallCache(t *testing.T, stores string) (*process, *client) {
	t.Helper()
	p := &process{t: t, options: server.Options{
		Dir: t.TempDir(), File: "server.conf", Args: []string{"-m", "-1"},
		Config: "jetstream { store_dir: js, index_cache: 1KB }\nstorage {\n" + stores + "\n}\n" + accounts,
	}}
	p.start()
	return p, p.connect("app")
}

// restart starts a server that has ended.
func (p *process) restart() *client {
	p.start()
	return p.connect("app")
}

// expectPagesUsed checks that a server has loaded index pages, and has found them intact.
func (p *process) expectPagesUsed() {
	p.t.Helper()
	cache := p.site().Object("/storez")["index_cache"].(web.Object)
	if web.Number(p.t, cache, "loads") == 0 || strings.Contains(p.Stderr(), "unusable") {
		p.t.Fatalf("the pages were not used: %v\n%s", cache, p.Stderr())
	}
}

// store runs a command of "trellis store" for a server that has ended.
func (p *process) store(verb string, args ...string) {
	p.t.Helper()
	command := exec.Command(server.Binary(p.t), append([]string{"store", verb, "-c", "server.conf"}, args...)...)
	command.Dir = p.options.Dir
	if output, err := command.CombinedOutput(); err != nil {
		p.t.Fatalf("store %s: %v\n%s", verb, err, output)
	}
}

func TestIndexPagesWorkOnEveryDriver(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, settings := range map[string]func(t *testing.T) string{
		"encrypted sqlite": func(*testing.T) string { return "driver: sqlite, file: main.db, seal { key: secret }" },
		"plugin process": func(t *testing.T) string {
			return fmt.Sprintf("process: %q, args: [plugin, serve, storage/file], config { dir: main }", server.Binary(t))
		},
		"postgres": func(t *testing.T) string {
			testsize.FullOnly(t)
			return fmt.Sprintf("driver: postgres, dsn: %q", testdb.Start(t, dbserver.Postgres).DSN)
		},
		"mariadb": func(t *testing.T) string {
			testsize.FullOnly(t)
			return fmt.Sprintf("driver: mysql, dsn: %q", testdb.Start(t, dbserver.MariaDB).DSN)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, app := startSmallCache(t, "main { "+settings(t)+" }")
			app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
			model := newLongStream()
			model.add(app, pagedMessages())
			p.Stop()
			app = p.restart()
			model.thin(app, 0)
			model.verify(app)
			p.expectPagesUsed()
			p.Stop()
			model.verify(p.restart())
			p.expectPagesUsed()
		})
	}
}

func TestIndexPagesSurviveBackupsAndAMigration(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p, app := startSmallCache(t, "default: main\nmain { driver: file, dir: main }\nother { driver: file, dir: other }")
	app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
	model := newLongStream()
	model.add(app, pagedMessages())
	p.Stop()
	app = p.restart()
	model.thin(app, 0)
	saved, archive := app.backUp("S")
	p.Kill()
	p.store("backup", "--store", "main", "--out", "main.backup")
	check(t, os.RemoveAll(p.Path("main")))
	p.store("restore", "--store", "main", "--from", "main.backup")
	p.store("migrate", "--from", "main", "--to", "other")
	app = p.restart()
	model.verify(app)
	p.expectPagesUsed()

	app.must("STREAM.DELETE.S", "", nil)
	app.restore(saved, archive)
	p.Stop()
	app = p.restart()
	model.thin(app, 1)
	model.verify(app)
	p.expectPagesUsed()
}

// A stop writes index pages, and so does the start after one that was cut short.
func TestKillsWhileIndexPagesAreWrittenLoseNothing(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p, app := startSmallCache(t, "main { driver: file, dir: main }")
	app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
	model := newLongStream()
	for round := range uint64(3) {
		model.add(app, pagedMessages())
		model.thin(app, round)
		child, err := os.FindProcess(p.PID())
		check(t, err)
		p.Signal(syscall.SIGTERM)
		p.WaitFor("Initiating JetStream Shutdown")
		_ = child.Kill() // it may have ended
		p.Wait()
		p.start()
		p.Kill()
		app = p.restart()
		model.verify(app)
	}
	p.Stop()
	model.verify(p.restart())
	p.expectPagesUsed()
}

func TestBucketKeepsTheHistoryOfKeysInIndexPages(t *testing.T) {
	t.Parallel()
	const history = 8
	keys := int(pagedMessages()) / history
	p, app := startSmallCache(t, "main { driver: file, dir: main }")
	_, err := app.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "B", History: history})
	check(t, err)
	last := uint64(0)
	put := func(revision, every int) {
		for key := 0; key < keys; key += every {
			check(t, app.nc.Publish(fmt.Sprint("$KV.B.k", key), fmt.Append(nil, revision)))
			last++
		}
		app.awaitInfo("KV_B", "the puts", func(info *api.StreamInfo) bool { return info.State.LastSeq == last })
	}
	for revision := range history {
		put(revision, 1)
	}
	p.Stop()
	app = p.restart()
	put(history, 50)
	bucket, err := app.KeyValue(app.ctx, "B")
	check(t, err)
	check(t, bucket.Purge(app.ctx, "k1"))
	p.Kill()

	app = p.restart()
	bucket, err = app.KeyValue(app.ctx, "B")
	check(t, err)
	for key, want := range map[string]string{"k1": "", "k49": "01234567", "k50": "12345678", "k4000": "12345678"} {
		entries, err := bucket.History(app.ctx, key)
		check(t, err)
		var got []byte
		for _, e := range entries {
			got = append(got, e.Value()...)
		}
		if string(got) != want {
			t.Errorf("%s has the values %q, want %q", key, got, want)
		}
	}
	lower := jetstream.KeyValueConfig{Bucket: "B", History: 2}
	bucket, err = app.UpdateKeyValue(app.ctx, lower)
	check(t, err)
	names, err := bucket.Keys(app.ctx)
	check(t, err)
	if got := app.info("KV_B").State.Messages; len(names) != keys-1 || got != uint64(2*keys-1) {
		t.Errorf("%d of %d keys are left, with %d values", len(names), keys, got)
	}
	p.expectPagesUsed()
}

func TestRollingUpgradeKeepsALongStream(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	const current = ""
	all := startProgram(t, 3, released)
	app := all[2].connect("app")
	app.create("S", 3, "")
	model := newLongStream()
	model.add(app, pagedMessages())
	for round, step := range []struct {
		server  int
		program string
	}{{0, current}, {1, current}, {1, released}} {
		p := all[step.server]
		app.leadWhenReady("S", all[2].name)
		p.Stop()
		model.add(app, 1000)
		p.options.Program = step.program
		p.start()
		all.awaitHealthy()
		for i, leader := range []*process{all[2], p} {
			app.leadWhenReady("S", leader.name)
			if i == round%2 {
				model.thin(app, uint64(round))
			}
			model.verify(app)
		}
	}
	all[0].expectPagesUsed()
}
