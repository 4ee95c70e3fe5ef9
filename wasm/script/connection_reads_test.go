//go:build !slim

package script

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

var (
	usesOfNamedMembers = []string{
		`ctx.log(ctx.account);`,
		`{ const {account, publisher: {user}} = ctx; m.text(account + user); }`,
		`named(m, ctx);`,
		`arrow(ctx);`,
		`recursive(3, ctx);`,
	}
	usesOfAnyMember = []string{
		`m.text(ctx.connection);`,
		`m.text(JSON.stringify(ctx));`,
		`m.text({...ctx});`,
		`m.text({ctx});`,
		`m.text(ctx[m.text()]);`,
		`m.text(Object.values(ctx.valueOf()));`,
		`m.text(arguments[1]);`,
		`{ const {account, ...rest} = ctx; m.text(account, rest); }`,
		`{ const {[m.text()]: any} = ctx; m.text(any); }`,
		`{ const alias = ctx; for (const key in alias) m.text(alias[key]); }`,
		`unnamed(m, ctx);`,
		`named(ctx, m);`,
		`named(...m.json(), ctx);`,
		`variadic(m, ctx);`,
		`replaced(ctx);`,
		`m.json().named(m, ctx);`,
	}
)

func expectReadsConnection(t *testing.T, source string, want bool) {
	t.Helper()
	const helpers = `
function named(m, c) { c.log(JSON.stringify(m)); }
function unnamed(m, c) { m.text(Object.values(c)); }
function recursive(n, c) { if (n > 0) recursive(n - 1, c); c.log(n); }
function variadic(...all) { console.log(all); }
const arrow = async (c) => c.log("a");
let replaced = (c) => c.log("a");
export function init() { replaced = console.log; }
`
	data, err := bundler.Build(writeScript(t, helpers+source))
	if err != nil {
		t.Fatal(err)
	}
	b, err := bundle.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	if got := describe(b).Reads&transform.Connection != 0; got != want {
		t.Errorf("%s: reads the connection: %t, want %t", source, got, want)
	}
}

func TestScriptGetsTheTypeOfConnectionOnlyIfItMayReadIt(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]bool{
		`export default () => null`:                                   false,
		`export default m => ({text: m.text()})`:                      false,
		`export default async function (m, {log}) { log(m.subject) }`: false,
		`export default (m, {log, ...rest}) => log(rest)`:             true,
		`export default (...all) => ({json: all})`:                    true,
		`export default (m, ctx = {}) => ({json: ctx})`:               true,
		`export default (unnamed).bind(null)`:                         true,
	} {
		expectReadsConnection(t, source, want)
	}
}

func TestOneUseOfAnyMemberMakesAScriptReadTheConnection(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(147, 0))
	for _, use := range append([]string{""}, usesOfAnyMember...) {
		statements := append([]string{use}, usesOfNamedMembers...)
		r.Shuffle(len(statements), func(i, j int) { statements[i], statements[j] = statements[j], statements[i] })
		expectReadsConnection(t, "export default function (m, ctx) {"+strings.Join(statements, "\n")+"}", use != "")
	}
}

func FuzzConnectionReads(f *testing.F) {
	f.Add("const { log } = ctx; g(1, ctx); function g(n, c) { c.log(n); }")
	f.Fuzz(func(t *testing.T, code string) {
		mayReadConnection(code)
		script := "function f(m, ctx) { JSON.stringify(ctx); " + code + "\n}\nexport { f as default };"
		endsFunction := strings.Contains(code, "}") // and may then define another
		if !endsFunction && !mayReadConnection(script) {
			t.Error("later code hides a use of the context")
		}
	})
}
