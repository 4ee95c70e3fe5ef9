//go:build !slim

package script

import (
	"testing"

	"github.com/trellismq/trellis/internal/script/bundle"
	"github.com/trellismq/trellis/internal/script/bundler"
)

func TestInspectionFindsScriptsThatSetASubject(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]bool{
		`return {subject: "a"}`:                                   true,
		`return {"subject": "a"}`:                                 true,
		"return {\n// why\nsubject: 'a'}":                         true,
		`const {subject} = m.json(); return {subject}`:            true,
		`return {get subject() { return "a" }}`:                   true,
		`m.subject = "a"; return m`:                               true,
		`m.subject += ".a"; return m`:                             true,
		`m["subject"] = "a"; return m`:                            true,
		`[m.subject] = m.text().split(" "); return m`:             true,
		`const r = {}; r.subject ??= "a"; return r`:               true,
		`return {text: "masked"}`:                                 false,
		`return {text: m.subject, headers: {}}`:                   false,
		`if (m.subject === "a") return ctx.reject("bad subject")`: false,
		`return {text: m.subject.split(".")[1]} // subject: none`: false,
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
