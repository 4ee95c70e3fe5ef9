//go:build !slim

package script

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// memberNames has array indexes, which JavaScript sorts, names that only resemble them, and names with a meaning.
var memberNames = []string{
	`"a"`, `"b"`, `"c"`, `"\u0061"`, `""`, `"0"`, `"1"`, `"10"`, `"01"`, `"-1"`, `"2147483648"`, `"4294967294"`,
	`"4294967295"`, `"__proto__"`, `"toJSON"`, `"length"`, `"é"`, `"Ã©"`, `"\ud800"`, `"a\":b"`, `"7 bytes"`,
	`"8 bytes."`, `"8 bytes.."`, `"a name of 23 characters"`, `"a name of 24 characters."`,
	`"a name that is too long for any cache"`,
}

// document generates JSON whose objects often have the same names, or one name twice.
func document(depth int) *rapid.Generator[string] {
	scalar := rapid.OneOf(
		rapid.SampledFrom(memberNames),
		rapid.StringMatching(`null|true|false|-?(0|[1-9][0-9]{0,10})(\.[0-9]{1,7})?`),
		rapid.StringMatching(`"[a-z]{0,34}(\\n|\\"|\\udc00|é|€|\x7f)?[a-z]{0,9}"`),
	)
	if depth == 0 {
		return scalar
	}
	inner := document(depth - 1)
	container := rapid.Custom(func(t *rapid.T) string {
		var values, members []string
		// The parser collects 32 values at a time.
		for i := range rapid.SampledFrom([]int{0, 0, 0, 0, 0, 30, 62}).Draw(t, "padding") {
			values = append(values, fmt.Sprint(i))
			members = append(members, fmt.Sprintf(`"%c%s":%d`, 'a'+i%26, strings.Repeat("x", i/26), i))
		}
		for _, value := range rapid.SliceOfN(inner, 0, 4).Draw(t, "values") {
			values = append(values, value)
			members = append(members, rapid.SampledFrom(memberNames).Draw(t, "name")+":"+value)
		}
		object := "{" + strings.Join(members, ",") + "}"
		forms := []string{object, "[" + strings.Join(values, ",") + "]", "[" + object + " , " + object + "]"}
		return rapid.SampledFrom(forms).Draw(t, "form")
	})
	return rapid.OneOf(container, container, scalar)
}

func TestRepeatedAndSpecialNamesAreReadAsJavaScriptDoes(t *testing.T) {
	t.Parallel()
	o := open(t, comparer, "{}")
	documents := document(3)
	proptest.Check(t, func(r *rapid.T) {
		m := text(documents.Draw(r, "document"))
		for _, result := range o.run(m, m, m) { // the later ones find their names and shapes cached
			if !sameTwice(result) {
				r.Fatal(result)
			}
		}
	})
}

