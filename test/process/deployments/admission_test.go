//go:build integration

package deployments

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/gotool"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// readmeMask is the script in the README.
const readmeMask = `export default function (msg, ctx) {
  const order = msg.json();
  if (order.total < 0) return ctx.reject("negative total");
  return { json: { ...order, card: "***" } };
}`

// startWithin starts a server with GOMEMLIMIT and no configured limit of memory. The tenants are accounts beside APP,
// each with a user of the same name.
func startWithin(t *testing.T, mebibytes int, tenants ...string) *process {
	p := newProcess(t, "n1", jetStream+"budgets { max_cpu: -1 }\n"+
		fmt.Sprintf("deployments { accounts: [APP, %s] }", strings.Join(tenants, ", ")))
	for _, name := range tenants {
		account := fmt.Sprintf("accounts {\n%s { users: [ { user: %[1]s, password: %[1]s } ] }", name)
		p.options.Config = strings.Replace(p.options.Config, "accounts {", account, 1)
	}
	p.options.Env = []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", mebibytes)}
	p.start()
	return p
}

// expectPeakNear checks the peak memory against GOMEMLIMIT, which is soft, and omits the program and machine code.
func expectPeakNear(p *process, mebibytes int) {
	const program = 96
	expectPeakBelow(p, (mebibytes+program)<<10)
}

func (u *user) expectMask() {
	u.t.Helper()
	m := u.pass("orders.new", `{"card":"4111"}`)
	if string(m.Data) != `{"card":"***"}` {
		u.t.Fatalf("got %q with %v", m.Data, m.Header)
	}
}

func TestEveryTenantsMaskRunsOnASmallServer(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]struct{ memory, tenants int }{
		"all instances fit":         {512, testsize.ForRace(testsize.PickExtended(t, 10, 50), 2)},
		"idle instances are closed": {testsize.Pick(128, 512), testsize.ForRace(testsize.Pick(40, 230), 2)},
	} {
		t.Run(name, func(t *testing.T) {
			if size.memory == 512 {
				testsize.ExtendedOnly(t)
			}
			t.Parallel()
			tenants, mask := numbered("T", size.tenants), scriptOf(t, readmeMask)
			p := startWithin(t, size.memory, tenants...)
			var users []*user
			for _, tenant := range tenants {
				u := p.as(tenant)
				u.deploy(scriptOn("publish", "orders.>"), mask)
				users = append(users, u)
			}
			for range 2 {
				for _, u := range users {
					u.expectMask()
				}
			}
			expectPeakNear(p, size.memory)
		})
	}
}

func TestTenantDeploysTheGoExampleOnASmallServer(t *testing.T) {
	testsize.ExtendedOnly(t)
	if testsize.ForRace(false, true) {
		t.Skip("compiles a large module: tested without the race detector")
	}
	t.Parallel()
	// The module has 7 MB with the first implementation of encoding/json, and 8 MB with the second, the default.
	for experiment, mebibytes := range map[string]int{"nojsonv2": 512, "jsonv2": 640} {
		t.Run(experiment, func(t *testing.T) {
			t.Parallel()
			guest := gotool.Program{Package: "./examples/guests/tenant/go"}.Guest()
			guest.Env = append(guest.Env, "GOEXPERIMENT="+experiment)
			deployAndReplace(t, guest, mebibytes)
		})
	}
}

func deployAndReplace(t *testing.T, guest gotool.Program, mebibytes int) {
	path := filepath.Join(t.TempDir(), "tenant.wasm")
	check(t, guest.Build(path))
	code, err := os.ReadFile(path)
	check(t, err)
	p := startWithin(t, mebibytes)
	app := p.as("app")
	for _, tenant := range []string{"ACME", "NEXT"} { // the second version is loaded beside the first
		app.deploy(api.DeployRequest{Name: "tenant", Kind: api.WASM, Options: options(
			`"on": "publish", "subjects": "t.>", "emit": ">", "config": {"tenant": %q}`, tenant)}, code)
		if m := app.pass("t.a", "x"); m.Subject != tenant+".t.a" {
			t.Fatalf("got %s with %v", m.Subject, m.Header)
		}
	}
	t.Logf("a module of %d KiB is charged with %d", len(code)>>10, p.charged()>>10)
	expectPeakNear(p, mebibytes)
}

