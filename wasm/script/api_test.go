//go:build !slim

package script

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

const thrown = "failed (script error at main.ts:1): "

// check runs each function body on a message with a reply subject and headers, and compares the result.
func check(t *testing.T, o *opened, results map[string]string) {
	t.Helper()
	for body, want := range results {
		m := text(body)
		m.Reply = []byte("back")
		m.Header = []byte("NATS/1.0\r\nOne: 1\r\nMany: a\r\nMany:b\r\n\r\n")
		t.Run(body, func(t *testing.T) { expect(t, o.run(m), want) })
	}
}

func TestTheReturnValueDecides(t *testing.T) {
	t.Parallel()
	const invalid = "failed (script error at main.ts): TypeError: "
	check(t, open(t, evaluator, "{}"), map[string]string{
		`return`:                                      "unchanged",
		`return null`:                                 "dropped",
		`return []`:                                   "dropped",
		`return ctx.reject("no " + 1)`:                "rejected: no 1",
		`ctx.reject("no"); return {text: "a"}`:        "rejected: no",
		`throw ctx.reject("no")`:                      "rejected: no",
		`return {subject: msg.subject + ".x"}`:        "subject=in.x",
		`return {reply: msg.reply + "2", text: "é"}`:  "reply=back2 payload=é",
		`return {json: {a: [1, null]}, subject: "s"}`: `subject=s payload={"a":[1,null]}`,
		`return {json: null}`:                         "payload=null",
		`return {text: ""}`:                           "payload=",
		`return {data: new Uint8Array()}`:             "payload=",
		`return {data: msg.data.subarray(1, 3)}`:      "payload=et",
		`return {data: Uint8Array.of(255).buffer}`:    "payload=\xff",
		`return [{text: "a"}, msg, {subject: "b"}]`:   "payload=a |  | subject=b",
		`msg.subject = "s"; return msg`:               "subject=s",
		`msg.subject += ""; msg.data; msg.headers`:    "unchanged",
		`msg.data; return {...msg, json: 1}`:          "payload=1",
		`return (async () => ({text: await "a"}))()`:  "payload=a",

		`return "a"`:                  invalid + "a script returns undefined, null, an object or an array...",
		`return [{text: "a"}, 1]`:     invalid + "a script returns undefined, null, an object or an array...",
		`return {payload: "a"}`:       invalid + `the result has the unknown member "payload"...`,
		`return {text: "a", json: 1}`: invalid + "the result has more than one of json, text and data in main.ts",
		`return {subject: 1}`:         invalid + "the result's subject must be a string, not a number in main.ts",

		`return {data: {}}`: invalid + "data must be a Uint8Array or a string, not an Object in main.ts",

		`return {json: msg.json}`:           invalid + "the result's json is a function...",
		`a = {}; a.a = a; return {json: a}`: invalid + "circular reference...",
		`return new Promise(() => {})`:      invalid + "the script waits for a promise that nothing can settle...",

		`return Array(1025).fill({})`: "failed (script error at main.ts: a message may be split into at most " +
			"1024 parts): RangeError: the result has 1025 messages...",
	})
}

func TestHeadersAreAnObjectWithMethods(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	const start, invalid = "header=NATS/1.0\r\n", "failed (script error at main.ts): TypeError: "
	check(t, o, map[string]string{
		`return {json: msg.headers}`: `payload={"One":"1","Many":["a","b"]}`,
		`h = msg.headers; return {json: [h.get("many"), h.values("MANY"), h.has("one"), h.get("x")]}`: `payload=` +
			`["a",["a","b"],true,null]`,
		`return {headers: {...msg.headers, N: 2}}`:    start + "One: 1\r\nMany: a\r\nMany: b\r\nN: 2\r\n\r\n",
		`return {headers: {N: "2", Gone: undefined}}`: start + "N: 2\r\n\r\n",
		`msg.headers.set("many", "c"); return msg`:    start + "One: 1\r\nmany: c\r\n\r\n",
		`msg.headers.delete("MANY"); return msg`:      start + "One: 1\r\n\r\n",
		`return {headers: {}}`:                        "header=",
		`return {headers: {N: "a\r\nForged: yes"}}`:   invalid + "the header N has a line break or a NUL in main.ts",
		`return {headers: {"Forged: yes\r\nN": "a"}}`: invalid + `"Forged: yes\r\nN" is not a valid header name...`,
	})
	m := text(`return {headers: msg.headers}`)
	m.Header = []byte("NATS/1.0 503\r\n__proto__: a\r\nget: b\r\n\r\n")
	expect(t, o.run(m, text(`return {json: msg.headers}`)), "header="+string(m.Header), "payload={}")
}

