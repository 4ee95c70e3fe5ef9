//go:build !slim

package script

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func expectMayRename(t *testing.T, source string, want bool) {
	t.Helper()
	data, err := bundler.Build(writeScript(t, source))
	if err != nil {
		t.Fatal(err)
	}
	b, err := bundle.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	if got := inspect(nil, b.Code).SetsSubject(); got != want {
		t.Errorf("%s: may rename: %t, want %t", source, got, want)
	}
}

func TestInspectionTakesAnUnknownResultForARename(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`return m.json()`,
		`return ctx.config.route`,
		`return {...m.json(), text: ""}`,
		`return {[m.text()]: "a"}`,
		`return {__proto__: m.json()}`,
		`return [{}, ...m.json()]`,
		`return m.reply ? null : m.json()?.route`,
		`return m.json() ?? {}`,
		`return m.json().map(part => part)`,
		`return Object.fromEntries(m.json())`,
		`const out = {}; out[m.text()] = "a"; return out`,
		`const out = {}; const alias = out; alias[m.text()] = "a"; return out`,
		`Object.assign(m, m.json()); return m`,
		`Reflect.set(m, "subject", "a"); return {...m}`,
		`let out = {}; if (m.reply) out = m.json(); return out`,
		`let out; out ??= m.json(); return out`,
		`let out; ({out = {}} = m.json()); return out`,
		`const {a, ...rest} = m.json(); return rest`,
		`const out = []; out.push(m.json()); return out`,
		`const out = [{}]; out.forEach(o => o[m.text()] = "a"); return out`,
		`for (const out of m.json()) return out`,
		`try { throw m.json() } catch (e) { return e }`,
		`switch (m.reply) { case "a": { return m.json() } }`,
		`const f = (out = {}) => out; return f(m.json())`,
		`let f = () => null; f = () => m.json(); return f()`,
		`const o = {reject: () => m.json()}; return o.reject()`,
		`const set = o => { o[m.text()] = "a" }; set(m); return m`,
	} {
		expectMayRename(t, "export default function (m, ctx) {"+body+"}", true)
	}
	expectMayRename(t, `const wrap = f => m => f(m); export default wrap(m => m.json())`, true)
}

func TestInspectionKnowsThatOrdinaryScriptsKeepTheSubject(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`const o = m.json(); if (o.total < 0) return ctx.reject("negative"); return {json: {...o, card: "***"}}`,
		`const o = m.json(); for (const k of ctx.config.keys) o[k] = "*"; return {json: o}`,
		`if (m.reply) return; return m.json()?.ok ? undefined : null`,
		`return m.json().ok ? m : null`,
		`const {headers} = m; ctx.log(m); return {...m, headers, text: m.text()}`,
		`m.headers[ctx.config.name] = "a"; return m`,
		`return [m, {text: "copy"}]`,
		`return m.json().items.filter(i => { return i.ok }).map(json => ({json}))`,
		`const out = []; for (const json of m.json()) out.push({json}); return out`,
		`const out = {text: ""}; if (m.reply) out.headers = {}; return out`,
		`let out; if (m.reply) { out = {text: ""} } else out = null; return out`,
		`function clean(o) { return o.a } return {json: clean(m.json())}`,
		"try { m.json() } catch (e) { return ctx.reject(`bad: ${e}`) }",
	} {
		expectMayRename(t, "export default function (m, ctx) {"+body+"}", false)
	}
	for _, source := range []string{
		`export default m => m`,
		`export default (m, {reject}) => m.reply ? reject("no") : null`,
		`async function mask(m) { return {json: m.json().a} } export default async m => await mask(m)`,
		`const mask = m => ({text: ""}); export default mask`,
	} {
		expectMayRename(t, source, false)
	}
}

func exporting(body string) string { return "function f(m) {" + body + "} export { f as default };" }

func TestInspectionFindsAnUnknownResultAtAnyDepth(t *testing.T) {
	t.Parallel()
	forms := []string{"(@)", "[null, @]", "{ ...@ }", "a ? @ : null", "(a && (@))", "a.map(() => { return @; })"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		code := exporting("return @;")
		for range random.IntN(8) {
			code = strings.Replace(code, "@", forms[random.IntN(len(forms))], 1)
		}
		known, unknown := strings.Replace(code, "@", "{ text }", 1), strings.Replace(code, "@", "m.json()", 1)
		if !hasKnownResults(known) || hasKnownResults(unknown) {
			t.Fatalf("wrong result for %s", code)
		}
	}
	if hasKnownResults(exporting("return " + strings.Repeat("[", 10000) + strings.Repeat("]", 10000) + ";")) {
		t.Error("a result beyond the depth limit is known")
	}
}

func TestInspectionEndsOnMalformedCode(t *testing.T) {
	t.Parallel()
	words := strings.Fields("return return m f x = => ( ) () {} { } [ ] ... . , ; ? : function let map `${ }` await")
	random := rand.New(rand.NewPCG(3, 4))
	for range 20000 {
		var code string
		for range random.IntN(10) {
			code += words[random.IntN(len(words))] + " "
		}
		checkLaterCode(t, code)
	}
}

func checkLaterCode(t *testing.T, code string) {
	hasKnownResults(exporting(code))
	hasKnownResults(exporting("return f();") + code)
	if hasKnownResults(exporting("return m.a;") + code) {
		t.Errorf("%q hides an unknown result", code)
	}
}

func FuzzResults(f *testing.F) {
	f.Add("const out = []; out.push({ ...m }); return a ? out : b.map((c) => ({ c }));")
	f.Fuzz(checkLaterCode)
}

func hasKnownResults(code string) bool {
	known, _ := traceResults(code)
	return known
}

func TestOnlyAScriptThatReturnsVerdictsMakesNoMessages(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]bool{
		`if (!m.json().id) return ctx.reject("no ID");`:  false,
		`return m.json().id ? void 0 : null;`:            false,
		`ctx.publish("audit", m.data, { headers: {} });`: false,
		`const r = null; return r;`:                      false,
		`m.data.fill(0); return m;`:                      true,
		`const r = m; return [r];`:                       true,
		`return { headers: {} };`:                        true,
		`const r = []; r.push({ text: "a" }); return r;`: true,
		`return m.json().map((text) => ({ text }));`:     true,
		`return m.json();`:                               true,
	} {
		if _, got := traceResults(strings.Replace(exporting(body), "(m)", "(m, ctx)", 1)); got != want {
			t.Errorf("%s: makes messages: %t, want %t", body, got, want)
		}
	}
}
