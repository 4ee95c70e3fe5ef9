//go:build integration

package configuration

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// openPorts is what a ports file says, by kind of listener.
type openPorts map[string][]string

// portsOf reads the ports file of a server that was started with --ports_file_dir . and waits for it.
func portsOf(t *testing.T, s *server.Server) openPorts {
	t.Helper()
	return read(t, s.WaitForFile(portsFile(t, s), "{"))
}

// portsFile is the name of the ports file.
func portsFile(t *testing.T, s *server.Server) string {
	t.Helper()
	return filepath.Base(server.Binary(t)) + "_" + strconv.Itoa(s.PID()) + ".ports"
}

func read(t *testing.T, text string) (ports openPorts) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &ports); err != nil || strings.ContainsAny(text, " \n") {
		t.Fatalf("%v: the ports file holds %q", err, text)
	}
	return ports
}

// client is the address of a client listener on one interface.
func (p openPorts) client(t *testing.T) string {
	t.Helper()
	if len(p["nats"]) != 1 {
		t.Fatalf("clients are awaited at %q", p["nats"])
	}
	return strings.TrimPrefix(p["nats"][0], "nats://")
}

func mode(t *testing.T, path string, want os.FileMode) {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&^want != 0 {
		t.Errorf("%s has mode %v, want %v at most", path, info.Mode(), want)
	}
}

func TestFiles(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #93 log and pid and ports files", func(t *testing.T) {
		s := logTo(t, "server.log", server.Options{Args: []string{"-P", "server.pid", "--ports_file_dir", "."}})
		mode(t, s.Path("server.log"), 0o640)
		mode(t, s.Path("server.pid"), 0o600)
		ports := portsFile(t, s)
		s.WaitForFile(ports, "nats")
		if s.Stop() != 0 {
			t.Error("the program did not end well")
		}
		pid, err := os.ReadFile(s.Path("server.pid"))
		if err != nil || string(pid) != strconv.Itoa(s.PID()) {
			t.Errorf("%v, the pid file holds %q", err, pid)
		}
		if _, err := os.Stat(s.Path(ports)); !os.IsNotExist(err) {
			t.Errorf("the ports file is there after the end: %v", err)
		}
	})
	t.Run("pid file of a dead process", func(t *testing.T) {
		dead := server.Start(t, server.Options{Args: []string{"-P", "server.pid"}})
		dead.Kill()
		path := dead.Path("server.pid")
		if err := os.WriteFile(path, []byte("longer than any process id"), 0o600); err != nil {
			t.Fatal(err)
		}
		s := server.Start(t, server.Options{Config: "pidfile: " + strconv.Quote(path) + "\n"})
		if text, err := os.ReadFile(path); err != nil || string(text) != strconv.Itoa(s.PID()) {
			t.Errorf("%v, the pid file holds %q", err, text)
		}
	})
	t.Run("files that cannot be written", func(t *testing.T) {
		s := server.Launch(t, server.Options{Args: []string{"-P", "no/server.pid"}})
		if code := s.Wait(); code != 1 {
			t.Errorf("exit %d", code)
		}
		s.WaitForAt("FTL", "Could not write pidfile: open no/server.pid: ")
		if strings.Contains(s.Stderr(), "Listening for") {
			t.Error("a listener was open before the pid file was written")
		}
		s = server.Start(t, server.Options{Args: []string{"--ports_file_dir", "no"}})
		s.WaitForAt("ERR", "Error writing ports file ("+filepath.Join("no", portsFile(t, s))+"): open ")
		wire.Ready(t, s.Addr())
		if code := s.Stop(); code != 0 {
			t.Errorf("exit %d", code)
		}
	})
	t.Run("spec 02 #94 ports file lists active listeners", func(t *testing.T) {
		s := server.Start(t, server.Options{Args: []string{"--ports_file_dir", "."}})
		ports := portsOf(t, s)
		if len(ports) != 1 || !slices.Equal(ports["nats"], []string{"nats://" + s.Addr()}) {
			t.Errorf("the ports are %v", ports)
		}
		s = server.Start(t, server.Options{Config: "ports_file_dir: \".\"\nhttp: \"127.0.0.1:-1\"\nprof_port: -1\n"})
		ports = portsOf(t, s)
		if len(ports) != 3 {
			t.Errorf("the ports are %v", ports)
		}
		for kind, path := range map[string]string{"monitoring": "/varz", "profile": "/debug/pprof/"} {
			if len(ports[kind]) != 1 || !answers(t, ports[kind][0]+path) {
				t.Errorf("nobody answers at %q", ports[kind])
			}
		}
		pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost())
		secure := fmt.Sprintf("ports_file_dir: \".\"\nhttps: \"127.0.0.1:-1\"\ntls { cert_file: %q, key_file: %q }\n", pair.CertFile, pair.KeyFile)
		for config, scheme := range map[string]string{secure: "tls://", secure + "allow_non_tls: true\n": "nats://"} {
			s := server.Start(t, server.Options{Config: config})
			ports := portsOf(t, s)
			if ports["nats"][0] != scheme+s.Addr() || !strings.HasPrefix(ports["monitoring"][0], "https://127.0.0.1:") {
				t.Errorf("the ports are %v", ports)
			}
		}
		// A port that is taken: no file, ever.
		taken := server.Launch(t, server.Options{Listen: s.Addr(), Args: []string{"--ports_file_dir", "."}})
		taken.Wait()
		if names, err := filepath.Glob(taken.Path("*.ports*")); err != nil || len(names) != 0 {
			t.Errorf("ports files %q, %v", names, err)
		}
		// All interfaces: an address each, loopback among them.
		s = server.Start(t, server.Options{Listen: "0.0.0.0:-1", Args: []string{"--ports_file_dir", "."}})
		_, port, err := net.SplitHostPort(s.Addr())
		if err != nil {
			t.Fatal(err)
		}
		all := portsOf(t, s)["nats"]
		if !slices.Contains(all, "nats://127.0.0.1:"+port) || slices.Contains(all, "nats://0.0.0.0:"+port) {
			t.Errorf("clients are awaited at %q", all)
		}
	})
}