// changer parses [steps, ...document], copies and changes parts as the steps say, and writes them. It uses QuickJS's
// own code if the subject is "standard". The subject "calls" returns which getters, traps and toJSON methods have run.
const changer = `
const names = ["a", "b", "z", "0", "1", "7", "4294967295", "__proto__", "toJSON", "\udc00", Symbol("a")];
const values = [
  () => undefined, () => 1, () => "text", () => NaN, () => Symbol(), () => () => 1, () => new Date(0),
  () => new String("boxed"), () => [1, , 3], () => ({ a: 1, b: [] }), () => "\ud800", () => Uint8Array.of(1),
  () => "ab".repeat(600) + "é".repeat(600), () => "abc".repeat(2000).slice(1, -1), () => JSON.rawJSON("1.0"),
  () => new (class { #hidden = 1; a = this.#hidden }), () => new (class extends Array {})(1, 2),
];
let calls = [];
const noted = (call, result) => { calls.push(call); return result };
const define = (o, name, how) => Reflect.defineProperty(o, name, { enumerable: true, configurable: true, ...how });
const traps = (value) => ({ get: (_, name) => noted(String(name), name === "toJSON" ? value : undefined) });
// later makes the next change, to any container, at the moment when this one is written.
const changes = [
  (o, name, value, later) => define(o, name, { get() { later(); return noted("get", value()) } }),
  (o, name, value) => define(o, name, { value: value(), writable: true }),
  (o, name, value) => define(o, name, { value: value(), enumerable: false }),
  (o, name) => Reflect.deleteProperty(o, name),
  (o) => Object.keys(o).forEach((name) => Reflect.deleteProperty(o, name)),
  (o, name, value) => Object.keys(o).forEach((name) => Reflect.set(o, name, value())),
  (o) => { for (let i = 0; i < 40; i++) define(o, Array.isArray(o) ? i : "n" + i, { value: i, writable: true }) },
  (o) => Reflect.set(o, "length", 0),
  (o) => Reflect.set(o, "length", 9),
  (o) => Object.freeze(o),
  (o, name) => define(o, name, { set() {} }),
  (o, name) => define(o, name, { get() { throw new Error(noted("throw", "thrown")) } }),
  (o, name, value, later) => define(o, "toJSON", { value(key) { later(); return noted(key, value()) } }),
  (o) => Reflect.setPrototypeOf(o, null),
  (o) => Reflect.setPrototypeOf(o, Array.isArray(o) ? Object.prototype : Array.prototype),
  (o, name, value) => Reflect.setPrototypeOf(o, { get [name]() { return noted("inherited", value()) } }),
  (o, name, value) => Reflect.setPrototypeOf(o, Object.create({ toJSON: value })),
  (o, name, value) => Reflect.setPrototypeOf(o, new Proxy({}, traps(value))),
  (o, name) => define(o, name, { value: new Proxy({ a: 1 }, traps()) }),
  () => define(Array.prototype, "toJSON", { value: (key) => noted(key, "array") }),
  () => define(Object.prototype, "toJSON", { value(key) { return noted(key, this) } }),
];
const describe = (o) => [Object.getPrototypeOf(o) === Object.prototype, Reflect.ownKeys(o).map((name) => {
  const d = Object.getOwnPropertyDescriptor(o, name);
  return [String(name), d.writable, d.enumerable, d.configurable];
})].join();
const containersOf = (v) => (v && typeof v === "object" ? [v, ...Object.values(v).flatMap(containersOf)] : []);
export default (msg) => {
  delete Array.prototype.toJSON;
  delete Object.prototype.toJSON;
  if (msg.subject === "calls") return { text: JSON.stringify(calls.splice(0)) };
  const [steps, ...document] = msg.subject === "standard" ? JSON.parse(msg.text()) : msg.json();
  const containers = containersOf(document);
  const copiesAgain = steps.at(-1) % 3 === 1; // not always, because it runs the getters before the writer does
  const pick = (list) => list[(steps.shift() ?? 0) % list.length];
  const nextChange = () => {
    if (steps.length === 0) return () => {};
    const change = pick(changes), operands = [pick(containers), pick(names), pick(values)];
    if (change.length > operands.length) operands.push(nextChange());
    return () => change(...operands);
  };
  // QuickJS spreads member by member into an object that is not empty.
  const spread = (o) => {
    if (msg.subject !== "standard") return { ...o };
    const copy = { first: 1, ...o };
    delete copy.first;
    return copy;
  };
  const copies = containers.slice(1, 3).map(spread);
  containers.splice(2, 0, ...copies);
  while (steps.length > 0) nextChange()();
  if (copiesAgain) copies.push(...containers.slice(0, 6).map(spread));
  const all = [document, copies, copies.map(describe)];
  return msg.subject === "standard" ? { text: JSON.stringify(all) } : { json: all };
}`

