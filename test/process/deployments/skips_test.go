//go:build integration

package deployments

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// chainLink renames the first token of a subject, or else adds its name as a header.
type chainLink struct{ name, place, hook, from, to string }

func randomChain(random *rand.Rand) (chain []chainLink) {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	for _, n := range random.Perm(3)[:2+random.IntN(2)] {
		l := chainLink{
			name: fmt.Sprint("T", n), place: pick("file", "sys", "app"),
			hook: pick("publish", "publish", "deliver"), from: pick("a", "a", "a", "b"),
		}
		if len(chain) == 0 || random.IntN(4) == 0 {
			l.to = pick("b", "c")
		}
		if len(chain) == 0 && random.IntN(4) == 0 {
			l.place = "account"
		}
		chain = append(chain, l)
	}
	random.Shuffle(len(chain), func(i, j int) { chain[i], chain[j] = chain[j], chain[i] })
	return chain
}

func (l chainLink) settings() (driver, members string) {
	members = fmt.Sprintf(`"on": %q, "subjects": "%s.>", `, l.hook, l.from)
	if l.to == "" {
		return "rule", members + fmt.Sprintf(`"config": {"rules": [{"headers": {%q: "'seen'"}}]}`, l.name)
	}
	return "mapping", members + fmt.Sprintf(`"emit": "*.>", "config": {"mappings": {"%s.>": "%s.>"}}`, l.from, l.to)
}

// local runs a command on the server's machine.
func (p *process) local(args ...string) string {
	p.t.Helper()
	command := server.Command(p.t, server.Binary(p.t), append(args, "-c", p.Path("server.conf"))...)
	output, err := command.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%v: %v\n%s", args, err, output)
	}
	return string(output)
}

// startChain also returns what config check and the deployments have printed.
func startChain(t *testing.T, chain []chainLink) (p *process, warnings string) {
	var configured, mappings string
	for _, l := range chain {
		switch driver, members := l.settings(); l.place {
		case "file":
			configured += fmt.Sprintf("{ name: %s, driver: %s, %s }\n", l.name, driver, members)
		case "account":
			mappings = fmt.Sprintf(`mappings { "%s.>": "%s.>" },`, l.from, l.to)
		}
	}
	p = newProcess(t, "n1", jetStream+block+"transforms: ["+configured+"]")
	p.options.Config = strings.Replace(p.options.Config, "APP {", "APP { "+mappings, 1)
	p.start()
	warnings = p.local("config", "check")
	for _, l := range chain {
		if driver, members := l.settings(); l.place == "sys" || l.place == "app" {
			request := api.DeployRequest{Name: l.name, Kind: api.Driver, Driver: driver}
			request.Options = options("%s", members)
			warnings += strings.Join(p.as(l.place).deploy(request, nil).Warnings, "\n")
		}
	}
	return p, warnings
}

func TestExplainAgreesWithMessagesAndSkippedTransformsAreNamed(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Pick(16, 150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			checkChain(t, randomChain(rand.New(rand.NewPCG(uint64(seed), 0))))
		})
	}
}

func checkChain(t *testing.T, chain []chainLink) {
	t.Log(chain)
	p, warnings := startChain(t, chain)
	var explained monitor.Transformz
	check(t, json.Unmarshal([]byte(p.local("plugin", "explain", "a.x", "--account", "APP", "--json")), &explained))
	answers, subjects, rejected := map[string]string{}, []string{"a.x"}, false
	for _, e := range explained.Transforms {
		answers[strings.TrimPrefix(e.Name, "APP/")] = e.Answer
		subjects = append(subjects, e.Becomes...)
		rejected = rejected || e.Answer == "rejected"
	}
	m := p.as("app").pass("a.x", "")
	if m.Header.Get("Status") != "" {
		if !rejected || !strings.Contains(warnings, "is refused") {
			t.Errorf("the message is refused, explain says %v, and the warnings are: %s", answers, warnings)
		}
		return
	}
	if rejected || m.Subject != subjects[len(subjects)-1] {
		t.Errorf("the message arrives on %s, but explain says %v, %v", m.Subject, subjects, answers)
	}
	notes := p.local("doctor")
	for _, l := range chain {
		answer, listed := answers[l.name]
		seen := m.Header.Get(l.name) != ""
		if l.to == "" && seen != (listed && answer != "skipped") {
			t.Errorf("%s has seen the message: %v, but explain says %v", l.name, seen, answers)
		}
		skipped := answer == "skipped" || l.to == "" && l.from == "a" && !seen
		named := func(text string) bool { return strings.Contains(text, l.name+`" then does not see`) }
		if skipped && (!named(warnings) || !named(notes)) {
			t.Errorf("%s is skipped, but the warnings are: %s\nand doctor says: %s", l.name, warnings, notes)
		}
		if seen && len(subjects) == 2 && l.from == "a" && named(warnings) {
			t.Errorf("%s is not skipped, but the warnings are: %s", l.name, warnings)
		}
	}
}

