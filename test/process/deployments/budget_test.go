//go:build integration

package deployments

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/costly"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// memoryCap is the most that a server may ever have had resident, in KiB.
const memoryCap = 1 << 20

// expectWithinCap checks the peak memory of servers, where the system tells it.
func expectWithinCap(all ...*process) {
	for _, p := range all {
		expectPeakBelow(p, memoryCap)
	}
}

func expectPeakBelow(p *process, kibibytes int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if found := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(status); found != nil {
		peak, _ := strconv.Atoi(string(found[1]))
		p.t.Logf("%s has had %d MiB", p.name, peak>>10)
		if testsize.MeasuresMemory() && peak > kibibytes {
			p.t.Errorf("%s has exceeded the memory cap", p.name)
		}
	}
}

// charged returns the memory in the budget of the account APP.
func (p *process) charged() int64 { return p.budget().Memory }

func (p *process) budget() *monitor.AccountBudget {
	p.t.Helper()
	sys := p.as("sys").conn
	defer sys.Close()
	m, err := sys.Request("$SYS.REQ.SERVER.PING.ACCOUNTZ",
		fmt.Appendf(nil, `{"account":"APP","server_name":%q}`, p.name),
		server.Patience)
	check(p.t, err)
	var response struct {
		Data struct {
			Account struct{ Budget *monitor.AccountBudget } `json:"account_detail"`
		}
	}
	check(p.t, json.Unmarshal(m.Data, &response))
	if response.Data.Account.Budget == nil {
		p.t.Fatalf("no budget in %s", m.Data)
	}
	return response.Data.Account.Budget
}

func (p *process) awaitEmptyBudget() {
	p.t.Helper()
	poll.Until(p.t, func() error {
		if bytes := p.charged(); bytes != 0 {
			return fmt.Errorf("%d bytes are still charged on %s", bytes, p.name)
		}
		return nil
	})
}

func scriptOn(hook, subjects string) api.DeployRequest {
	return api.DeployRequest{Name: hook, Kind: api.Script, Options: options(`"on": %q, "subjects": %q`, hook, subjects)}
}

// patientLimits is an option for scripts that use ctx at length. A busy machine would exceed the default timeout.
const patientLimits = `"limits": {"timeout": "5m"}`

// grantingPatiently returns a deployments block that allows APP some grants, and patientLimits.
func grantingPatiently(grants string) string {
	return "deployments { accounts: [APP], rollback_window: 0s, max_limits { timeout: 300s }, max_grants { " +
		grants + " } }"
}

// publishAll sends the messages in one write, and waits until the server has read them.
func (u *user) publishAll(subject string, payloads []string) {
	u.t.Helper()
	for _, payload := range payloads {
		check(u.t, u.conn.Publish(subject, []byte(payload)))
	}
	check(u.t, u.conn.FlushTimeout(4*server.Patience))
}

func next(t *testing.T, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	m, err := sub.NextMsg(server.Patience)
	check(t, err)
	return m
}

func TestCostlyModulesAreRefusedBeforeTheyAreCompiled(t *testing.T) {
	t.Parallel()
	all := startCluster(t, "deployments { accounts: [APP], max_limits { memory: 32MB } }")
	app, sys := all[0].as("app"), all[0].as("sys")
	request := with(stamp(1), `"config": null`)
	_, err := app.Deploy(t.Context(), request, costly.Locals.Module(50_000))
	expectError(t, err, api.Invalid, "budgets.max_memory", "its locals")
	_, err = sys.Deploy(t.Context(), request, costly.Locals.Module(50_000))
	expectError(t, err, api.Invalid, "too costly", "its locals")
	_, err = app.Deploy(t.Context(), request, costly.FalseNames())
	expectError(t, err, api.Invalid, "4294967295 elements declared")
	app.deploy(stamp(1), module(t, "stamp"))
	expectVersion(t, "1", all...)
	expectWithinCap(all...)
}

func TestModulesAreChargedUntilRemovedAndStoredOnesLoadPastTheBudget(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block+"budgets { max_memory: 4MB }")
	app := p.as("app")
	app.deploy(stamp(1), module(t, "stamp"))
	if p.charged() == 0 {
		t.Fatal("nothing is charged")
	}
	for n := range 10 { // together they exceed the budget
		app.deploy(stamp(2), padded(module(t, "stamp"), n))
	}
	_, err := app.Deploy(t.Context(), stamp(3), padded(module(t, "stamp"), 1<<20))
	expectError(t, err, api.Invalid, "budgets.max_memory")

	app.conn.Close()
	p.Stop()
	p.options.Config = strings.Replace(p.options.Config, "4MB", "1KB", 1)
	p.start()
	expectVersion(t, "2", p)
	_, err = p.as("app").Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	p.awaitEmptyBudget()
}