// changedObjectsAgree is the property that the changer gives the same results with either JSON.
func changedObjectsAgree(o *opened) func(*rapid.T) {
	documents := document(2)
	steps := rapid.SliceOfN(rapid.SliceOfN(rapid.IntRange(0, 63), 4, 4), 0, 8)
	flatten := strings.NewReplacer("[", "", "]", "", " ", ",")
	return func(r *rapid.T) {
		numbers := flatten.Replace(fmt.Sprint(steps.Draw(r, "steps")))
		own := text(fmt.Sprintf(`[[%s],{"a":%s,"b":[1,{}]},%[2]s]`, numbers, documents.Draw(r, "document")))
		standard := own
		standard.Subject = []byte("standard")
		calls := own
		calls.Subject = []byte("calls")
		results := o.run(own, calls, standard, calls)
		bothThrew := strings.Contains(results[0], "Error: thrown") && strings.Contains(results[2], "Error: thrown")
		if !bothThrew && !sameTwice(results[0]+" | "+results[2]) {
			r.Fatalf("got %s, want %s", results[0], results[2])
		}
		if results[1] != results[3] {
			r.Fatalf("the calls are %s, want %s", results[1], results[3])
		}
	}
}

const oneInstance = `{"limits": {"instances": 1}}`

func TestChangedObjectsAreWrittenAsJavaScriptDoes(t *testing.T) {
	t.Parallel()
	proptest.Check(t, changedObjectsAgree(open(t, changer, oneInstance)))
}

func FuzzChangedObjects(f *testing.F) {
	for _, sample := range jsonSamples[:3] {
		f.Add([]byte(strings.Repeat(sample, 40))) // rapid takes them as random bits
	}
	o := open(f, changer, oneInstance)
	check := rapid.MakeFuzz(changedObjectsAgree(o))
	f.Fuzz(func(t *testing.T, bits []byte) {
		o.tb = t
		check(t, bits)
	})
}

func TestAValueThatContainsItselfFailsTheMessage(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	for _, cycle := range []string{`v = []; v.push(v, v)`, `v = {}; v[1] = v`, `v = {get a() { return [v, v] }}`} {
		expectFailure(t, o.run(text(cycle + "; return {json: v}"))[0], "circular reference")
	}
}

func TestSpreadCopiesNoPrivateFieldAndNoPrototype(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	expect(t, o.run(text(`
		class Mark extends (class { constructor(o) { return o } }) { #mark; static has = (o) => #mark in o }
		const marked = new Mark({a: 1}), {a, ...rest} = {a: 1, b: 2};
		const bare = {__proto__: null, ...{a: 1}};
		return {json: [Mark.has(marked), Mark.has({...marked}), Object.getPrototypeOf(bare), bare, rest]}`,
	)), `payload=[true,false,null,{"a":1},{"b":2}]`)
}

func TestGettersAndInvalidDocumentsDoNotGrowAnInstance(t *testing.T) {
	t.Parallel()
	const script = `export default (msg) => ({ json: { get a() { return [{ ...msg.json() }, 1n, () => 1] } } })`
	o := open(t, script, oneInstance)
	send := func(from, to int) {
		for i := from; i < to; i++ {
			start := fmt.Sprintf(`{"1":[%s{"%0200d":`, strings.Repeat(`"a",`, 40), i)
			expect(t, o.run(text(start+`"b"}]}`), text(start)), `payload={"a":[`+start+`"b"}]},1,null]}`, "failed...")
		}
	}
	send(0, 200)
	before := o.status().Memory
	send(200, 2000)
	if after := o.status(); after.Memory != before || after.Restarts != 0 {
		t.Errorf("%d bytes became %d, with %d restarts", before, after.Memory, after.Restarts)
	}
}

func TestNewNamesDoNotGrowAnInstance(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ length, uses int }{
		"short names, used once": {8, 1}, "long names, used three times": {10_000, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := open(t, `export default (msg) => ({ json: msg.json() })`, oneInstance)
			send := func(from, to int) {
				for i := from; i < to; i++ {
					payload := fmt.Sprintf(`{"a%s":{"b%[1]s":1,"c%[1]s":2}}`, fmt.Sprintf("%0*d", c.length, i))
					for range c.uses {
						expect(t, o.run(text(payload)), "payload="+payload)
					}
				}
			}
			warm := 3 + 2000/c.length
			send(0, warm)
			before := o.status().Memory
			send(warm, 20*warm)
			if after := o.status().Memory; after != before {
				t.Errorf("%d bytes became %d", before, after)
			}
		})
	}
}
