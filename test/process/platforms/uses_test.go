//go:build integration

package platforms

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const accounts = `
pid_file: server.pid
jetstream { store_dir: state }
accounts {
  APP { jetstream: enabled, users: [{ user: app, password: secret }] }
  SYS { users: [{ user: admin, password: secret }] }
}
system_account: SYS
`

func jetStream(t *testing.T, s *server.Server) nats.JetStreamContext {
	t.Helper()
	js, err := natsgo.Connect(t, s.URL("app:secret"), nats.NoReconnect()).JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	return js
}

func TestStorageIsSwappedWhileTheServerRuns(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const archive = "archive { driver: sqlite, file: archive.db }"
	const stores = "main { driver: file, dir: main }, " + archive
	dir := shortdir.New(t)
	s := server.Start(t, server.Options{Dir: dir, Config: accounts + "storage { default: main, " + stores + " }"})
	js := jetStream(t, s)
	_, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	must(t, err)
	_, err = js.Publish("orders.new", []byte("tea"))
	must(t, err)

	s.Write("server.conf", accounts+"storage { default: archive, "+stores+" }")
	trellis(t, dir, "--signal", "reload=server.pid")
	s.WaitFor("Reloaded server configuration")
	trellis(t, dir, "store", "move", "--server", s.URL("admin:secret"), "--from", "main", "--to", "archive")
	s.Kill()

	must(t, os.RemoveAll(filepath.Join(dir, "main")))
	s = server.Start(t, server.Options{Dir: dir, Config: accounts + "storage { default: archive, " + archive + " }"})
	stored, err := jetStream(t, s).GetMsg("ORDERS", 1)
	must(t, err)
	if string(stored.Data) != "tea" {
		t.Errorf("the new store has %q", stored.Data)
	}
}

func TestNewAuthPluginInGoGuardsTheServer(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	parent := shortdir.New(t)
	trellis(t, parent, "plugin", "new", "auth", "--lang", "go", "door")
	dir := filepath.Join(parent, "door")
	trellis(t, dir, "plugin", "build")
	trellis(t, dir, "plugin", "test")
	dropAdminSocketIfUnsupported(t, filepath.Join(dir, "door.conf"))
	s := server.Start(t, server.Options{Dir: dir, Args: []string{"-c", "door.conf"}})
	natsgo.Connect(t, s.URL(""), nats.UserInfo("ann", "open sesame"), nats.NoReconnect())
	_, err := nats.Connect(s.URL("ann:barley"), nats.Timeout(server.Patience))
	if !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a wrong password: got %v, want %v", err, nats.ErrAuthorization)
	}
}

// dropAdminSocketIfUnsupported edits a configuration for Wine, which unlike Windows has no Unix sockets.
func dropAdminSocketIfUnsupported(t *testing.T, file string) {
	t.Helper()
	const familyUnsupported = syscall.Errno(10047) // WSAEAFNOSUPPORT
	probe, err := net.Listen("unix", filepath.Join(filepath.Dir(file), "probe"))
	if !errors.Is(err, familyUnsupported) {
		must(t, err)
		must(t, probe.Close())
		return
	}
	t.Log("NOT TESTED: admin_socket, because this system has no Unix sockets")
	text, err := os.ReadFile(file)
	must(t, err)
	edited := strings.Replace(string(text), "\nadmin_socket:", "\n# admin_socket:", 1)
	must(t, os.WriteFile(file, []byte(edited), 0o600))
}

func TestNewScriptProjectPassesItsCases(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	parent := shortdir.New(t)
	trellis(t, parent, "plugin", "new", "auth", "--lang", "typescript", "door")
	trellis(t, parent, "plugin", "build", "door")
	trellis(t, parent, "plugin", "test", "door")
}

func TestDeployedWASMTransformMasksMessages(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := server.Start(t, server.Options{Config: accounts + "deployments { accounts: [APP] }"})
	trellis(t, "../../..", "plugin", "deploy", "--server", s.URL("app:secret"), "--on", "publish",
		"--subjects", "orders.>", "--config", `{"members":["card"]}`, "redact", "examples/guests/redact/redact.wasm")
	nc := natsgo.Connect(t, s.URL("app:secret"), nats.NoReconnect())
	sub := natsgo.Subscribe(t, nc, "orders.>")
	natsgo.Publish(t, nc, "orders.new", `{"card":"4111"}`)
	natsgo.Expect(t, sub, "orders.new", `{"card":"***"}`)
}

func TestDaemonExitsOnSignals(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	logged := map[string]string{"ldm": "Entering lame duck mode", "quit": "Server Exiting", "term": "Server Exiting"}
	if runtime.GOOS == "windows" { // elsewhere it is SIGKILL
		logged["stop"] = "Server Exiting"
	}
	for word, text := range logged {
		t.Run(word, func(t *testing.T) {
			t.Parallel()
			s := server.Start(t, server.Options{Config: accounts})
			trellis(t, s.Path("."), "--signal", word+"=server.pid")
			s.WaitFor(text)
			if code := s.Wait(); code != 0 {
				t.Errorf("exit code %d; the log:\n%s", code, s.Stderr())
			}
		})
	}
}

func TestDaemonIsCheckedReloadedAndStopped(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := server.Start(t, server.Options{Config: accounts})
	dir := s.Path(".")
	if out := trellis(t, dir, "-t", "-c", "server.conf"); !strings.Contains(out, "is valid") {
		t.Errorf("-t printed %q", out)
	}
	s.Reload(strings.Replace(accounts, "user: app", "user: ann", 1))
	natsgo.Connect(t, s.URL("ann:secret"), nats.NoReconnect())
	trellis(t, dir, "--signal", "reopen="+strconv.Itoa(s.PID()))
	s.WaitFor("File log re-open ignored")
	if code := s.Stop(); code != 0 {
		t.Errorf("exit code %d; the log:\n%s", code, s.Stderr())
	}
	out, err := server.Command(t, server.Binary(t), "--signal", "reload="+s.Path("server.pid")).CombinedOutput()
	if err == nil || !strings.Contains(string(out), `signal "reload" `+strconv.Itoa(s.PID())) {
		t.Errorf("a signal to the stopped server: %v, %q; want an error that names the pid", err, out)
	}
}

func TestMemoryStreamLargerThanTheMachineIsRefused(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	s := server.Start(t, server.Options{Config: accounts})
	_, err := jetStream(t, s).AddStream(&nats.StreamConfig{Name: "A", Storage: nats.MemoryStorage, MaxBytes: 16 << 40})
	if err == nil || !strings.Contains(err.Error(), "insufficient memory resources") {
		t.Errorf("got %v, want a refusal for lack of memory", err)
	}
}
