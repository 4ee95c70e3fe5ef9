//go:build integration

package plugins

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// pluginBinaryVariable may name another build of Trellis, such as the last release, to serve the process plugins.
const pluginBinaryVariable = "TRELLIS_TEST_PLUGIN_BINARY"

// pairing is a storage driver in a runtime.
type pairing struct{ driver, runtime string }

func (p pairing) volatile() bool { return p.driver == "memory" || p.driver == "template" }
func (p pairing) database() bool { return p.driver == "postgres" || p.driver == "mysql" }

// rig is a server whose default store is of one pairing. Its stream S holds the numbers below stored.
type rig struct {
	pairing
	*server.Server
	t         *testing.T
	js        jetstream.JetStream
	dir       string
	smallDisk bool   // the folder "disk" is a file system of its own
	settings  string // of the driver
	db        *dbserver.Server
	artefact  []byte
	stored    int
}

func newRig(t *testing.T, p pairing) *rig {
	r := &rig{pairing: p, t: t, dir: t.TempDir()}
	disk := filepath.Join(r.dir, "disk")
	must(t, os.Mkdir(disk, 0o700))
	size := "size=24m"
	if p.driver == "sqlite" {
		size = testsize.Pick(size, "size=200m")
	}
	r.smallDisk = syscall.Mount("tmpfs", disk, "tmpfs", 0, size) == nil
	if r.smallDisk {
		t.Cleanup(func() { must(t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
	}
	r.settings = map[string]string{
		"file":   `dir: "disk/main"`,
		"sqlite": `file: "disk/main.db"`,
		"memory": `max_bytes: 24MB`,
		"moody":  `dir: "."`,
		"tiered": `keep_local: 1GB, local { driver: file, dir: "disk/main" }, objects { driver: dir, dir: objects }`,
	}[p.driver]
	if p.database() {
		kinds := map[string]dbserver.Kind{"postgres": dbserver.Postgres, "mysql": dbserver.MariaDB}
		r.db = testdb.Start(t, kinds[p.driver])
		r.settings = fmt.Sprintf("dsn: %q", r.db.DSN)
	}
	switch p.runtime {
	case "process":
		binary := cmp.Or(os.Getenv(pluginBinaryVariable), server.Binary(t))
		r.install(fmt.Appendf(nil, "#!/bin/sh\nexec %s plugin serve storage/%s\n", binary, p.driver))
	case "wasm":
		module, err := os.ReadFile(r.buildModule())
		must(t, err)
		r.install(module)
	}
	r.start()
	r.createNumbers()
	return r
}

func (r *rig) buildModule() string {
	testsize.ExtendedOnly(r.t)
	runtimes.LargeGuest(r.t)
	if r.driver == "template" {
		r.run("plugin", "new", "storage", "template", "--lang", "go-wasm")
		project := filepath.Join(r.dir, "template")
		if output, ok := command(r.t, project, "plugin", "build"); !ok {
			r.t.Fatal(output)
		}
		return filepath.Join(project, "template.wasm")
	}
	folder := map[string]string{"memory": "storage-drivers/memory", "moody": "test/kit/runtimes/moody"}[r.driver]
	guest := runtimes.Guest{
		Package: "github.com/trellismq/trellis/" + folder, Contract: "Storage", Driver: "driver.Driver{}",
	}
	if r.driver == "moody" {
		guest.Driver = "driver.Storage{}"
	}
	return guest.Build(r.t, r.dir)
}

// install replaces the plugin's file.
func (r *rig) install(artefact []byte) {
	syscall.ForkLock.RLock() // see script
	defer syscall.ForkLock.RUnlock()
	path := filepath.Join(r.dir, "plugin")
	must(r.t, os.WriteFile(path+".new", artefact, 0o700))
	must(r.t, os.Rename(path+".new", path))
	r.artefact = artefact
}

func (r *rig) config() string {
	block := fmt.Sprintf(`%s: "./plugin", sha256: "%x", config { %s }`,
		r.runtime, sha256.Sum256(r.artefact), r.settings)
	switch r.runtime {
	case "compiled":
		block = "driver: " + r.driver + ", " + r.settings
	case "wasm":
		block += `, limits { timeout: "1m" }, grants { files: "disk" }`
	}
	limit := ", max_file: 10GB" // as on a disk of its own
	if r.driver == "sqlite" {
		limit = ""
	}
	return fmt.Sprintf(`admin_socket: "admin", jetstream { store_dir: "disk/state"%s }
		storage { default: main, main { %s }, other { driver: file, dir: other } }`, limit, block)
}

func (r *rig) start() {
	r.Server = server.Start(r.t, server.Options{Dir: r.dir, Config: r.config(), Timeout: 5 * time.Minute})
	var err error
	r.js, err = jetstream.New(natsgo.Connect(r.t, r.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	must(r.t, err)
}

// restart starts the server again. A volatile store is then empty, as the server has said.
func (r *rig) restart() {
	r.start()
	if r.volatile() {
		r.WaitFor("The default store is volatile")
		r.createNumbers()
	}
}

func (r *rig) run(args ...string) {
	r.t.Helper()
	if output, ok := command(r.t, r.dir, args...); !ok {
		r.t.Fatalf("%s: %s", args, output)
	}
}

func (r *rig) reload(config, want string) {
	r.t.Helper()
	if got := r.Reload(config).Text; !strings.Contains(got, want) {
		r.t.Fatalf("the reload says %q, want %q", got, want)
	}
}

func (r *rig) createNumbers() {
	_, err := r.js.CreateStream(r.t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}})
	must(r.t, err)
	r.stored = 0
	r.checkNumbers()
}

// checkNumbers publishes another number, and expects each one once.
func (r *rig) checkNumbers() {
	r.t.Helper()
	poll.Until(r.t, func() error {
		number := fmt.Sprint(r.stored)
		_, err := r.js.Publish(r.t.Context(), "s", []byte(number), jetstream.WithMsgID(number))
		return err
	})
	r.stored++
	stream, err := r.js.Stream(r.t.Context(), "S")
	must(r.t, err)
	if got := stream.CachedInfo().State.Msgs; got != uint64(r.stored) {
		r.t.Fatalf("%d messages, want %d", got, r.stored)
	}
	for i := range r.stored {
		if m, err := stream.GetMsg(r.t.Context(), uint64(i+1)); err != nil || string(m.Data) != fmt.Sprint(i) {
			r.t.Fatalf("message %d is %v, %v", i, m, err)
		}
	}
}
