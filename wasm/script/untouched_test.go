//go:build !slim

package script

import (
	"fmt"
	"math/big"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// calculator returns the value of the expression in the reply subject, in which o is the parsed payload.
const calculator = `export default (msg, ctx) =>
  new Function("msg", "ctx", "o", "return " + msg.reply)(msg, ctx, msg.json())`

func calculation(expression, payload string) transform.Message {
	m := text(payload)
	m.Reply = []byte(expression)
	return m
}

// The two IDs round to the same double.
const numbers = `{"id":1790000000123456789,"next":1790000000123456790,"rate":12.345678901234567891,"huge":1e400,` +
	`"tiny":1e-400,"one":1.0,"price":19.90,"zero":-0}`

func TestNumbersThatArePassedOnKeepTheirDigits(t *testing.T) {
	t.Parallel()
	o, err := tryOpen(t, writeScript(t, calculator), `{"grants": {"state": 1000}}`, `{"id": 1790000000123456791}`)
	if err != nil {
		t.Fatal(err)
	}
	for result, want := range map[string]string{
		`{json: {...o}}`:            numbers,
		`{json: {toJSON: () => o}}`: numbers,
		`{text: JSON.stringify(JSON.parse(msg.text(), (k, v) => v))}`: numbers,
		`ctx.state.set("o", o) ?? {json: ctx.state.get("o").json()}`:  numbers,

		`{json: {moved: [o.next, Number(o.id)]}}`:       `{"moved":[1790000000123456790,1790000000123456789]}`,
		`{json: [...new Set([o.id, o.next, o.id])]}`:    "[1790000000123456789,1790000000123456790]",
		`{json: {[o.id]: "" + o.rate}}`:                 `{"1790000000123456789":"12.345678901234567891"}`,
		`{text: o.id.toString() + o.id.toFixed(1)}`:     "17900000001234567891790000000123456789.0",
		`{text: o.id.toString(16)}`:                     fmt.Sprintf("%x", int64(1790000000123456789)),
		`{json: [BigInt(o.id) + 3n, BigInt(o.one)]}`:    "[1790000000123456792,1]",
		`{json: parseFloat(o.rate)}`:                    "12.345678901234567891",
		`{json: o.id == 1790000000123456789n}`:          "true",
		`{json: [BigInt(o.id) < o.next, o.rate > 12n]}`: "[true,true]",
		`{json: ctx.config.id}`:                         "1790000000123456791",

		`{json: [typeof o.id, o.id == o.next, o.id === msg.json().id, o.id > 0]}`:  `["number",false,true,true]`,
		`{json: [o.price * 2, o.one + 1, o.one === 1, "ab"[o.one], "" + o.price]}`: `[39.8,2,true,"b","19.9"]`,

		`{json: [Math.floor(o.id / 1e9), o.rate.toFixed(2), 1e18 * 2]}`: `[1790000000,"12.35",2000000000000000000]`,
	} {
		t.Run(result, func(t *testing.T) { expect(t, o.run(calculation(result, numbers)), "payload="+want) })
	}
	for result, cause := range map[string]string{
		`{json: -o.id}`:                                        "calculate with BigInt",
		`{json: o.id + 1}`:                                     "calculate with BigInt",
		`{json: Math.abs(o.huge)}`:                             "calculate with BigInt",
		`{text: JSON.stringify(parseInt(o.id))}`:               "calculate with BigInt",
		`{subject: "a." + Math.max(o.id, o.next)}`:             "calculate with BigInt",
		`{json: BigInt(o.tiny)}`:                               "not an integer",
		`new DataView(new ArrayBuffer(8)).setFloat64(0, o.id)`: "a float cannot hold",
	} {
		expectFailure(t, o.run(calculation(result, numbers))[0], cause)
	}
}

var jsonNumber = rapid.StringMatching(
	`-?(0|[1-9][0-9]{0,5}|[1-9][0-9]{13,25})(\.0{0,8}[0-9]{1,22}0{0,2})?([eE][+-]?[0-9]{1,3})?`)

func TestStringAndBigIntOfANumberAreExact(t *testing.T) {
	t.Parallel()
	o := open(t, calculator, "{}")
	proptest.Check(t, func(r *rapid.T) {
		for _, number := range rapid.SliceOfN(jsonNumber, 5, 10).Draw(r, "numbers") {
			want, _ := new(big.Rat).SetString(number)
			for result, exists := range map[string]bool{`{text: String(o)}`: true, `{json: BigInt(o)}`: want.IsInt()} {
				got := o.run(calculation(result, number))[0]
				value, ok := new(big.Rat).SetString(strings.TrimPrefix(got, "payload="))
				if ok != exists || ok && value.Cmp(want) != 0 {
					r.Fatalf("%s of %s is %s", result, number, got)
				}
			}
		}
	})
}

func TestDigitsLastAsLongAsTheirNumber(t *testing.T) {
	t.Parallel()
	o := open(t, `let first, cache = new Map();
		export default (msg) => {
			const ids = msg.json(), last = cache.get("last") ?? 0;
			first ??= ids[0];
			cache.set("last", ids[99]);
			return {json: [first, last]};
		}`, `{"limits": {"memory": 3000000}}`)
	last := "0"
	for round := range 600 { // their digits would fill the memory
		var ids []string
		for n := range 100 {
			ids = append(ids, fmt.Sprintf("179%04d%02d0123456789", round, n))
		}
		expect(t, o.run(text("["+strings.Join(ids, ",")+"]")), "payload=[1790000000123456789,"+last+"]")
		last = ids[99]
	}
}

func TestTextKeepsItsBytesOrTheMessageFails(t *testing.T) {
	t.Parallel()
	o := open(t, calculator, "{}")
	const latin1 = "{\"unit\":\"\xB0C\",\"room\":\"a\"}"
	for _, result := range []string{
		`{json: {...o, card: "***"}}`, `{text: msg.text()}`, `{subject: o.unit}`, `{headers: {Unit: o.unit}}`,
		`{data: new TextEncoder().encode(o.unit)}`, `{text: encodeURIComponent(o.unit)}`,
		`{headers: {Unit: encodeURIComponent(o.unit)}}`,
	} {
		expectFailure(t, o.run(calculation(result, latin1))[0], "the payload is not valid UTF-8")
	}
	for _, result := range []string{`{text: %s}`, `{data: %s}`, `{subject: %s}`, `{headers: {A: %s}}`} {
		expectFailure(t, o.run(calculation(fmt.Sprintf(result, "o.slice(0, 3)"), `"hi😀"`))[0], "lone surrogate")
	}
	expect(t, o.run(calculation(`{subject: o.room, data: msg.data}`, latin1), calculation(`{text: o}`, "\"\ufffd\"")),
		"subject=a payload="+latin1, "payload=\ufffd")

	decoder := open(t, `export default (msg) => ({json: JSON.parse(new TextDecoder().decode(msg.data))})`, "{}")
	expectFailure(t, decoder.run(text(latin1))[0], "not valid UTF-8")

	lenient := open(t, `export default (msg) => {
		console.log(msg);
		try { return {json: {...msg.json(), card: "***"}} } catch { return {data: msg.data.slice(1)} }
	}`, `{"limits": {"timeout": "10m"}}`)
	expect(t, lenient.run(text(latin1), text("\xff\xfe")), "failed...", "payload=\xfe")
}

// anyText draws text that needs no escapes, and is seldom not UTF-8.
var anyText = rapid.Custom(func(t *rapid.T) string {
	valid := rapid.StringMatching(`([ a:\x{a0}\x{feff}\x{fffd}\x{2028}😀]|[^\x00-\x1f"\\]){0,12}`).Draw(t, "text")
	if rapid.IntRange(0, 30).Draw(t, "damage") != 17 {
		return valid
	}
	return valid + rapid.SampledFrom([]string{"\xb0", "\xed\xa0\xbd", "\xc0\x80", "\xf0\x9f"}).Draw(t, "invalid")
})

// anyJSON draws compact JSON, so that equal values have equal bytes.
func anyJSON(t *rapid.T, depth int) string {
	switch rapid.IntRange(0, 2+3*min(depth, 1)).Draw(t, "kind") {
	case 0:
		return jsonNumber.Draw(t, "number")
	case 1:
		return `"` + anyText.Draw(t, "string") + `"`
	case 2:
		return rapid.SampledFrom([]string{
			`null`, `true`, `[]`, `"\ud83d\n\u0000\""`, `{"__proto__":{}}`, `{"toJSON":1.0}`, `{"":-0}`,
		}).Draw(t, "sample")
	case 3:
		return "[" + anyJSON(t, depth-1) + "," + anyJSON(t, depth-1) + "]"
	case 4:
		return strings.Repeat("[", 70) + anyJSON(t, depth-1) + strings.Repeat("]", 70)
	}
	return `{"a` + anyText.Draw(t, "name") + `":` + anyJSON(t, depth-1) + `,"b":` + anyJSON(t, depth-1) + "}"
}

func TestChangingOneMemberLeavesTheRestEqual(t *testing.T) {
	t.Parallel()
	o := open(t, calculator, "{}")
	results := []string{
		`{headers: {...msg.headers, Added: 1}, json: {...o, card: "***"}}`,
		`msg.headers.set("Added", "1") ??
			Object.assign(msg, {data: JSON.stringify({...JSON.parse(msg.text()), card: "***"})})`,
	}
	names := rapid.SliceOfDistinct(rapid.SampledFrom([]string{"A", "a", "Nats-Msg-Id", "__proto__", "get"}), rapid.ID)
	proptest.Check(t, func(r *rapid.T) {
		before, after := `{"a":`+anyJSON(r, 3)+`,"card":`, `,"b":`+anyJSON(r, 3)+"}"
		header := rapid.SampledFrom([]string{"NATS/1.0\r\n", "NATS/1.0 404 No Messages\r\n"}).Draw(r, "status")
		for _, name := range names.Draw(r, "names") {
			for _, value := range rapid.SliceOfN(anyText, 1, 3).Draw(r, "values") {
				header += name + ": " + value + "\r\n"
			}
		}
		want := "header=" + header + "Added: 1\r\n\r\n payload=" + before + `"***"` + after
		for _, result := range results {
			m := calculation(result, before+`"4111"`+after)
			m.Header = []byte(header + "\r\n")
			got := o.run(m)[0]
			if got != want && (utf8.ValidString(want) || !strings.HasPrefix(got, "failed")) {
				r.Fatalf("got %q, want %q", got, want)
			}
		}
	})
	for line, cause := range map[string]string{"no colon": "without a name", "Unit: \xb0C": "not valid UTF-8"} {
		m := calculation(results[0], "{}")
		m.Header = []byte("NATS/1.0\r\n" + line + "\r\n\r\n")
		expectFailure(t, o.run(m)[0], cause)
	}
}
