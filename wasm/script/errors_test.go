//go:build !slim

package script

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

const faulty = `interface Order { total: number }

function recurse(n: number): number {
  return recurse(n + 1) + 1;
}
const hoard: unknown[] = [];
function check(order: Order) {
  throw new RangeError("total\n" + order.total);
}
export default function (msg: any): any {
  switch (msg.text()) {
    case "ok": return { json: hoard.length };
    case "throw": return check({ total: 1 });
    case "string": throw "plain";
    case "async": return (async () => { await 0; msg.missing.member })();
    case "recurse": return recurse(0);
    case "loop": for (;;) Math.abs(1);
    case "caught": for (;;) try { for (;;) Math.abs(1); } catch {}
    case "hoard": for (;;) try { hoard.push(new Uint8Array(1 << 20)); } catch {}
    default: msg.json();
  }
}
`

func TestAnExceptionFailsOnlyItsMessageAndNamesTheLine(t *testing.T) {
	t.Parallel()
	o := open(t, faulty, "{}")
	nested := strings.Repeat("[", 100_000)
	expect(t, o.run(text("ok"), text("throw"), text("string"), text("async"), text("{"), text("recurse"), text(nested),
		text("ok")),
		"payload=0",
		"failed (script error at main.ts:8): RangeError: total 1 at main.ts:8:36, from main.ts:13:26",
		"failed (script error at main.ts:14): uncaught plain at main.ts:14:...",
		"failed (script error at main.ts:15): TypeError: cannot read property 'member' of undefined at main.ts:15:...",
		"failed (script error at main.ts:20): SyntaxError: ...",
		"failed (script error at main.ts:4): RangeError: Maximum call stack size exceeded at main.ts:4:...",
		"failed (script error at main.ts:20): RangeError: Maximum call stack size exceeded at main.ts:20:...",
		"payload=0")
}

func TestManyExceptionsInABatchLeaveTheOtherMessagesAlone(t *testing.T) {
	t.Parallel()
	var messages []transform.Message
	var want []string
	for range 128 {
		messages = append(messages, text("throw"), text("ok"))
		want = append(want, "failed (script error at main.ts:8)...", "payload=0")
	}
	expect(t, open(t, faulty, "{}").run(messages...), want...)
}

func TestLimitsStopAScriptThatCannotCatchThem(t *testing.T) {
	t.Parallel()
	o := open(t, faulty, `{"limits": {"fuel": 20000000, "memory": 8000000}}`)
	expect(t, o.run(text("ok"), text("loop"), text("caught"), text("hoard"), text("ok")),
		"payload=0",
		"failed (out of fuel): ran out of fuel at main.ts:17:...",
		"failed (out of fuel): ran out of fuel at main.ts:18:...",
		"failed (out of memory): ran out of memory at main.ts:19:...",
		"payload=0")
}

func TestTheDefaultLimitsStopAScriptToo(t *testing.T) {
	t.Parallel()
	expect(t, open(t, faulty, "{}").run(text("hoard"), text("loop"), text("ok")),
		"failed (out of memory)...", "failed (out of fuel)...", "payload=0")
}

func TestTheDefaultLimitsGrowWithTheMessage(t *testing.T) {
	t.Parallel()
	o := open(t, `export default (msg) => ({ json: msg.json() })`, "{}")
	for _, element := range []string{`{}`, `{"id":12,"name":"é\n","price":1.25}`} {
		for _, size := range []int{1 << 20, testsize.Pick(100_000, 16<<20)} {
			payload := "[" + strings.Repeat(element+",", size/(len(element)+1)) + "0]"
			expect(t, o.run(text("1"), text(payload), text("2")), "payload=1", "payload="+payload, "payload=2")
		}
	}
}

func TestAScriptThatCannotStartIsRefused(t *testing.T) {
	t.Parallel()
	const handler = "export default () => {};\n"
	for _, c := range []struct{ source, beside, want string }{
		{handler + `throw new Error("early")`, "{}", "Error: early at main.ts:2:"},
		{handler + `await 0; missing()`, "{}", "ReferenceError: missing is not defined at main.ts:2:"},
		{handler + `export function init(c) { throw Error("bad " + c.n) }`, "{}", "Error: bad 7 at main.ts:2:"},
		{handler + `/(/.test("")`, "{}", "main.ts:2:"},
		{handler + `for (const all = [];;) all.push(new Uint8Array(1e6))`, "{}", "ran out of memory at main.ts:2:"},
		{`export default 1`, "{}", "the default export must be a function, not a number in main.ts"},
		{handler, `{"limits": {"memory": 100000}}`, "limits.memory"},
		{handler, `{"grants": {"files": "."}}`, "a script cannot have the grant files"},
	} {
		_, err := tryOpen(t, writeScript(t, c.source), c.beside, `{"n": 7}`)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %s: got %v, want %s", c.source, c.beside, err, c.want)
		}
	}
}