func TestThousandsOfShortFiltersFitASmallServer(t *testing.T) {
	t.Parallel()
	memory := testsize.PickExtended(t, 64, 256)
	consumers := testsize.ForRace(testsize.PickExtended(t, 700, 5000), 50)
	p := startWithin(t, memory)
	app := p.as("app")
	stream := app.orders()
	for n := range consumers {
		filter := fmt.Sprintf(`json.region == "eu" && json.customer == %4d`, n)
		_, err := stream.CreateConsumer(t.Context(), selecting(n, "filter", filter))
		if err != nil {
			t.Fatalf("consumer %d: %v", n, err)
		}
	}
	order := fmt.Sprintf(`{"region":"eu","customer":%d}`, consumers-1)
	app.publishAll("orders.new", []string{"{}", order})
	if m := next(t, app.pull(consumers-1, 1)); string(m.Data) != order {
		t.Errorf("got %q with %v", m.Data, m.Header)
	}
	expectPeakNear(p, memory)
}

func TestAnAccountThatFillsTheServerIsRefusedOnlyNewWork(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	p := startWithin(t, 256, "small")
	app, small, mask := p.as("app"), p.as("small"), scriptOf(t, readmeMask)
	app.deploy(scriptOn("publish", "orders.>"), mask)
	hoard := scriptOf(t, `globalThis.a = new Uint8Array(2e7).fill(1); export default m => ({ text: "" + a[0] })`)
	admitted := 0
	for ; admitted < 20; admitted++ {
		request := scriptOn("publish", fmt.Sprint("hoard.", admitted))
		request.Name = fmt.Sprint("hoard", admitted)
		_, err := app.Deploy(t.Context(), request, hoard)
		if err != nil {
			expectError(t, err, api.Invalid, "budgets.server_memory")
			break
		}
	}
	if admitted == 0 || admitted > 7 {
		t.Errorf("%d scripts of 20 MB are admitted", admitted)
	}
	for n := range admitted {
		if m := app.pass(fmt.Sprint("hoard.", n), "x"); string(m.Data) != "1" {
			t.Errorf("script %d gives %q with %v", n, m.Data, m.Header)
		}
	}
	app.expectMask()
	small.deploy(scriptOn("publish", "orders.>"), mask)
	small.expectMask()
	expectPeakNear(p, 256)
}

// publishBatch sends an atomic batch of so many MB, and asks for a response only to its last message.
func (u *user) publishBatch(megabytes int) string {
	u.t.Helper()
	m := &nats.Msg{Subject: "S", Data: make([]byte, 1e6), Header: nats.Header{"Nats-Batch-Id": {"b"}}}
	for n := 1; n < megabytes; n++ {
		m.Header.Set("Nats-Batch-Sequence", fmt.Sprint(n))
		check(u.t, u.conn.PublishMsg(m))
	}
	m.Header.Set("Nats-Batch-Sequence", fmt.Sprint(megabytes))
	m.Header.Set("Nats-Batch-Commit", "1")
	response, err := u.conn.RequestMsg(m, 4*server.Patience)
	check(u.t, err)
	return string(response.Data)
}

func TestAtomicBatchIsStoredIfItFitsAndOtherwiseToldWhy(t *testing.T) {
	t.Parallel()
	memory, fitting := testsize.ForRace(256, 64), testsize.ForRace(testsize.PickExtended(t, 70, 80), 5)
	p := startWithin(t, memory)
	app := p.as("app")
	_, err := app.jetStream().CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", AllowAtomicPublish: true})
	check(t, err)
	response := app.publishBatch(memory * 3 / 5)
	if !strings.Contains(response, "10023") || !strings.Contains(response, "budgets.server_memory") {
		t.Errorf("a batch that is too large gets %s", response)
	}
	for round := range testsize.PickExtended(t, 1, 3) {
		response = app.publishBatch(fitting)
		if !strings.Contains(response, fmt.Sprintf(`"seq":%d,`, (round+1)*fitting)) {
			t.Fatalf("batch %d gets %s", round, response)
		}
	}
	expectPeakNear(p, memory)
}
