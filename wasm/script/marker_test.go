//go:build !slim

package script

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/delivery/marker"
)

func TestMarkerReportsThePartsThatTheBytecodeUses(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{
		`if (!o.subject || !o.account.id) return c.reject("bad headers or publisher")`: "",
		`if (!o.a) return c.reject("none on " + m.subject + c.publisher.user)`:         "",
		"if (!o.a) throw new Error(`none on ${m.subject}`); console.log(m.headers)":    "",
		`const account = m.json().account; return {json: {...o, account}}`:             "",
		`if (!o.a) return c.reject("no"); if (c.publisher.user != "boss") return null`: " publisher?",
		`c.log(o); if (/^a/.test(m.subject) || c.account == "A") return null`:          " subject? account?",
		`const {reject, publisher} = c; if (!publisher.user) reject()`:                 " publisher?",
		`const x = c; if (o.some(() => x["subscriber"])) return null`:                  " subscriber?",
		`return {subject: o.to, headers: {A: 1}}`:                                      " subject= headers=",
	} {
		o := open(t, "export default (m, c) => { const o = m.json(); "+code+" }", "{}")
		if got := o.run(calculation(marker.Reply, ""))[0]; got != "rejected: "+marker.ReadPayload+want {
			t.Errorf("%s: got %q, want %q", code, got, want)
		}
	}
}

func TestProbeFailsOnlyAScriptThatHasLookedAtNothing(t *testing.T) {
	t.Parallel()
	for code, fails := range map[string]bool{
		`throw new Error("bug")`:                        true,
		`const o = m.json(); o.card = maks(o.card)`:     true,
		`if (!m.json()?.ssn) throw new Error("no")`:     false,
		`try { ({...m.json()}).a.b } catch { throw 1 }`: false,
		`m.text().match(/a(.)/)[1]`:                     false,
		`m.headers.get("A").slice(1)`:                   false,
		`c.publisher.tags[5].slice(1)`:                  false,
	} {
		o := open(t, "export default (m, c) => { "+code+" }", "{}")
		if got := o.run(calculation(marker.Reply, "{}"))[0]; strings.HasPrefix(got, "failed") != fails {
			t.Errorf("%s: got %q", code, got)
		}
	}
}
