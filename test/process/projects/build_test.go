//go:build integration

package projects

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	ownbuild "github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// serverBuild is held by the test that runs `trellis build`. Simultaneous builds would each compile the whole server,
// and the next in turn finds it in the cache.
var serverBuild sync.Mutex

// workshop is a folder with a space in its name, in which `trellis build` runs without a network.
type workshop struct {
	t           *testing.T
	dir, source string
}

func newWorkshop(t *testing.T, files map[string]string) workshop {
	testsize.BuildsProject(t)
	t.Parallel()
	serverBuild.Lock()
	t.Cleanup(serverBuild.Unlock)
	source, err := gotool.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	w := workshop{t: t, dir: filepath.Join(t.TempDir(), "my builds"), source: source}
	if err := os.Mkdir(w.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(w.path(name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(w.path(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func (w workshop) path(name string) string { return filepath.Join(w.dir, name) }

// run expects a program to succeed or to fail, and to print some texts.
func (w workshop) run(program string, args []string, succeeds bool, texts ...string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), buildTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = w.dir
	cmd.Env = append(cmd.Environ(), "GOPROXY=off")
	out, err := cmd.CombinedOutput()
	lacks := func(text string) bool { return !strings.Contains(string(out), text) }
	if (err == nil) != succeeds || slices.ContainsFunc(texts, lacks) {
		w.t.Fatalf("%q: %v, want success %v and %q in:\n%s", args, err, succeeds, texts, out)
	}
}

// build runs `trellis build` for the output "broker".
func (w workshop) build(args []string, succeeds bool, texts ...string) {
	w.t.Helper()
	args = append([]string{"build", "--source", w.source, "-o", "broker"}, args...)
	w.run(server.Binary(w.t), args, succeeds, texts...)
}

// expectStreams starts the built program, and stores a message on file and in memory.
func (w workshop) expectStreams(configuration, credentials string) {
	w.t.Helper()
	s := server.Start(w.t, server.Options{Program: w.path("broker"), Config: configuration})
	js, err := jetstream.New(natsgo.Connect(w.t, s.URL(credentials)), jetstream.WithDefaultTimeout(buildTime))
	if err != nil {
		w.t.Fatal(err)
	}
	for _, storage := range []jetstream.StorageType{jetstream.FileStorage, jetstream.MemoryStorage} {
		name := storage.String()
		if _, err := js.CreateStream(w.t.Context(), jetstream.StreamConfig{Name: name, Storage: storage}); err != nil {
			w.t.Fatal(err)
		}
		if ack, err := js.Publish(w.t.Context(), name, nil); err != nil || ack.Sequence != 1 {
			w.t.Fatalf("publishing to %s: %v, %v", name, ack, err)
		}
	}
}

func TestBuildForAConfigurationHasOnlyWhatItNeeds(t *testing.T) {
	const configuration = "jetstream { store_dir: store }\nauthorization { user: ann, password: secret, timeout: 30 }\n"
	w := newWorkshop(t, map[string]string{"my server.conf": configuration, "my project/notes.go": "no Go"})
	w.build([]string{"-c", "my server.conf", "--keep", "my project"}, true,
		"streams, jetstream\n", "userpass\n", "file, memory\n", "it accepts my server.conf")
	w.expectStreams(configuration, "ann:secret")
	w.run(w.path("broker"), []string{"version"}, true, "v"+ownbuild.ComingVersion+"-devel",
		"modules: drivers, jetstream, streams\n")

	info, err := buildinfo.ReadFile(w.path("broker"))
	if err != nil {
		t.Fatal(err)
	}
	for _, unneeded := range []string{"wazero", "grpc", "esbuild", "sqlite", "paho", "stan.go", "minio-go", "ldap"} {
		for _, linked := range info.Deps {
			if strings.Contains(linked.Path, unneeded) {
				t.Errorf("the program links %s", linked.Path)
			}
		}
	}
	// A template calls methods by name. With one, the linker keeps every method, which adds a fifth to the size.
	program, err := os.ReadFile(w.path("broker"))
	if err != nil || bytes.Contains(program, []byte("text/template.(*state).evalField")) {
		t.Errorf("the program can execute a template (%v)", err)
	}
	if kept, err := os.ReadFile(w.path("my project/main.go")); !strings.Contains(string(kept), "jetstream.Module(),") {
		t.Errorf("main.go is %q, %v", kept, err)
	}
	w.build([]string{"--with", "mqtt", "--keep", "my project"}, false, "main.go exists, and is not overwritten")
}

func TestBuildAddsAnOutsideModuleToJetStream(t *testing.T) {
	w := newWorkshop(t, map[string]string{"line.conf": `modules { line { listen: "127.0.0.1:4333" } }`})
	line, err := filepath.Rel(w.dir, filepath.Join(w.source, "examples", "module-line"))
	if err != nil {
		t.Fatal(err)
	}
	w.build([]string{"-c", "line.conf"}, false, `module "line" is not built in`, "--with")
	w.build([]string{"--with", "jetstream", "--with", "example.com/line=" + line}, true, "example.com/line=", "it runs")
	w.run(w.path("broker"), []string{"version"}, true, "modules: drivers, jetstream, line, streams\n")
	w.run(w.path("broker"), []string{"-t", "-c", "line.conf"}, true, "is valid")
	w.expectStreams("jetstream { store_dir: store }\nauthorization { token: secret, timeout: 30 }", "secret")
}

func TestBuildOfEveryPartCompiles(t *testing.T) {
	w := newWorkshop(t, nil)
	var args []string
	const all = "migration deployments streaming mqtt console oidc ldap http sql sqlite postgres mysql s3"
	for name := range strings.FieldsSeq(all) {
		args = append(args, "--with", name)
	}
	w.build(args, true, "it runs")
	const tiered = `jetstream { store_dir: store }
		storage { main { driver: tiered, keep_local: 1GB
			local { driver: sqlite, file: local.db }, objects { driver: dir, dir: objects } } }`
	w.expectStreams(tiered, "")
}

func TestFailedBuildLeavesTheOutputAlone(t *testing.T) {
	const previous = "\x7fELF of an earlier build"
	w := newWorkshop(t, map[string]string{
		"broker":          previous,
		"server.conf":     "port: 4222",
		"my needy/go.mod": "module example.com/needy\n\ngo 1.26.0\n",
		"my needy/needy.go": `package needy
			import "github.com/trellismq/trellis/plugins/module"
			func Module() module.Module { return module.Module{Name: "needy", Needs: []string{"mqtt"}} }`,
		"my needy/empty/empty.go": "package empty",
	})
	with := func(argument string) []string { return []string{"-c", "server.conf", "--with", argument} }
	w.build(with("example.com/needy=my needy"), false, "broker was not written", `needs module "mqtt"`)
	w.build(with("example.com/needy/empty=my needy/empty"), false, "undefined: empty.Module")
	w.build(with("example.com/other=my needy"), false, "must begin with example.com/needy")
	w.build(with("example.com/needy=absent"), false, "absent")
	w.build(with("example.com/needy@v1.0.0"), false, "GOPROXY=off", "IMPORT=DIR")
	w.build([]string{"--source", "my needy"}, false, "no checkout of Trellis")

	text, _ := os.ReadFile(w.path("broker"))
	if entries, _ := os.ReadDir(w.dir); string(text) != previous || len(entries) != 3 {
		t.Errorf("the output has %d bytes, and the folder has %v", len(text), entries)
	}
}