const (
	tenantModule = "../../../examples/guests/tenant/c/tenant.wasm"
	maskSource   = `export default (msg) => ({ json: { ...msg.json(), card: "***" } })`
)

func brand(emit string) []string {
	return []string{
		"--on", "publish", "--subjects", "orders.>", "--emit", emit, "--config", `{"tenant":"acme"}`,
		"brand", tenantModule,
	}
}

func (p *process) expectBrandedAndMasked() {
	p.t.Helper()
	m := p.as("app").pass("orders.new", `{"card":"4111"}`)
	if m.Subject != "ACME.orders.new" || string(m.Data) != `{"card":"***"}` {
		p.t.Errorf("got %s on %s, %v", m.Data, m.Subject, m.Header)
	}
}

func TestPrintedCommandPutsARenameBehindAMask(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	p.Write("mask.ts", maskSource)
	p.expectOutput("Deployed", "app", "deploy", "--on", "publish", "--subjects", "orders.>", "mask", p.Path("mask.ts"))
	output, err := p.plugin("app", "deploy", brand("*.orders.>")...)
	remedy := regexp.MustCompile("deploy \"APP/brand\" with `(.*?)`").FindStringSubmatch(output)
	if err == nil || remedy == nil {
		t.Fatalf("%v: %s", err, output)
	}
	if other := p.as("other").deploy(mapping("brand", "orders.>", "x.>"), nil); other.Warnings != nil {
		t.Errorf("another tenant gets %q", other.Warnings)
	}
	output, err = p.plugin("app", "deploy", append(strings.Fields(remedy[1]), brand("*.orders.>")...)...)
	if err != nil || strings.Contains(output+p.local("doctor"), "may rename") {
		t.Errorf("after the remedy: %v: %s", err, output)
	}
	p.expectBrandedAndMasked()
}

func TestRenameIsRefusedOnlyIfNoOutputCanPass(t *testing.T) {
	t.Parallel()
	p := newProcess(t, "n1", jetStream+block+
		`transforms: [{ name: mask, script: mask.ts, on: publish, subjects: ["orders.>", "private"] }]`)
	check(t, os.WriteFile(p.options.Dir+"/mask.ts", []byte(maskSource), 0o600))
	p.start()
	for emit, refused := range map[string]bool{"ACME.orders.>": true, "*.orders.>": false} {
		output, err := p.plugin("app", "deploy", brand(emit)...)
		hasRemedy := strings.Contains(output, `add "`+emit+`" to the subjects of "mask"`)
		if refused != (err != nil) || !hasRemedy || strings.Contains(output, "private") {
			t.Errorf("%s: %v: %s", emit, err, output)
		}
	}
	widened := strings.Replace(p.options.Config, "private", "ACME.orders.>", 1)
	p.Reload(widened)
	p.expectOutput("Deployed", "app", "deploy", brand("ACME.orders.>")...)
	p.expectBrandedAndMasked()

	p.Stop()
	p.start() // with the narrow mask, which must not keep the stored version from loading
	p.Reload(widened)
	p.expectBrandedAndMasked()
}

func TestTenantsPatternsAreComparedOnlyUpToALimit(t *testing.T) {
	t.Parallel()
	app := startSingle(t, jetStream+block).as("app")
	many := `"subjects": ` + string(encode(t, numbered("s", 500)))
	app.deploy(with(mapping("first", "s1", "x"), many), nil)
	warnings := app.deploy(with(mapping("second", "s1", "y"), many), nil).Warnings
	if !slices.ContainsFunc(warnings, func(line string) bool { return strings.Contains(line, "too many patterns") }) {
		t.Errorf("got %q", warnings)
	}
}
