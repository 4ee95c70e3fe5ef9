//go:build integration && unix

package projects

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// What somebody does who needs an authenticator and a transform of their own: begin projects, write the drivers, run them, exchange them.
func TestOwnPlugins(t *testing.T) {
	testsize.BuildsProject(t)
	t.Run("spec 10 scenario 25 custom authenticator and WASM transform", func(t *testing.T) {
		runtimes.LargeGuest(t)
		doc := howto.Follow(t, 25)
		asWASM := strings.TrimSpace(doc.Dir(t).File("as-wasm"))
		t.Run("authenticator as a process", func(t *testing.T) {
			d := newDoor(t, doc.Dir(t), "{}")
			d.serves(t)
			d.fails(t)
		})
		t.Run("authenticator as a module", func(t *testing.T) {
			testsize.FullOnly(t) // the default size serves from a process, and builds a module in Go for the transform
			dir := doc.Dir(t)
			dir.Relocate("--lang go ", "--lang go-wasm ")
			dir.Relocate(`process: "./badge"`, asWASM)
			newDoor(t, dir, `{"grants": {"files": ["badges.txt"]}}`).serves(t)
		})
		t.Run("transform", func(t *testing.T) { ownTransform(t, doc.Dir(t)) })
	})
}

// begun creates a documented project, moves into it, and gives it a driver from testdata.
func begun(t *testing.T, dir *howto.Dir, contract, name, file, runtime string) (folder string) {
	t.Helper()
	dir.Env = environment()
	dir.Run("plugin new " + contract)
	folder = filepath.Join(dir.Path, name)
	dir.Path = folder
	for from, to := range map[string]string{name + ".go": "driver/" + file, name + ".json": "cases.json"} {
		text, err := os.ReadFile(filepath.Join("testdata", from))
		if err != nil {
			t.Fatal(err)
		}
		put(t, folder, to, strings.Replace(string(text), "RUNTIME", runtime, 1))
	}
	return folder
}

func put(t *testing.T, folder, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(folder, filepath.FromSlash(name)), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// edit replaces something in a file of a project, and builds it.
func edit(t *testing.T, folder, name, old, fresh string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(folder, filepath.FromSlash(name)))
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%v: no %q in %s", err, old, text)
	}
	put(t, folder, name, strings.Replace(string(text), old, fresh, 1))
	trellis(t, folder, "plugin", "build")
	modules, _ := filepath.Glob(filepath.Join(folder, "*.wasm")) // the pattern is good
	for _, module := range modules {
		trellis(t, folder, "plugin", "inspect", module) // compiles it, which servers then need not do while a command waits
	}
}

// door is a broker that knows people by badge, and others by password.
type door struct {
	folder string
	dir    *howto.Dir
	*server.Server
	config string
}

func newDoor(t *testing.T, dir *howto.Dir, runtime string) *door {
	t.Helper()
	d := &door{dir: dir, folder: begun(t, dir, "auth", "badge", "driver.go", runtime), config: dir.File("door.conf")}
	dir.Save("badges.txt")
	dir.Run("plugin build")
	dir.Run("plugin test")
	d.Server = dir.Start("door.conf")
	return d
}

// enter connects, and tells when the server has closed the connection.
func (d *door) enter(t *testing.T, credentials string) (nc *nats.Conn, closed <-chan struct{}) {
	t.Helper()
	over := make(chan struct{})
	nc = natsgo.Connect(t, d.URL(credentials), nats.NoReconnect(), nats.ClosedHandler(func(*nats.Conn) { close(over) }))
	return nc, over
}

func (d *door) refuses(t *testing.T, credentials string) {
	t.Helper()
	if nc, err := nats.Connect(d.URL(credentials), nats.Timeout(server.Patience)); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("%s: %v", credentials, err)
		if err == nil {
			nc.Close()
		}
	}
}

// serves is what holds wherever the driver runs.
func (d *door) serves(t *testing.T) {
	told := make(chan error, 10)
	carol, gone := d.enter(t, "carol:1234-5678")
	carol.SetErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err })
	natsgo.Publish(t, carol, "door.1", "open")
	natsgo.Publish(t, carol, "gate.1", "open")
	if err := natsgo.Await(t, "the refusal", told); !strings.Contains(err.Error(), `"gate.1"`) {
		t.Error(err)
	}
	derek, away := d.enter(t, "derek:derek-secret")
	for _, credentials := range []string{"carol:other-secret", "mallory:1234-5678", "derek:1234-5678"} {
		d.refuses(t, credentials) // the first is rejected by the driver, though the next one would let her in
	}

	put(t, d.folder, "badges.txt", "dave 2345-6789\n")
	d.enter(t, "dave:2345-6789") // the driver is asked, and sees that the file has changed
	natsgo.Await(t, "the end of a connection whose badge was taken away", gone)
	d.dir.Save("badges.txt")

	_, out := d.enter(t, "dave:2345-6789")
	edit(t, d.folder, "driver/driver.go", "door.>", "gate.>")
	d.exchange(t)
	fresh, _ := d.enter(t, "carol:1234-5678")
	all := natsgo.Subscribe(t, fresh, "gate.>")
	natsgo.Publish(t, fresh, "gate.2", "open")
	natsgo.Expect(t, all, "gate.2", "open")
	natsgo.Flush(t, derek)
	select {
	case <-away:
		t.Error("derek was disconnected")
	case <-out:
		t.Error("dave was disconnected")
	default:
	}
}

