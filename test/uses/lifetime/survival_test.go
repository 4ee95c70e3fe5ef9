//go:build integration

package lifetime

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

const countsInVariable = `let n = 0; export default m => ({ text: "call " + ++n })`

func TestQuotasAndStateSurviveTheAbsenceOfTheirAccount(t *testing.T) {
	t.Parallel()
	script := func(source string) func(*testing.T) string {
		return func(t *testing.T) string { return sandboxed("script", scriptPath(t, "export default "+source)) }
	}
	for name, c := range map[string]struct {
		place  func(*testing.T) string
		grants string
	}{
		"counter":          {probes["compiled in"], "counters: true"},
		"expiring counter": {script(`(m, ctx) => ({ text: "" + ctx.increment("n", 1, 864e5) })`), "counters: true"},
		"state": {script(`(m, ctx) => { if (ctx.state.get("k")) return { text: "again" }; ctx.state.set("k", "v") }`),
			"state: 1KB"},
		"stateful module": {func(t *testing.T) string { return sandboxed("wasm", modulePath(t, "count")) }, ""},
		"rate limit": {func(*testing.T) string {
			return `driver: ratelimit, config { per: account, rate: 1, interval: "1000h" }`
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := fromTemplate + transform("quota", c.place(t), c.grants)
			s, twin := start(t, config), start(t, config)
			first := s.call("c-ann", "call.increment", "n")
			twin.expect("c-ann", "call.increment", "n", first)
			s.awaitForgotten("c-ann")
			s.as("c-bob").Close()
			s.awaitForgotten("c-bob") // so the sweep of c-ann has ended
			got, want := s.call("c-ann", "call.increment", "n"), twin.call("c-ann", "call.increment", "n")
			if got != want || got == first {
				t.Errorf("got %q and then %q; without the absence, the second result is %q", first, got, want)
			}
		})
	}
}

func TestAPluginsAccountStaysWhileItIsNeeded(t *testing.T) {
	t.Parallel()
	s := start(t, fromPlugin)
	s.bucket("streams").nc.Close()
	importer := s.as("left-1")
	defer importer.Close()
	s.as("unused").Close()
	s.awaitForgotten("unused")
	for _, account := range []string{"streams", "left-1", "right-1"} {
		if !s.isLive(account) {
			t.Errorf("account %s is forgotten", account)
		}
	}
	s.expect("unused", "any", "back", "back")
}

func TestTheOperatorsScriptKeepsItsInstancesUntilMemoryIsShort(t *testing.T) {
	t.Parallel()
	script := transform("count", sandboxed("script", scriptPath(t, countsInVariable)), "")
	// A tenant's own limit does not apply to the operator's script.
	s := start(t, fromTemplate+script+"budgets { server_memory: 64MB, max_memory: 1MB }")
	connected := s.as("c-ann")
	defer connected.Close()
	s.expect("c-ann", "call.any", "", "call 1")
	s.expect("c-bob", "call.any", "", "call 1")
	s.awaitForgotten("c-bob")
	s.expect("c-ann", "call.any", "", "call 2")
	memory := wiring.HostOf(s.Node().Host()).Budgets().Server()
	for i := range 40 {
		s.expect(fmt.Sprint("c-", i), "call.any", "", "call 1")
		if used := memory.Accounts.Used(); used == 0 || used > memory.AccountsCapacity() {
			t.Fatalf("%d bytes are charged, and the capacity is %d", used, memory.AccountsCapacity())
		}
	}
	s.expect("c-ann", "call.any", "", "call 1")
}

func TestAPurgeRemovesTheTransformsOfItsTenantAlone(t *testing.T) {
	t.Parallel()
	s := start(t, fromTemplate)
	must(t, s.deploy("c-ann", scriptPath(t, countsInVariable)))
	must(t, s.deploy("c-bob", scriptPath(t, countsInVariable)))
	sys := s.as("sys")
	defer sys.Close()
	for range 2 {
		m, err := sys.Request("$JS.API.ACCOUNT.PURGE.c-ann", nil, testcluster.Patience)
		must(t, err)
		if !strings.Contains(string(m.Data), `"initiated":true`) {
			t.Fatalf("got %s", m.Data)
		}
	}
	s.expect("c-ann", "call.any", "untouched", "untouched")
	s.expect("c-bob", "call.any", "", "call 1")
}

func TestEachAccountHasItsOwnStateUntilItIsPurged(t *testing.T) {
	t.Parallel()
	const swaps = `export default (m, ctx) => {
		const before = ctx.state.get("last")?.text() ?? "nothing";
		ctx.state.set("last", m.text());
		return { text: "after " + before };
	}`
	s := start(t, fromTemplate+transform("swap", sandboxed("script", scriptPath(t, swaps)), "state: 1MB"))
	s.expect("c-ann", "call.any", "ann", "after nothing")
	s.expect("c-bob", "call.any", "bob", "after nothing")
	s.awaitForgotten("c-ann", "c-bob")
	s.expect("c-ann", "call.any", "ann", "after ann")

	sys := s.as("sys")
	defer sys.Close()
	_, err := sys.Request("$JS.API.ACCOUNT.PURGE.c-ann", nil, testcluster.Patience)
	must(t, err)
	poll.Until(t, func() error {
		if got := s.call("c-ann", "call.any", "ann"); !strings.Contains(got, "after nothing") {
			return fmt.Errorf("the next tenant got %q", got)
		}
		return nil
	})
	s.expect("c-bob", "call.any", "", "after bob")
}

func TestOnlyTheOperatorLearnsWhoHoldsTheMemory(t *testing.T) {
	t.Parallel()
	s := start(t, fromTemplate+"budgets { server_memory: 64MB }")
	script := scriptPath(t, `const table = new Uint8Array(2e6).fill(1); export default m => ({ text: "" + table[0] })`)
	var refusal error
	tenants := 0
	for ; refusal == nil && tenants < 100; tenants++ {
		refusal = s.deploy(fmt.Sprint("c-", tenants), script)
	}
	if text := fmt.Sprint(refusal); !strings.Contains(text, "server_memory") || strings.Contains(text, `"c-0"`) {
		t.Fatalf("tenant %d got: %v", tenants, refusal)
	}
	s.Log.Await(`"c-0" (`)
	for i := range tenants {
		s.removeAll(fmt.Sprint("c-", i))
	}
	must(t, s.deploy("c-new", script))
}

func TestRemovingAllDeletesLogLinesThatHaveNoRecord(t *testing.T) {
	t.Parallel()
	s := start(t, fromTemplate)
	logs := wiring.Get[*observe.Logs](s.Node().Host())
	stays := map[string]bool{"transform/c-a/old": false, "transform/c-ab/old": true, "transform/c-a": true}
	for plugin := range stays {
		logs.Add(observe.LogLine{Plugin: plugin})
	}
	s.removeAll("c-a")
	for plugin, want := range stays {
		if logs.Has(plugin) != want {
			t.Errorf("want %s to have lines: %v", plugin, want)
		}
	}
}
