//go:build !slim

package script

import (
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/wasm/script/bundle"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func TestInspectionFindsScriptsThatSetASubject(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]bool{
		`return {subject: "a"}`:                                        true,
		`return {"subject": "a"}`:                                      true,
		"return {\n// why\nsubject: 'a'}":                              true,
		`const {subject} = m.json(); return {subject}`:                 true,
		`return {get subject() { return "a" }}`:                        true,
		`m.subject = "a"; return m`:                                    true,
		`m.subject += ".a"; return m`:                                  true,
		`m["subject"] = "a"; return m`:                                 true,
		`[m.subject] = m.text().split(" "); return m`:                  true,
		`const r = {}; r.subject ??= "a"; return r`:                    true,
		`return {text: "masked"}`:                                      false,
		`return {text: m.subject, headers: {}}`:                        false,
		`if (m.subject === "a") return ctx.reject("bad subject")`:      false,
		`return {text: m.subject.split(".")[1]} // subject: none`:      false,
		`return {subject: "ACME." + m.subject}`:                        true,
		`return {subject: m.subject + ".a"}`:                           true,
		`return [{text: "a"}, {json: {}, subject: "b"}]`:               true,
		`return m.json().map(subject => ({subject}))`:                  true,
		`return m.json().map(m => ({subject: m.subject}))`:             true,
		`const o = m.json(); return {subject: o.subject}`:              true,
		`m = m.json(); return {subject: m.subject}`:                    true,
		`const json = m.json(); return json.a ? json : {subject: "a"}`: true,
		`const f = (r = {subject: "a"}) => r; return f()`:              true,
		`const r = []; if (r.push({subject: "a"})) { return r }`:       true,
		`return {["subject"]: "a"}`:                                    true,
		`return new class { subject = "a" }`:                           true,
		`if (/["'{/]/.test(m.text())) return {subject: "a"}`:           true,
		`const {subject} = m; ctx.log(subject)`:                        false,
		`const {subject: s, headers} = m; ctx.log(s, headers)`:         false,
		`const subject = m.subject; ctx.log(1, subject, 2)`:            false,
		`return (({subject}) => ({text: subject}))(m)`:                 false,
		`function f({subject}, n) { ctx.log(subject) } f(m)`:           false,
		`for (const {subject} of [m]) ctx.log(subject)`:                false,
		`const {subject} = m; ctx.log({subject})`:                      false,
		`console.warn("a", {subject: 1})`:                              false,
		`return {json: {subject: "a", all: [{subject: "b"}]}}`:         false,
		`return {headers: {subject: "a"}}`:                             false,
		`return {text: JSON.stringify({subject: "a"})}`:                false,
		`return {subject: m.subject, text: "a"}`:                       false,
		`ctx.log("subject", "{subject: 1}", m["subject"])`:             false,
		`ctx.config.seen[m.subject] = m.data.length / 2`:               false,
		`return {/* subject: 1, */ text: "a"}`:                         false,
		`if (/{subject:/.test(m.text())) return null`:                  false,
		"const {subject} = m; ctx.log(`{subject: ${subject}}`)":        false,
		"return {text: `${`a`}`, subject: `a.${m.subject}`}":           true,
	} {
		data, err := bundler.Build(writeScript(t, "export default (m, ctx) => {\n"+body+"\n}"))
		if err != nil {
			t.Fatal(err)
		}
		b, err := bundle.Parse(data)
		if err != nil {
			t.Fatal(err)
		}
		if got := inspect(nil, b.Code).SetsSubject(); got != want {
			t.Errorf("%s: sets a subject: %t, want %t", body, got, want)
		}
	}
}

func TestInspectionFindsARenameAmongAnyStatements(t *testing.T) {
	t.Parallel()
	statements := []string{
		`a = "\"{subject: 1";`, "a = `}${{ b: `'` }.b}{subject}`;", `a = /[/"]{subject,/;`, "a = (b) / 2;",
		"// a.subject = '\n", "/* {subject} */", "const { subject } = a;", "if (a) /'/.test(b);",
	}
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (code string) {
		for range random.IntN(6) {
			code += statements[random.IntN(len(statements))]
		}
		return code
	}
	for range 500 {
		before, after := draw(), draw()
		if setsSubject(before+after) || !setsSubject(before+"return { subject };"+after) {
			t.Fatalf("wrong result between %q and %q", before, after)
		}
	}
}

func FuzzInspection(f *testing.F) {
	f.Add("var f = (m) => ({ subject: m.subject, text: `${/[/]/}` }); export { f as default };")
	f.Fuzz(func(t *testing.T, code string) {
		setsSubject(code)
		if !setsSubject("out.subject = a;" + code) {
			t.Error("later code hides a rename")
		}
	})
}
