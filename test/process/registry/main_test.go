//go:build integration

package registry

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// Modules of the repository. stamp adds the header Version, and traps on the payload "deadly".
const (
	redactModule = "examples/guests/redact/redact.wasm"
	stampModule  = "wasm/testdata/stamp.wasm"
)

// workspace is a user's folder, which is also the home folder. It has redact.wasm and stamp.wasm.
type workspace struct {
	t   *testing.T
	dir string
	env []string
}

func newWorkspace(t *testing.T) *workspace {
	t.Helper()
	w := &workspace{t: t, dir: t.TempDir()}
	w.env = []string{"HOME=" + w.dir, "DOCKER_CONFIG=" + w.path(".docker"), "COSIGN_PASSWORD="}
	w.write("redact.wasm", readSource(t, redactModule))
	w.write("stamp.wasm", readSource(t, stampModule))
	return w
}

// readSource reads a file of the repository.
func readSource(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func (w *workspace) path(name string) string { return filepath.Join(w.dir, name) }

func (w *workspace) write(name, content string) {
	w.t.Helper()
	if err := os.MkdirAll(filepath.Dir(w.path(name)), 0o700); err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(w.path(name), []byte(content), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

func (w *workspace) read(name string) string {
	w.t.Helper()
	content, err := os.ReadFile(w.path(name))
	if err != nil {
		w.t.Fatal(err)
	}
	return string(content)
}

func (w *workspace) digest(name string) string { return api.Digest([]byte(w.read(name))) }

// result is what a command left.
type result struct {
	t              *testing.T
	command        string
	stdout, stderr string
	code           int
}

// run runs commands in a shell, in which trellis is the program under test.
func (w *workspace) run(commands string) result {
	w.t.Helper()
	need(w.t, "bash")
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*server.Patience)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-e", "-c", `trellis() { "$TRELLIS" "$@"; }; `+commands)
	var stdout, stderr strings.Builder
	shell.Dir = w.dir
	shell.Env = append(append(os.Environ(), w.env...), "TRELLIS="+server.Binary(w.t))
	shell.Stdout = &stdout
	shell.Stderr = &stderr
	shell.WaitDelay = server.Patience
	if err := shell.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		w.t.Fatalf("%s: %v", commands, err)
	}
	return result{w.t, commands, stdout.String(), stderr.String(), shell.ProcessState.ExitCode()}
}

// succeeds expects exit code 0, and the texts on standard output.
func (r result) succeeds(texts ...string) result {
	r.t.Helper()
	return r.expect(0, r.stdout, texts)
}

// fails expects exit code 1, and the texts on standard error.
func (r result) fails(texts ...string) result {
	r.t.Helper()
	return r.expect(1, r.stderr, texts)
}

func (r result) expect(code int, output string, texts []string) result {
	r.t.Helper()
	if r.code != code {
		r.t.Fatalf("%s: exit code %d, want %d\n%s%s", r.command, r.code, code, r.stdout, r.stderr)
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			r.t.Errorf("%s: no %q in\n%s", r.command, text, output)
		}
	}
	return r
}

// decode reads standard output as one JSON document.
func (r result) decode(into any) {
	r.t.Helper()
	if err := json.Unmarshal([]byte(r.stdout), into); err != nil {
		r.t.Fatalf("%s: %v\n%s", r.command, err, r.stdout)
	}
}

func need(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("NOT TESTED: there is no %s", program)
		}
	}
}

const accounts = `
	system_account: SYS
	accounts {
		SYS { users: [{ user: admin, password: secret }] }
		APP { users: [{ user: app, password: secret }] }
	}
`

// broker is a server with a client in the account APP, which is subscribed to orders.>.
type broker struct {
	*server.Server
	t      *testing.T
	conn   *nats.Conn
	orders *nats.Subscription
}

// startBroker starts a server whose deployments block has these options. The commands then connect to it as admin.
func (w *workspace) startBroker(deployments string) *broker {
	w.t.Helper()
	return w.startConfigured(accounts + "server_name: one\njetstream { store_dir: state }\n" +
		"deployments {\n" + deployments + "\n}\n")
}

func (w *workspace) startConfigured(config string) *broker {
	w.t.Helper()
	b := &broker{t: w.t, Server: server.Start(w.t, server.Options{Config: config, Dir: w.dir})}
	b.conn = natsgo.Connect(w.t, b.URL("app:secret"))
	b.orders = natsgo.Subscribe(w.t, b.conn, "orders.>")
	w.env = append(w.env, "NATS_URL="+b.URL(""), "NATS_USER=admin", "NATS_PASSWORD=secret")
	return b
}

// expect publishes an order, and checks the payload that arrives.
func (b *broker) expect(payload, want string) *nats.Msg {
	b.t.Helper()
	natsgo.Publish(b.t, b.conn, "orders.new", payload)
	return natsgo.Expect(b.t, b.orders, "orders.new", want)
}

const (
	deployOrders = `trellis plugin deploy --on publish --subjects 'orders.>' `
	deployRedact = deployOrders + `--config '{"members":["card"]}' `
	order        = `{"card":"4111"}`
	maskedOrder  = `{"card":"***"}`
)