// answers reports whether an URL answers with OK.
func answers(t *testing.T, url string) bool {
	t.Helper()
	client := http.Client{Timeout: server.Patience}
	r, err := client.Get(url)
	if err != nil {
		t.Error(err)
		return false
	}
	defer r.Body.Close()
	return r.StatusCode == http.StatusOK
}

func TestProfiling(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #51 profiling on a random port", func(t *testing.T) {
		s := server.Start(t, server.Options{Args: []string{"--profile", "-1", "--auth", "s3cr3t"}, Config: "prof_block_rate: 5\n"})
		s.WaitForAt("WRN", "Block profiling is enabled (rate 5), this may have a performance impact")
		base := "http://127.0.0.1:" + strings.TrimPrefix(s.WaitForAt("INF", "profiling port: ").Text, "profiling port: ") + "/debug/pprof/"
		for _, page := range []string{"", "goroutine?debug=1", "heap", "block", "mutex", "threadcreate", "allocs", "profile?seconds=1", "trace?seconds=1", "symbol"} {
			if !answers(t, base+page) {
				t.Errorf("%s does not answer", page)
			}
		}
		client := http.Client{Timeout: server.Patience}
		r, err := client.Get(base + "cmdline")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		if text, err := io.ReadAll(r.Body); err != nil || strings.Contains(string(text), "s3cr3t") || !strings.Contains(string(text), "--profile") {
			t.Errorf("%v, the command line is shown as %q", err, text)
		}
	})
	t.Run("port in use", func(t *testing.T) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for port, want := range map[int]string{l.Addr().(*net.TCPAddr).Port: "error starting profiler: listen tcp 127.0.0.1:", 99999999: "error starting profiler: listen tcp: "} {
			s := server.Launch(t, server.Options{Args: []string{"--profile", strconv.Itoa(port)}})
			if code := s.Wait(); code != 1 {
				t.Errorf("exit %d", code)
			}
			s.WaitForAt("FTL", want)
		}
	})
	t.Run("end", func(t *testing.T) {
		// A profile under way does not hold up the end.
		s := server.Start(t, server.Options{Args: []string{"--profile", "-1"}})
		addr := "127.0.0.1:" + strings.TrimPrefix(s.WaitFor("profiling port: ").Text, "profiling port: ")
		conn, err := net.DialTimeout("tcp", addr, server.Patience)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := io.WriteString(conn, "GET /debug/pprof/profile?seconds=600 HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if code := s.Stop(); code != 0 {
			t.Errorf("exit %d", code)
		}
		if err := conn.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(conn); os.IsTimeout(err) {
			t.Error("the connection is still open")
		}
	})
}