func TestDeployedSourceIsNotBundled(t *testing.T) {
	t.Parallel()
	path := writeScript(t, "export default () => {}")
	a := &artefact.Artefact{Location: path, Content: fmt.Sprintf("export { default } from %q", path)}
	_, err := Runtime{}.Load(context.Background(), a)
	if !errors.Is(err, bundle.ErrNotBundle) {
		t.Errorf("got %v", err)
	}
}

func TestAMistakeNeverDeliversTheOriginal(t *testing.T) {
	t.Parallel()
	o := open(t, calculator, "{}")
	expect(t, o.run(calculation(`void (globalThis.earlier = msg)`, "1")), "unchanged")
	for result, cause := range map[string]string{
		`{json: o.summary}`:                     "json is undefined",
		`{subject: "a", text: o.summary}`:       "text is undefined",
		`[{json: 1}, {data: o.summary}]`:        "data is undefined",
		`{subject: o.route}`:                    "subject is undefined",
		`{headers: o.headers}`:                  "headers is undefined",
		`{data: msg.data, json: o.summary}`:     "json is undefined",
		`Object.assign(msg, {data: o.summary})`: "data is undefined",
		`new (class { get json() {} })`:         "json is undefined",
		`{json: {a: Promise.resolve(1)}}`:       "await it",
		`{headers: Promise.resolve({})}`:        "not a Promise",
		`void (msg.subject = "s")`:              "changed msg.subject",
		`void (msg.json = {})`:                  "changed msg.json",
		`msg.headers.set("A", "b")`:             "changed msg.headers",
		`msg.data.fill(42) && {subject: "s"}`:   "changed msg.data",
		`delete o.card && msg`:                  "which is a copy",
		`delete o.card && {...msg}`:             "which is a copy",
		`earlier`:                               "only during the call",
		`void (async () => o.summary.total)()`:  "'total' of undefined",
		`queueMicrotask(() => o.summary.total)`: "'total' of undefined",
	} {
		expectFailure(t, o.run(calculation(result, `{"card":"4111"}`))[0], cause)
	}
	expect(t, o.run(calculation(`Promise.reject(1).catch((json) => ({json}))`, "0"),
		calculation(`new (class { get json() { return 2 } })`, "0")), "payload=1", "payload=2")
	expect(t, o.run(calculation(`msg`, `{"a": 1.0}`), calculation(`delete o.a && [msg, {json: o}]`, `{"a":1}`)),
		"", " | payload={}")
}

func TestChangedJSONThatIsNotReturnedFailsTheMessage(t *testing.T) {
	t.Parallel()
	o := open(t, calculator, "{}")
	const members = `"card":"4111","id":1790000000123456789,"user":{"pin":1.50},"list":[2,{"a":1}]}`
	large := `{"pad":"` + strings.Repeat("x", 40<<10) + `",` + members
	for _, change := range []string{
		`o.card = "*"`, `o.card += "*"`, `delete o.card`, `o.more = 1`, `o.user.pin = 0`, `o.list.pop()`,
		`o.list.reverse()`, `o.list[1].a++`, `delete o.list[0]`, `o.card = "*", msg.json()`, `msg.json().card = "*"`,
		`Object.defineProperty(o, "card", {enumerable: false})`,
	} {
		for _, result := range []string{`undefined`, `{}`, `{headers: {A: 1}}`, `[{subject: "a"}, {subject: "b"}]`} {
			m := calculation(fmt.Sprintf("(%s, %s)", change, result), "{"+members)
			expectFailure(t, o.run(m)[0], "return { json: value }")
		}
	}
	expectFailure(t, o.run(calculation(`void (o.card = "*")`, large))[0], "return { json: value }")
	for result, want := range map[string]string{
		`(o.card, {subject: "s"})`:                                     "subject=s",
		`(Object.freeze(o), {subject: "s"})`:                           "subject=s",
		`(o.list.push(1), o.list.pop(), {subject: "s"})`:               "subject=s",
		`(Array.from("0123456789", () => msg.json()), {subject: "s"})`: "subject=s",
		`(o.card = "*", {text: msg.text()})`:                           "payload={" + members,
		`(o.card = "*", ctx.reject("no"))`:                             "rejected: no",
	} {
		expect(t, o.run(calculation(result, "{"+members)), want)
	}
}
