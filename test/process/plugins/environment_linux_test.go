//go:build integration

package plugins

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const (
	cacheWarning       = "cache of compiled modules cannot be used"
	interpreterWarning = "runs in the interpreter"
)

// startWithModule starts a server with a WASM transform and checks that the transform works.
func startWithModule(t *testing.T, cache string, restricted bool) *server.Server {
	t.Helper()
	module, err := filepath.Abs("../../../wasm/testdata/granted.wasm")
	must(t, err)
	options := server.Options{Env: []string{"XDG_CACHE_HOME=" + cache}, Config: fmt.Sprintf(`
		transforms: [ { name: counts, wasm: %q, on: publish, subjects: a
			grants: { clock: true, random: true, log: true, metrics: true, state: 100, files: "." } } ]`, module)}
	if restricted {
		options.Program, options.Env = program(t), append(options.Env, restrictedVariable+"="+server.Binary(t))
	}
	s := server.Start(t, options)
	nc := natsgo.Connect(t, s.URL(""))
	transformed := natsgo.Subscribe(t, nc, "a")
	natsgo.Publish(t, nc, "a", "norders")
	natsgo.Expect(t, transformed, "a", "1")
	return s
}

func skipWithoutCompiler(t *testing.T) {
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" {
		t.Skip("wazero has no compiler for this platform")
	}
}

func TestAnUnusableModuleCacheOnlyWarns(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	write(t, cache, "file", "")
	startWithModule(t, filepath.Join(cache, "file"), false).WaitForAt("WRN", cacheWarning) // the directory cannot be made

	skipWithoutCompiler(t)
	s := startWithModule(t, cache, false)
	if log := s.Stderr(); strings.Contains(log, cacheWarning) || strings.Contains(log, interpreterWarning) {
		t.Errorf("a warning without a cause:\n%s", log)
	}
	entries, err := filepath.Glob(filepath.Join(cache, "trellis", "wasm", "files", "*", "wazero-*", "*"))
	if err != nil || len(entries) == 0 {
		t.Fatalf("nothing was cached: %v", err)
	}
	for _, entry := range entries {
		must(t, os.Truncate(entry, 3))
	}
	startWithModule(t, cache, false).WaitForAt("WRN", cacheWarning)
}

// restrictedVariable makes the test program a launcher: it runs the program that the variable names without executable
// memory.
const restrictedVariable = "TRELLIS_TEST_WITHOUT_EXECUTABLE_MEMORY"

func init() {
	if path := os.Getenv(restrictedVariable); path != "" {
		err := denyExecutableMemory()
		if err == nil {
			err = unix.Exec(path, append([]string{path}, os.Args[1:]...), os.Environ())
		}
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// denyExecutableMemory does what systemd's MemoryDenyWriteExecute does: it makes mprotect with PROT_EXEC fail, for this
// thread and what it executes.
func denyExecutableMemory() error {
	const syscallNumber, thirdArgument = 0, 32 // offsets in seccomp_data
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: syscallNumber},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_MPROTECT, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: thirdArgument},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: unix.PROT_EXEC, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	return nil
}

func TestFallingBackToTheInterpreterWarns(t *testing.T) {
	t.Parallel()
	s := startWithModule(t, t.TempDir(), true)
	s.WaitForAt("WRN", interpreterWarning)
	if n := strings.Count(s.Stderr(), interpreterWarning); n != 1 {
		t.Errorf("warned %d times", n)
	}
}

func TestProcessPluginsStartWithAnyTemporaryDirectory(t *testing.T) {
	t.Parallel()
	long := filepath.Join(t.TempDir(), strings.Repeat("x", 120))
	must(t, os.Mkdir(long, 0o700))
	for _, dir := range []string{long, filepath.Join(t.TempDir(), "absent")} {
		s := server.Start(t, server.Options{Env: []string{"TMPDIR=" + dir}, Config: fmt.Sprintf(
			`transforms: [ { name: r, process: %q, args: [reversed], on: publish, subjects: a
				emit: ">", timeout: "30s", config: { tenant: abc } } ]`, program(t))})
		nc := natsgo.Connect(t, s.URL(""))
		transformed := natsgo.Subscribe(t, nc, "*.a")
		natsgo.Publish(t, nc, "a", "x")
		natsgo.Expect(t, transformed, "cba.a", "x")
	}
}

func TestAPluginGetsAVariableOfATOMLFileLiterally(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{File: "a.toml", Env: []string{"TENANT=007"}, Config: fmt.Sprintf(`
		[[transforms]]
		name = "r"
		process = %q
		args = ["reversed"]
		on = "publish"
		subjects = "a"
		emit = ">"
		timeout = "30s"
		config = { tenant = "$TENANT" }`, program(t))})
	nc := natsgo.Connect(t, s.URL(""))
	transformed := natsgo.Subscribe(t, nc, "*.a")
	natsgo.Publish(t, nc, "a", "x")
	natsgo.Expect(t, transformed, "700.a", "x")
}
