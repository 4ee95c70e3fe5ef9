//go:build !slim

package script

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// comparer reads the payload with the engine's JSON reader and with QuickJS's, and rejects it if they differ. Otherwise
// it returns the value twice: written by the engine's writer, and by QuickJS's.
const comparer = `
const attempt = (parse) => { try { return [parse()] } catch (e) { return e.message } };
const attributes = (d) => [d.writable, d.enumerable, d.configurable];
const layout = (o) => [
  [Object.prototype, Array.prototype].indexOf(Object.getPrototypeOf(o)), Object.isExtensible(o),
  Reflect.ownKeys(o).map((name) => [name, attributes(Object.getOwnPropertyDescriptor(o, name))]),
];
const exact = (value) => {
  const layouts = [];
  const text = JSON.stringify(value, (_, v) => {
    if (v && typeof v === "object") layouts.push(layout(v));
    return Object.is(v, -0) || v === Infinity ? String(1 / v) : v;
  });
  return text + JSON.stringify(layouts);
};
export default (msg, ctx) => {
  const own = attempt(() => msg.json()), standard = attempt(() => JSON.parse(msg.text()));
  if (exact(own) !== exact(standard)) return ctx.reject(exact(own) + " instead of " + exact(standard));
  return [{ json: own }, { text: JSON.stringify(own) }];
}`

func sameTwice(result string) bool {
	half := (len(result) - len(" | ")) / 2
	return strings.HasPrefix(result, "payload=") && result == result[:half]+" | "+result[:half]
}

// agrees reports whether the comparer's result is right. It cannot write a payload that was not UTF-8.
func agrees(payload, result string) bool {
	if !utf8.ValidString(payload) {
		return strings.HasPrefix(result, "failed") && strings.Contains(result, "the payload is not valid UTF-8")
	}
	return sameTwice(result)
}

var jsonSamples = []string{
	`{"a":1,"a":2,"":[],"1":{},"__proto__":{"b":true},"é":null,"\u00e9x":false,"toJSON":1}`,
	`[0,-0,-0.0,1.50,0.1,1e3,1E-7,0.000001,123456789012345,1234567890123456789,2147483648,-2147483648,1e400,4.35]`,
	`["\ud83d\ude00","\ud83d","😀","\u0000\b\f\n\r\t\"\\\/"]`, `["` + "\xff\xed\xa0\x80\xc3" + `"]`,
	" [ 1 ,\t{ \"a\" :\r\n2 } ] ", strings.Repeat("[", 70) + strings.Repeat("]", 70),
	`[{"a":1,"b":2},{"a":3,"b":4},{"b":5,"a":6},{"a":7,"a":8},{"b":1,"4294967294":2,"3":4}]`,
	"[" + strings.Repeat(`"a",`, 32) + "{" + strings.Repeat(`"a":[],`, 32) + `"b":1}]`,
	``, `01`, `1.`, `-`, `1e`, `[1,]`, `{"a"}`, `{"a":1,}`, `"a`, `"\`, `"\x"`, "\"\n\"",
	`tru`, `nulls`, "1\x00", "\ufeff1",
}

func jsonValue(depth int) *rapid.Generator[any] {
	decimal := rapid.Custom(func(t *rapid.T) any {
		digits := strconv.FormatInt(rapid.Int64Range(-1e17, 1e17).Draw(t, "whole"), 10)
		return json.Number(digits + rapid.StringMatching(`(\.[0-9]{1,9})?(e-?[0-9]{1,2})?`).Draw(t, "rest"))
	})
	kinds := []*rapid.Generator[any]{
		rapid.Bool().AsAny(), rapid.String().AsAny(), rapid.Float64().AsAny(), rapid.Int32().AsAny(), decimal,
	}
	if depth > 0 {
		inner := jsonValue(depth - 1)
		name := rapid.OneOf(rapid.String(), rapid.StringMatching(`[a-c0-2]{0,30}`))
		kinds = append(kinds, rapid.SliceOf(inner).AsAny(), rapid.MapOf(name, inner).AsAny())
	}
	return rapid.OneOf(kinds...)
}

func TestJSONIsReadAndWrittenAsJavaScriptDoes(t *testing.T) {
	t.Parallel()
	o := open(t, comparer, "{}")
	values := rapid.SliceOfN(jsonValue(2), 5, 20)
	proptest.Check(t, func(r *rapid.T) {
		valid, err := json.Marshal(values.Draw(r, "values"))
		if err != nil {
			r.Fatal(err)
		}
		damaged := []byte(string(valid))
		damaged[rapid.IntRange(0, len(valid)-1).Draw(r, "at")] = rapid.Byte().Draw(r, "byte")
		for _, payload := range []string{string(valid), string(damaged)} {
			if result := o.run(text(payload))[0]; !agrees(payload, result) {
				r.Fatal(result)
			}
		}
	})
}

func TestUnusualValuesAreWrittenAsJavaScriptDoes(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, "{}")
	for _, value := range []string{
		`{a: undefined, b: () => 1, c: Symbol(), d: NaN, e: [undefined, , -Infinity], [Symbol()]: 1}`,
		`{a: undefined, b: 1, c: undefined}`, `[new Date(0), new Number(1), new Map(), Object.create(null)]`,
		`{toJSON: () => 1}`, `new (class { a = 1; get b() { return 2 } })`, `{get a() { return 1 }, 2: 1, 1: 2}`,
		`new Proxy([1], {})`, `["a".repeat(600) + "b".repeat(600), 0.1 + 0.2, 1e21, 2 ** 53, -1.5e-7, 5e-6]`,
	} {
		result := o.run(text("v = " + value + "; return [{json: v}, {text: JSON.stringify(v)}]"))[0]
		if !sameTwice(result) {
			t.Errorf("%s: %s", value, result)
		}
	}
}

func FuzzJSON(f *testing.F) {
	for _, sample := range jsonSamples {
		f.Add(sample)
	}
	o := open(f, comparer, "{}")
	f.Fuzz(func(t *testing.T, payload string) {
		own := *o
		own.tb = t
		// Nesting near the limit of the stack can overflow in one reader only.
		if result := own.run(text(payload))[0]; len(payload) < 1000 && !agrees(payload, result) {
			t.Errorf("%q: %s", payload, result)
		}
	})
}
