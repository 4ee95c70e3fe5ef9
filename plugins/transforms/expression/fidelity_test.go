//go:build !slim

package expression_test

import (
	"fmt"
	"math/big"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestNumbersAndBytesAreKeptOrTheExpressionFails(t *testing.T) {
	t.Parallel()
	m := transform.Message{Payload: []byte(`{"id":12345678901234567891,"next":12345678901234567892,"one":1.0,` +
		`"zero":-0,"fine":12.345678901234567891,"huge":1e400,"list":[1.50,1e400],"half":"\ud83d",` +
		"\"unit\":\"\xB0C\",\"other\":\"\xB1C\",\"names\":{\"\xe8\":1,\"\xe9\":2}}")}
	const fails = ""
	for source, want := range map[string]string{
		`{"device": json.id}`:                         `{"device":12345678901234567891}`,
		`[json.fine, json.?huge.orValue(0)]`:          `[12.345678901234567891,1e400]`,
		`json.list.map(n, n) + [json.one]`:            `[1.50,1e400,1.0]`,
		`[string(json.id), uint(json.id)]`:            `["12345678901234567891",12345678901234567891]`,
		`"%s %d".format([json.fine, json.id])`:        `12.345678901234567891 12345678901234567891`,
		`"%% %.1f".format([json.fine])`:               `% 12.3`,
		`"%s".format([[json.one]])`:                   `[1]`,
		`[json.id == json.next, json.id < json.next]`: `[false,true]`,
		`json.id == 12345678901234567891u`:            `true`,
		`json.id in [12345678901234567892u]`:          `false`,
		`json.id in {12345678901234567891u: 1}`:       `true`,
		`[1.5 in json.list, [1.0] == [json.one]]`:     `[true,true]`,
		`{"a": 1} == {"a": json.one}`:                 `true`,
		`[json.list[json.one], int(json.fine)]`:       `[1e400,12]`,
		`[-json.one, type(json.id) == double]`:        `[-1,true]`,
		`[json.zero, json.zero == 0]`:                 `[-0,true]`,
		`json.unit`:                                   "\xB0C",
		`json.unit == json.other`:                     `false`,
		`json.names.with({})`:                         "{\"\xe8\":1,\"\xe9\":2}",
		`int(json.id)`:                                fails,
		`"%s".format([[json.id]])`:                    fails,
		`{"unit": json.unit}`:                         fails,
		`json.unit.lowerAscii()`:                      fails,
		`json.half`:                                   fails,
	} {
		got, err := evaluate(source, m)
		if want == fails && err == nil || want != fails && (err != nil || got != want) {
			t.Errorf("%s = %q, %v; want %q", source, got, err, want)
		}
	}
}

var anyNumber = rapid.StringMatching(`-?(0|[1-9][0-9]{0,24})(\.[0-9]{1,24})?([eE][-+]?[0-9]{1,3})?`)

func TestChangingOneMemberLeavesTheRestEqual(t *testing.T) {
	t.Parallel()
	piece := rapid.SampledFrom([]string{"", "a", "ö", "😀", "\xB0", `\ud83d`, `\u0026`, `\n`, `\/`})
	text := rapid.Custom(func(t *rapid.T) string { return `"` + piece.Draw(t, "a") + piece.Draw(t, "b") + `"` })
	proptest.Check(t, func(t *rapid.T) {
		value := rapid.OneOf(anyNumber, text).Draw(t, "value")
		rest := fmt.Sprintf(`%s:%s,"deep":[{"n":%[2]s}]}`, text.Draw(t, "name"), value)
		got, err := evaluate(`json.with({"card": "***"})`, transform.Message{Payload: []byte(`{"card":1,` + rest)})
		if want := `{"card":"***",` + rest; got != want || err != nil {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	})
}

func TestNumbersOfAPayloadCompareExactly(t *testing.T) {
	t.Parallel()
	near := rapid.StringMatching(`-?(922337203685477580[0-9](\.[05])?|9\.22337203685477580[0-9]e18|0\.0|[12]e-?400)`)
	numbers := rapid.OneOf(anyNumber, near, near)
	proptest.Check(t, func(t *rapid.T) {
		a, b := numbers.Draw(t, "a"), numbers.Draw(t, "b")
		x, _ := new(big.Rat).SetString(a)
		y, _ := new(big.Rat).SetString(b)
		m := transform.Message{Payload: fmt.Appendf(nil, "[%s,%s]", a, b)}
		got, err := evaluate(`json[0] == json[1] ? 0 : json[0] < json[1] ? -1 : 1`, m)
		if want := fmt.Sprint(x.Cmp(y)); got != want {
			t.Fatalf("got %s, %v; want %s", got, err, want)
		}
	})
}