func TestContextDescribesTheCall(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	o.host.SetNow(time.UnixMilli(1234567))
	check(t, o, map[string]string{
		`return {json: ctx.publisher}`: `payload={"user":"ann","account":"A","tags":["x","y"],"address":"10.0.0.1",` +
			`"client_id":""}`,
		`return {json: ctx.config}`: `payload={"Level":3,"names":["a"]}`,

		`return {json: [ctx.hook, ctx.account, ctx.connection]}`: `payload=["publish","A","MQTT"]`,
		`return {json: [ctx.now(), new Date()]}`:                 `payload=[1234567,"1970-01-01T00:20:34.567Z"]`,

		`return {text: new TextDecoder().decode(new TextEncoder().encode("é😀")) + atob("YQ==")}`: "payload=é😀a",
		`console.log("seen", {a: 1}); ctx.log.warn("two\nlines")`:                                "unchanged",
	})
	for _, want := range []string{`level=INFO msg="seen {\"a\":1}"`, `level=WARN msg="two\nlines"`} {
		if !strings.Contains(o.host.Logged(), want) {
			t.Errorf("the log lacks %s:\n%s", want, o.host.Logged())
		}
	}
}

func TestServicesNeedTheirGrants(t *testing.T) {
	t.Parallel()
	check(t, open(t, evaluator, "{}"), map[string]string{
		`ctx.state.get("a")`:    thrown + `Error: ctx.state needs the grant "state"...`,
		`ctx.count("a")`:        thrown + `Error: ctx.count needs the grant "metrics"...`,
		`crypto.randomUUID()`:   thrown + `Error: crypto needs the grant "random"...`,
		`ctx.kv("b").get("a")`:  thrown + "Error: not granted...",
		`ctx.increment("a")`:    thrown + "Error: not granted...",
		`ctx.ask("service", 1)`: thrown + "Error: not granted...",
	})
	o := open(t, evaluator, `{"grants": {"state": 200000, "metrics": true, "random": true}}`)
	check(t, o, map[string]string{
		`ctx.state.set("a", {n: 1}); return {json: ctx.state.get("a").json().n}`:             "payload=1",
		`ctx.state.set("b", "x".repeat(1e5)); return {json: ctx.state.get("b").data.length}`: "payload=100000",
		`s = ctx.state; s.set("c", "1"); s.delete("c"); return {text: "" + s.get("c")}`:      "payload=undefined",

		`ctx.state.set("d", "x".repeat(1e6))`: thrown + "RangeError: ctx.state is full...",
		`ctx.count("seen", 2)`:                "unchanged",
		`ctx.count("Not valid")`:              thrown + "RangeError: cannot count...",

		`return {json: /^[0-9a-f-]{14}4[0-9a-f-]{21}$/.test(crypto.randomUUID())}`: "payload=true",
	})
	random := text(`return {json: Math.random()}`)
	if a, b := o.runIn("B", random), o.runIn("C", random); a[0] == b[0] || !strings.HasPrefix(a[0], "payload=0.") {
		t.Errorf("two new instances drew %s and %s", a, b)
	}
}

func TestAccountsShareNoGlobalVariables(t *testing.T) {
	t.Parallel()
	o := open(t, `let last = "none"; export default (m) => { const text = last; last = m.text(); return {text} }`, "{}")
	expect(t, o.runIn("A", text("a1"), text("a2")), "payload=none", "payload=a1")
	expect(t, o.runIn("B", text("b1")), "payload=none")
}

func TestAMessageCannotBeReadAfterItsCall(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	got := o.run(text(`globalThis.kept = msg`), text(`kept.text()`), transform.Message{Subject: []byte("in")})
	expect(t, got, "unchanged", thrown+"TypeError: a message can be read only during the call...", "unchanged")
}

func TestReadingThePayloadOfAMarkerIsReported(t *testing.T) {
	t.Parallel()
	const source = `export default (msg, ctx) => new Function("msg", "ctx", msg.subject)(msg, ctx);`
	marker := func(body string) transform.Message {
		return transform.Message{Subject: []byte(body), Reply: []byte(" ")}
	}
	o := open(t, source, "{}")
	for body, want := range map[string]string{
		`msg.json()`:                         "rejected:  payload subject?",
		`return {json: msg}`:                 "rejected:  payload subject?",
		`if (!msg.data.length) ctx.reject()`: "rejected:  payload subject?",
		`ctx.reject("no"); msg.json()`:       "rejected: no",
		`console.log(msg); return null`:      "dropped",
		`return {subject: "a" + msg.reply}`:  "subject=a",
	} {
		expect(t, o.run(marker(body), marker("return")), want, "unchanged")
	}
	o = open(t, `export default (msg) => ({headers: msg.json()})`, "{}")
	expect(t, o.run(marker("in")), "rejected:  payload headers=")
	o = open(t, `export default (msg, ctx) => { if (msg.json().owner !== ctx.publisher.user) ctx.reject() }`, "{}")
	expect(t, o.run(marker("in")), "rejected:  payload publisher?")
	o = open(t, `export default (m) => ({json: [m.json().account_no, "subaccount", "subjects", m.subject]})`, "{}")
	expect(t, o.run(marker("in")), "rejected:  payload subject?")
}