// exchange has what was built take the place of the plugin, while people come and go.
func (d *door) exchange(t *testing.T) {
	t.Helper()
	reload := exec.Command(server.Binary(t), d.dir.Args("plugin reload")...)
	reload.Dir = d.folder
	exchanged := make(chan error, 1)
	go func() {
		out, err := reload.CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, out)
		}
		exchanged <- err
	}()
	for {
		nc, _ := d.enter(t, "carol:1234-5678")
		natsgo.Flush(t, nc)
		nc.Close()
		select {
		case err := <-exchanged:
			if err != nil {
				t.Fatal(err)
			}
			return
		default:
		}
	}
}

// pid is the process of the plugin, once there is only one.
func (d *door) pid(t *testing.T) int {
	t.Helper()
	const starting = "Starting http monitor on "
	url := "http://" + strings.TrimPrefix(d.WaitFor(starting).Text, starting) + "/pluginz"
	for deadline := time.Now().Add(server.Patience); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		response, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		var shown struct {
			Plugins []struct{ PID int }
		}
		err = json.NewDecoder(response.Body).Decode(&shown)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if len(shown.Plugins) == 1 && shown.Plugins[0].PID != 0 {
			return shown.Plugins[0].PID
		}
	}
	t.Fatal("the plugin has not one process")
	return 0
}

// fails is what happens when the process of the driver is killed, and when it hangs.
func (d *door) fails(t *testing.T) {
	if line := d.Reload(strings.Replace(d.config, `config: {`, `users: [carol, dave], timeout: "5s", config: {`, 1)); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	if err := syscall.Kill(d.pid(t), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	d.enter(t, "derek:derek-secret")
	d.enter(t, "carol:1234-5678") // waits for the next process
	d.WaitFor("Plugin recovered")

	if line := d.Reload(strings.Replace(d.config, `config: {`, `timeout: "100ms", config: {`, 1)); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	hanging := d.pid(t)
	if err := syscall.Kill(hanging, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if nc, err := nats.Connect(d.URL("carol:1234-5678"), nats.Timeout(server.Patience)); err == nil {
		nc.Close()
		t.Error("carol was let in while the plugin hangs")
	} else if !strings.Contains(err.Error(), "Authentication Unavailable") {
		t.Error(err)
	}
	d.enter(t, "derek:derek-secret")
	t.Logf("refused and let in after %v", time.Since(began))
	if err := syscall.Kill(hanging, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

// ownTransform prefixes subjects with the account's name, redacts a card and rejects what is no JSON.
func ownTransform(t *testing.T, dir *howto.Dir) {
	folder := begun(t, dir, "transform", "tenant", "tenant.go", "")
	dir.Run("plugin build")
	dir.Run("plugin test")
	s := dir.Start("shop.conf")
	told := make(chan error, 10)
	shop := natsgo.Connect(t, s.URL("shop:shop-secret"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { told <- err }))
	bank := natsgo.Connect(t, s.URL("bank:bank-secret"))
	ofShop, ofBank := natsgo.Subscribe(t, shop, ">"), natsgo.Subscribe(t, bank, ">")
	const order, redacted = `{"card":"4111","item":"tea"}`, `{"card":"redacted","item":"tea"}`
	undisturbed := func() {
		t.Helper()
		natsgo.Publish(t, bank, "orders.new", order)
		natsgo.Expect(t, ofBank, "orders.new", order)
		natsgo.Publish(t, shop, "other", order)
		natsgo.Expect(t, ofShop, "other", order) // and nothing came before
	}
	refused := func(payload, reason string) {
		t.Helper()
		natsgo.Publish(t, shop, "orders.new", payload)
		if err := natsgo.Await(t, "the reason", told); !strings.Contains(err.Error(), reason) {
			t.Errorf("told %v, want %q", err, reason)
		}
		undisturbed()
	}
	natsgo.Publish(t, shop, "orders.new", order)
	natsgo.Expect(t, ofShop, "SHOP.orders.new", redacted)
	undisturbed()
	refused("tea", "no JSON object")

	withoutEmit := dir.Server("shop.conf", dir.Replace(`emit: ["SHOP.orders.>"], `, ""))
	if line := s.Reload(withoutEmit.Config); line.Level != "INF" {
		t.Fatal(line.Raw)
	}
	refused(order, "rejected by tenant")
	s.WaitFor("error=invalid subject: the option emit")

	edit(t, folder, "driver/tenant.go", "var order map[string]any", "for len(m.Payload) > 0 {\n}\nvar order map[string]any")
	trellis(t, folder, "plugin", "reload", "--socket", "tenant.sock", "tenant")
	refused(order, "rejected by tenant")
	if out := trellis(t, folder, "plugin", "status", "--socket", "tenant.sock"); strings.Contains(out, "running  0") {
		t.Errorf("no failure is shown in\n%s", out)
	}
	if out := dir.Run("plugin list"); !strings.Contains(out, "failing") {
		t.Errorf("nothing is failing in\n%s", out)
	}
}
