//go:build integration

package deployments

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// rule deploys a transform on orders.> that replaces the payload with the value of an expression.
func rule(expression string) api.DeployRequest {
	return api.DeployRequest{
		Name: "mask", Kind: api.Driver, Driver: "rule",
		Options: options(`"on": "publish", "subjects": "orders.>", "config": {"rules": [{"payload": %q}]}`, expression),
	}
}

func TestTrafficCannotWeakenATransform(t *testing.T) {
	t.Parallel()
	const order, masked = `{"card":"4111","cvc":"123","n":1}`, `{"n":2}`
	strict, lenient := rule(`{"n": json.n + 1}`), rule(`{"n": 0}`)
	for name, test := range map[string]struct {
		previous api.DeployRequest
		payload  string
		reason   string
	}{
		"first version":  {api.DeployRequest{}, "hello", "no previous version"},
		"does nothing":   {mapping("mask", "orders.>", "orders.>"), "hello", "only 0 of 10"},
		"both fail":      {rule(`{"n": json.n + 2}`), "hello", "only 0 of 10"},
		"fewer subjects": {with(lenient, `"subjects": "orders.new"`), "hello", "fewer subjects"},
		"exception":      {with(lenient, `"except": "orders.old"`), "hello", "fewer subjects"},
		"fewer hooks":    {with(lenient, `"on": "ingest"`), "hello", "fewer hooks"},
		"fewer kinds":    {with(lenient, `"kinds": "STANDARD"`), "hello", "fewer kinds"},
		"passes errors":  {with(lenient, `"on_error": "pass"`), "hello", "on_error"},
		"masks less":     {rule(`{"cvc": json.cvc}`), `{"cvc":"1","n":"x"}`, "withholds"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, jetStream+block)
			app := p.as("app")
			if test.previous.Name != "" {
				app.deploy(test.previous, nil)
			}
			app.deploy(with(strict, `"except": null, "kinds": null, "on_error": null`), nil)
			events := p.as("app").subscribe(api.EventPrefix + ">")
			if test.reason == "withholds" {
				app.pass("orders.new", order)
			}
			for range 10 {
				app.pass("orders.new", test.payload)
			}
			m, err := events.NextMsg(server.Patience)
			check(t, err)
			if m.Subject != api.EventSubject(api.Failing, "mask") || !strings.Contains(string(m.Data), test.reason) {
				t.Errorf("got %s: %s", m.Subject, m.Data)
			}
			p.WaitForAt("ERR", "is not rolled back")
			if got := app.pass("orders.new", order).Data; string(got) != masked {
				t.Errorf("the order arrives as %s", got)
			}
		})
	}
}

func TestPublisherCannotCrowdOutTheEvidenceAgainstARollback(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	app.deploy(rule(`{"cvc": json.cvc}`), nil)
	app.deploy(rule(`{"cvc": "", "n": json.n + 1}`), nil)
	for range 70 {
		app.pass("orders.new", `{"cvc":"","n":1}`)
	}
	app.pass("orders.new", `{"cvc":"123","n":1}`)
	for range 60 {
		app.pass("orders.new", `{"cvc":"1","n":"x"}`)
	}
	p.WaitForAt("ERR", "more messages than can be compared")
}

func TestAnotherServerVetoesARollbackThatRevealsData(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block)
	app := all[0].as("app")
	app.deploy(rule(`{"cvc": json.cvc}`), nil)
	app.pass("orders.new", `{"cvc":"1","n":"x"}`)
	app.deploy(rule(`{"n": json.n + 1}`), nil)
	all[1].as("app").pass("orders.new", `{"cvc":"123","n":1}`)
	for range 10 {
		app.pass("orders.new", `{"cvc":"1","n":"x"}`)
	}
	all[0].WaitForAt("ERR", "server n2: the previous version may cover less")
}

func TestReturningServerStoresNothingUntransformed(t *testing.T) {
	t.Parallel()
	t.Run("to a running cluster", func(t *testing.T) { returnAfterADeployment(t, false) })
	t.Run("before the others", func(t *testing.T) { returnAfterADeployment(t, true) })
}

func returnAfterADeployment(t *testing.T, first bool) {
	t.Parallel()
	all := newCluster(t, 3, jetStream+block)
	late := all[2]
	late.options.Config += "server_tags: [late]\n"
	start(all...)
	awaitMembers(all...)
	app := all[0].as("app")
	js, err := app.conn.JetStream()
	check(t, err)
	poll.Until(t, func() error {
		placement := &nats.Placement{Tags: []string{"late"}}
		_, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"orders.>"}, Placement: placement})
		return err
	})
	late.Stop()
	poll.Until(t, func() error {
		result, err := app.Deploy(t.Context(), with(rule(`{"card": "***"}`), `"on": "ingest"`), nil)
		if err == nil && fmt.Sprint(result.Offline) != "[n3]" {
			t.Errorf("offline: %v", result.Offline)
		}
		return err
	})
	stopped := all[2:]
	if first {
		stopped = all[:2]
		all[0].Kill()
		all[1].Kill()
		late.start()
		late.WaitForAt("WRN", "running the deployed transforms that were last known")
		app = late.as("app")
		js, err = app.conn.JetStream()
		check(t, err)
	}
	for _, p := range stopped {
		p.Server = server.Launch(t, p.options)
	}
	pace := time.Tick(time.Millisecond)
	for deadline := time.Now().Add(server.Patience); ; <-pace {
		_, err := js.Publish("orders.new", []byte(`{"card":"4111"}`), nats.RetryAttempts(0), nats.AckWait(time.Second))
		if err == nil || time.Now().After(deadline) {
			check(t, err)
			break
		}
	}
	poll.Until(t, func() error {
		m, err := js.GetMsg("S", 1)
		if err == nil && string(m.Data) != `{"card":"***"}` {
			t.Errorf("the stream has %s", m.Data)
		}
		return err
	})
}

func TestWipedServerWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	all := startCluster(t, block+"http: \"127.0.0.1:-1\"\n")
	all[0].as("app").deploy(stamp(1), module(t, "stamp"))
	for _, p := range all {
		p.Kill()
	}
	wiped := all[2]
	check(t, os.RemoveAll(wiped.Path("js")))
	launch := func() {
		wiped.start()
		wiped.WaitForAt("WRN", "Waiting for the cluster's deployed transforms")
	}
	launch()
	wiped.Stop()
	launch()
	if conn, err := nats.Connect("nats://app:app@"+wiped.options.Listen, nats.Timeout(time.Second/4)); err == nil {
		conn.Close()
		t.Error("the server accepts a client")
	}
	health := web.Of(wiped.Server, t).Request("GET", "/healthz").Body
	if !strings.Contains(health, "deployments") {
		t.Errorf("/healthz: %s", health)
	}
	start(all[:2]...)
	expectVersion(t, "1", wiped)
}

func TestServerWithoutDeploymentsServesAlone(t *testing.T) {
	t.Parallel()
	alone := newCluster(t, 3, jetStream)[0]
	alone.start()
	if m := alone.as("app").pass("orders.new", "x"); string(m.Data) != "x" {
		t.Errorf("got %q with %v", m.Data, m.Header)
	}
}

func TestDeploymentsFollowTheDefaultStore(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]api.DeployRequest{"module": stamp(1), "driver": rule(`{"n": 1}`)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newProcess(t, "n1", jetStream+block)
			base := p.options.Config
			configure := func(stores ...string) string {
				p.options.Config = base + "storage { default: " + stores[0]
				for _, store := range stores {
					p.options.Config += fmt.Sprintf(", %s { driver: file, dir: %[1]s }", store)
				}
				p.options.Config += "}\n"
				return p.options.Config
			}
			startWith := func(stores ...string) {
				t.Helper()
				configure(stores...)
				p.start()
				m := p.as("app").pass("orders.new", "x")
				if m.Header.Get("Version") != "1" && string(m.Data) != `{"n":1}` {
					t.Fatalf("with %v, the message arrives as %v %s", stores, m.Header, m.Data)
				}
			}
			configure("a")
			p.start()
			var wasm []byte
			if request.Kind == api.WASM {
				wasm = module(t, "stamp")
			}
			p.as("app").deploy(request, wasm)
			if line := p.Reload(configure("b")); !strings.Contains(line.Raw, "holds the deployed transforms") {
				t.Fatal(line.Raw)
			}
			p.Reload(configure("b", "a"))
			p.Kill()
			startWith("b")

			p.Stop()
			configure("c")
			p.Server = server.Launch(t, p.options)
			p.WaitFor(`they are in store "b", which is not configured`)
			if code := p.Wait(); code == 0 {
				t.Error("the start has not failed")
			}
			startWith("c", "b")
			p.Kill()
			startWith("c")
		})
	}
}

func TestTransformThatWouldNeverRunIsRefused(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	list := func(name, selection string) string {
		const format = "transforms: [{ name: %s, driver: rule, config { rules: [{ drop: true }] }, %s }]\n"
		return fmt.Sprintf(format, name, selection)
	}
	const usual = "on: publish, subjects: a"
	for text, want := range map[string]string{
		list("m", usual+", accounts: [app]"):            `there is no account "app"; did you mean "APP"?`,
		list("m", usual+`, except: "*"`):                "covers all subjects",
		list("m", usual+", rejects_to: a"):              "skips this subject",
		list("m", `on: publish, subjects: "a.>,b.>"`):   "wildcard within a token",
		list("m", "on: [], subjects: a"):                "on: the list is empty",
		list("m", "on: publish, subjects: []"):          "subjects: the list is empty",
		list("m", usual+", subjects: b"):                `"subjects" replaces the earlier one`,
		list("m", usual) + list("n", usual):             `"transforms" replaces the earlier one`,
		list("m", usual) + "Transforms: []":             `"Transforms" replaces the earlier one`,
		"transforms: []\n" + list("m", usual):           "",
		list("m", usual+`, accounts: [APP, SYS, "$G"]`): "",
	} {
		line := p.Reload(p.options.Config + text)
		if !strings.Contains(line.Raw, want) || (line.Level == "INF") != (want == "") {
			t.Errorf("%s: %s", text, line.Raw)
		}
		output, err := exec.Command(server.Binary(t), "-t", "-c", p.Path("server.conf")).CombinedOutput()
		if !strings.Contains(string(output), want) || (err == nil) != (want == "") {
			t.Errorf("-t on %s: %v, %s", text, err, output)
		}
	}
	_, err := p.as("sys").Deploy(t.Context(), with(rule("1"), `"accounts": "app"`), nil)
	expectError(t, err, api.Invalid, `did you mean "APP"`)
}