func TestCompileCacheForgetsRemovedModules(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", jetStream+block)
	cache := t.TempDir()
	p.options.Env = []string{"XDG_CACHE_HOME=" + cache, "HOME=" + cache, "LocalAppData=" + cache}
	p.start()
	awaitCached := func(want int) {
		t.Helper()
		poll.Until(t, func() error {
			found := 0
			_ = filepath.WalkDir(cache, func(path string, _ os.DirEntry, _ error) error {
				if filepath.Base(filepath.Dir(path)) == "deployed" {
					found++
				}
				return nil
			})
			if found != want {
				return fmt.Errorf("%d modules are cached, want %d", found, want)
			}
			return nil
		})
	}
	app := p.as("app")
	p.as("other").deploy(stamp(1), module(t, "stamp"))
	app.deploy(stamp(1), module(t, "stamp"))
	for n := range 3 {
		app.deploy(stamp(2), padded(module(t, "stamp"), n))
	}
	_, err := app.Deploy(t.Context(), stamp(3), costly.Locals.Module(1))
	expectError(t, err, api.Invalid)
	awaitCached(2)
	_, err = app.Remove(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	awaitCached(1)
}

func TestInstancesGrowOnlyWithinTheBudget(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"deployments { accounts: [APP], rollback_window: 0s }\nbudgets { max_memory: 16MB }")
	app := p.as("app")
	request := scriptOn("publish", "orders.>")
	app.deploy(request, scriptOf(t, `export default m => ({ text: "" + new Uint8Array(+m.text()).length })`))
	if m := app.pass("orders.new", "40000000"); !strings.Contains(m.Header.Get("Description"), "budgets.max_memory") {
		t.Errorf("a large allocation gives %q, %v", m.Data, m.Header)
	}
	if m := app.pass("orders.new", "1000000"); string(m.Data) != "1000000" {
		t.Errorf("a small allocation gives %q, %v", m.Data, m.Header)
	}
	_, err := app.Deploy(t.Context(), request,
		scriptOf(t, `globalThis.a = new Uint8Array(4e7); export default m => {}`))
	expectError(t, err, api.Invalid, "budgets.max_memory")
	_, err = app.Remove(t.Context(), api.Request{Name: request.Name})
	check(t, err)
	p.awaitEmptyBudget()
}

// inflate replaces a message "NUMBER SIZE" with that many bytes, and a header with the number.
const inflate = `export default m => {
	const [number, size] = m.text().split(" ");
	return { data: new Uint8Array(+size), headers: { Number: number } };
}`

func TestLargeOutputsOfABatchAreHandledInSteps(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	messages, write := testsize.Pick(30, 2560), testsize.Pick(30, 160) // a stream answers only after a whole write
	for _, hook := range []string{"publish", "deliver", "ingest"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			p := startSingle(t, jetStream+"deployments { accounts: [APP], rollback_window: 0s }\n"+
				fmt.Sprintf("budgets { max_cpu: -1, max_memory: %dMB }", testsize.Pick(96, 256)))
			app := p.as("app")
			app.deploy(scriptOn(hook, "orders.new"), scriptOf(t, inflate))
			subject := "orders.new"
			if hook == "ingest" {
				subject = "stored"
				_, err := app.jetStream().CreateStream(t.Context(), jetstream.StreamConfig{
					Name: "S", Subjects: []string{"orders.new"}, MaxMsgs: 1,
					RePublish: &jetstream.RePublish{Source: "orders.new", Destination: subject},
				})
				check(t, err)
			}
			sub := p.as("app").subscribe(subject)
			var payloads []string
			for n := range messages { // one in ten is within max_payload
				payloads = append(payloads, fmt.Sprint(n, " ", map[bool]int{true: 100_000, false: 8e6}[n%10 == 9]))
			}
			for n := 9; n < messages; n += 10 {
				if n%write == 9 {
					app.publishAll("orders.new", payloads[n-9:n-9+write])
				}
				if m := next(t, sub); m.Header.Get("Number") != strconv.Itoa(n) || len(m.Data) != 100_000 {
					t.Fatalf("message %d arrives with %d bytes and %v", n, len(m.Data), m.Header)
				}
			}
			expectWithinCap(p)
			_, err := p.as("app").Remove(t.Context(), api.Request{Name: hook})
			check(t, err)
			p.awaitEmptyBudget()
		})
	}
}

func TestLongRejectionReasonIsCut(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	app := p.as("app")
	app.deploy(scriptOn("publish", "orders.>"),
		scriptOf(t, `export default (m, ctx) => ctx.reject("ä".repeat(450000))`))
	got := app.pass("orders.new", "x").Header.Get("Description")
	if len(got) > 1100 || !strings.HasSuffix(got, "ää...") {
		t.Errorf("the reason has %d bytes: %.2000s", len(got), got)
	}
}

// The requests outnumber the instances and the turns, and each passes a transform of the same account.
func TestScriptsThatAskGiveUpTheirTurnWhileTheyWait(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+"budgets { max_cpu: 100 }\n"+grantingPatiently(`ask: ["question"]`))
	app, responder := p.as("app"), p.as("app").conn
	_, err := responder.Subscribe("question", func(m *nats.Msg) { _ = m.Respond([]byte(m.Header.Get("Seen"))) })
	check(t, err)
	check(t, responder.Flush())
	app.deploy(scriptOn("deliver", "question"), scriptOf(t, busy))
	const asking = `"grants": {"ask": ["question"]}, "timeout": "30s", ` + patientLimits
	app.deploy(with(scriptOn("publish", "orders.>"), asking),
		scriptOf(t, `export default (m, ctx) => ({ data: ctx.ask("question", "").data })`))
	sub := app.subscribe("orders.new")
	const publishers = 40
	for range publishers {
		check(t, p.as("app").conn.Publish("orders.new", nil))
	}
	for range publishers {
		if m := next(t, sub); string(m.Data) != "yes" {
			t.Fatalf("got %q", m.Data)
		}
	}
}
