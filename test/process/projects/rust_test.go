//go:build integration

package projects

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRustKitReportsPanicsAndUsesGrants(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "rust")
	folder := newProject(t, "transform", "rust")
	write(t, folder, "src/lib.rs", readText(t, "testdata/services.rs"))
	trellis(t, folder, "plugin", "build")
	write(t, folder, "mine.conf", `transforms: [{
		name: mine, wasm: "target/wasm32-unknown-unknown/release/mine.wasm", on: publish, subjects: "do.*"
		grants: { log: true, state: 1KB, metrics: true, clock: true, random: true }
	}], admin_socket: admin`)
	s := server.Start(t, server.Options{Dir: folder, Args: []string{"-c", "mine.conf"}})
	nc := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, nc, "do.*")

	long := strings.Repeat("long ", 100)
	for _, step := range []struct{ subject, payload, want string }{
		{"do.get", "", "none"},
		{"do.put", "short", "Ok(())"},
		{"do.get", "", "short"},
		{"do.put", long, "Ok(())"},
		{"do.put", long + long, "Err(Full)"},
		{"do.get", "", long},
		{"do.delete", "", "deleted"},
		{"do.get", "", "none"},
		{"do.count", "orders", "true"},
		{"do.count", "Not a name", "false"},
		{"do.random", "", "true"},
		{"do.sha256", "abc", "[ba, 78]"},
		{"do.log", "from Rust", "2.2"},
	} {
		natsgo.Publish(t, nc, step.subject, step.payload)
		natsgo.Expect(t, sub, step.subject, step.want)
	}
	s.WaitForAt("WRN", "from Rust")

	natsgo.Publish(t, nc, "do.split", "")
	natsgo.Publish(t, nc, "do.split", strings.Repeat("x", 1024))
	for range 1024 {
		natsgo.Expect(t, sub, "do.split", "x")
	}

	before := time.Now().Unix()
	natsgo.Publish(t, nc, "do.clock", "")
	m, err := sub.NextMsgWithContext(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if now, _ := strconv.ParseInt(string(m.Data), 10, 64); now < before || now > time.Now().Unix() {
		t.Errorf("the clock shows %s, want about %d", m.Data, before)
	}

	s.Stop()

	// The log has only the first failure in a period, so each needs a server of its own.
	for subject, want := range map[string]string{
		"do.panic": "src/lib.rs:15:28: cannot handle grüße",
		"do.index": "src/lib.rs:16:28: index out of bounds: the len is 7 but the index is 100",
	} {
		s := server.Start(t, server.Options{Dir: folder, Args: []string{"-c", "mine.conf"}})
		natsgo.Publish(t, natsgo.Connect(t, s.URL("")), subject, "grüße")
		place, _, _ := strings.Cut(want, ": ")
		s.WaitFor(place)
		expectOnlyInQuarantine(t, s, folder, want)
		s.Stop()
	}
}

// A crate in a local Git repository stands for one in a registry: cargo has to fetch both, and refuses to when offline.
func TestRustProjectBuildsAfterAddingACrate(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "rust")
	crate := t.TempDir()
	write(t, crate, "Cargo.toml", "[package]\nname = \"shout\"\nversion = \"0.1.0\"\n[lib]\npath = \"lib.rs\"\n")
	write(t, crate, "lib.rs", "pub fn shout(text: &str) -> String { text.to_ascii_uppercase() }\n")
	online(t, crate, "git", "init", "--quiet")
	online(t, crate, "git", "add", ".")
	online(t, crate, "git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false",
		"commit", "--quiet", "--message", "Add the crate")

	folder := newProject(t, "transform", "rust")
	for name, change := range map[string][2]string{
		"Cargo.toml": {"[dependencies]\n", "[dependencies]\nshout = { git = \"file://" + crate + "\" }\n"},
		"src/lib.rs": {"name.to_ascii_uppercase()", "shout::shout(&name)"},
	} {
		before, after, found := strings.Cut(readText(t, filepath.Join(folder, name)), change[0])
		if !found {
			t.Fatalf("%s has no %q", name, change[0])
		}
		write(t, folder, name, before+change[1]+after)
	}
	build := exec.CommandContext(t.Context(), server.Binary(t), "plugin", "build")
	build.Dir = folder
	build.Env = append(environment(), "CARGO_NET_OFFLINE=false", "CARGO_HOME="+t.TempDir())
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	serves["transform"](t, server.Start(t, server.Options{Dir: folder, Args: []string{"-c", "mine.conf"}}))
}

func TestBuildRefusesAModuleThatNeedsWasmBindgen(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "rust")
	folder := newProject(t, "transform", "rust")
	write(t, folder, "src/lib.rs", readText(t, filepath.Join(folder, "src/lib.rs"))+`
		#[link(wasm_import_module = "__wbindgen_placeholder__")]
		unsafe extern "C" { fn __wbindgen_describe(value: u32); }
		#[unsafe(no_mangle)]
		extern "C" fn describe() { unsafe { __wbindgen_describe(0) } }`)
	build := exec.CommandContext(t.Context(), server.Binary(t), "plugin", "build")
	build.Dir = folder
	build.Env = environment()
	if out, err := build.CombinedOutput(); err == nil || !strings.Contains(string(out), "--no-default-features") {
		t.Errorf("got %v:\n%s", err, out)
	}
}
