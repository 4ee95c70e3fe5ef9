//go:build integration

package projects

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

// buildTime is how long a build may take on a machine that has much else to do.
const buildTime = 10 * time.Minute

// wasmRust returns the folder of the first Rust in the path that can make WASM modules, or "" if there is none.
var wasmRust = sync.OnceValue(func() string {
	for _, folder := range filepath.SplitList(os.Getenv("PATH")) {
		root, err := exec.Command(filepath.Join(folder, "rustc"), "--print", "sysroot").Output()
		if err != nil {
			continue
		}
		if _, err := os.Stat(strings.TrimSpace(string(root)) + "/lib/rustlib/wasm32-unknown-unknown"); err == nil {
			return folder
		}
	}
	return ""
})

// toolPath returns the folders of PATH, after that of wasmRust.
func toolPath() []string {
	if wasmRust() == "" {
		return []string{os.Getenv("PATH")}
	}
	return []string{wasmRust(), os.Getenv("PATH")}
}

// environment keeps Go and Rust from using a network or downloaded modules. Linking is faster without debug
// information.
func environment(more ...string) []string {
	path := toolPath()
	compilers, _ := filepath.Glob("../../../examples/guests/*/node_modules/.bin") // the pattern is good
	for _, folder := range compilers {
		if absolute, err := filepath.Abs(folder); err == nil {
			path = append(path, absolute)
		}
	}
	more = append(more, "GOPROXY=off", "GOMODCACHE="+filepath.Join(os.TempDir(), "trellis-no-modules"),
		"GOFLAGS=-trimpath -ldflags=-w", "CARGO_NET_OFFLINE=true",
		"PATH="+strings.Join(path, string(os.PathListSeparator)))
	return append(os.Environ(), more...)
}

func trellis(t *testing.T, folder string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), buildTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, server.Binary(t), args...)
	cmd.Dir, cmd.Env = folder, environment()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("trellis %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// expectOnlyInQuarantine checks that the quarantine of the transform mine has an error's text. The log must not, since
// the text may quote a message.
func expectOnlyInQuarantine(t *testing.T, s *server.Server, folder, text string) {
	t.Helper()
	kept := trellis(t, folder, "plugin", "quarantine", "--socket", "admin", "transform/mine")
	if !strings.Contains(kept, text) {
		t.Errorf("the quarantine lacks %q:\n%s", text, kept)
	}
	if strings.Contains(s.Stderr(), text) {
		t.Errorf("the log has %q", text)
	}
}

// tools are the programs that each language needs.
var tools = map[string][]string{
	"c":              {"clang", "wasm-ld"},
	"go":             {"go"},
	"go-wasm":        {"go"},
	"rust":           {"cargo"},
	"assemblyscript": {"asc"},
	"python":         {"python3"},

	"c tests":          {"make"},
	"typescript tests": {"npm"},
}

// need leaves a test out that needs tools which are not here.
func need(t *testing.T, language string) {
	t.Helper()
	if language == "rust" && wasmRust() == "" {
		t.Skip("NOT TESTED: plugins in rust are not built, no rustc has the target wasm32-unknown-unknown")
	}
	for _, tool := range tools[language] {
		shell := exec.Command("/bin/sh", "-c", `command -v "$0"`, tool)
		shell.Env = environment()
		if shell.Run() != nil {
			t.Skipf("NOT TESTED: plugins in %s are not built, there is no %s", language, tool)
		}
	}
}

// newProject creates a project named mine and returns its folder.
func newProject(t *testing.T, contract, language string) string {
	t.Helper()
	above := t.TempDir()
	trellis(t, above, "plugin", "new", contract, "--lang", language, "mine")
	return filepath.Join(above, "mine")
}

// conforms runs the conformance tests that match a pattern on a project.
func conforms(t *testing.T, folder, pattern string) {
	t.Helper()
	out := trellis(t, folder, "plugin", "test", "--run", pattern)
	want := "conforms to its contract"
	if pattern != "" {
		want = "fails no test that matches"
	}
	if !strings.Contains(out, want) {
		t.Errorf("tested: %s", out)
	}
}

func TestProjects(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for contract, languages := range map[string][]string{
		"transform": {"c", "rust", "assemblyscript", "typescript", "go", "go-wasm"},
		"auth":      {"c", "rust", "go", "go-wasm"},
		"storage":   {"c", "go", "go-wasm"},
	} {
		for _, language := range languages {
			t.Run(contract+"/"+language, func(t *testing.T) {
				if strings.HasPrefix(language, "go") {
					testsize.FullOnly(t) // TestOwnPlugins builds projects in Go at the default size
				}
				t.Parallel()
				need(t, language)
				folder := newProject(t, contract, language)
				expectClean := trackProject(t, folder)
				trellis(t, folder, "plugin", "build")
				expectClean()
				conforms(t, folder, checks[contract])
				serves[contract](t, server.Start(t, server.Options{Dir: folder, Args: []string{"-c", "mine.conf", "-sd", t.TempDir()}}))
			})
		}
	}
}

// checks are those of the contract that a project is held against here. Stores have very many; the drivers that these
// projects begin with go through all of them elsewhere.
var checks = map[string]string{"storage": "storage/crowd"}

// serves tries a broker with the project's own configuration, by contract.
var serves = map[string]func(*testing.T, *server.Server){
	"transform": func(t *testing.T, s *server.Server) {
		nc := natsgo.Connect(t, s.URL(""))
		sub := natsgo.Subscribe(t, nc, "ACME.>")
		natsgo.Publish(t, nc, "orders.new", "x")
		natsgo.Expect(t, sub, "ACME.orders.new", "x")
	},
	"auth": func(t *testing.T, s *server.Server) {
		natsgo.Connect(t, s.URL(""), nats.UserInfo("ann", "open sesame"))
		if nc, err := nats.Connect(s.URL(""), nats.UserInfo("ann", "open barley")); err == nil {
			nc.Close()
			t.Error("somebody got in without the phrase")
		}
		s.WaitFor("authentication refused: wrong phrase")
	},
	"storage": func(t *testing.T, s *server.Server) {
		nc := natsgo.Connect(t, s.URL(""))
		js, err := nc.JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
			t.Fatal(err)
		}
		if ack, err := js.Publish("s", []byte("x")); err != nil || ack.Sequence != 1 {
			t.Errorf("stored %+v, %v", ack, err)
		}
	},
}
