package conf

import (
	"encoding/json"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestJSONHasItsEscapesAndExponents(t *testing.T) {
	t.Parallel()
	notHex := onLine1(`Expected four hexadecimal digits after '\u'`)
	half := onLine1(`Expected both halves of a surrogate pair, as in '\ud83d\ude00'`)
	files{}.check(t, []rule{
		{text: `{"a": "\u0041\u00E9\/\b\f\ud83d\ude00\ufffd"}`, json: "{\"a\":\"Aé/\\b\\f😀\ufffd\"}"},
		{text: `"a" : [{b: 1}, ["\u0041"]]`, json: `{"a":[{"b":1},["A"]]}`},
		{text: `"a": [3.1536e+17, 1.5E3, 2.5e-1]`, json: `{"a":[315360000000000000,1500,0.25]}`},
		{text: `"a": "\u00"`, failure: notHex},
		{text: `"a": "\u+041"`, failure: notHex},
		{text: `"a": "\ud83d"`, failure: half},
		{text: `"a": "\ude00\ud83d"`, failure: half},
	})
}

func TestOtherValuesReadAsInNATSServer(t *testing.T) {
	t.Parallel()
	files{}.check(t, []rule{
		{text: `dir: "C:\files"`, failure: badEscape("f")},
		{text: `"dir" = "C:\bin"`, failure: badEscape("b")},
		{text: `"a": {dir: "C:\bin"}`, failure: badEscape("b")},
		{text: `"dir": C:\bin`, failure: badEscape("b")},
		{text: `"a\u0041": '\u0041', "password": null`, json: `{"a\\u0041":"\\u0041","password":"null"}`},
	})
	const text = `{"a": "\u0041"}`
	if v := ParseLiteral("V", text, nil, option.Position{}); v.Text != text {
		t.Errorf("a variable that was taken literally is %+v", v)
	}
}

func TestValuesHaveTheirNotation(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]option.Notation{
		`"a": null`: option.JSONNotation, `"a":5`: option.JSONNotation, `"a": {b: 1}`: option.JSONNotation,
		`a: null`: option.AmbiguousNotation, `"a": 5m`: option.AmbiguousNotation, `a: 5 k`: option.AmbiguousNotation,
		`"a": "null"`: 0, `"a": NULL`: 0, `a: 5`: 0, `'a': 5`: 0, `"a" = 5`: 0,
		`b: 5m, "a": $b`: option.AmbiguousNotation, `b: "null", "a": $b`: 0, `"b": 1, a: 5`: 0,
	} {
		root, err := Parse("test.conf", []byte(text), nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := root.Fields[len(root.Fields)-1].Value.Notation; got != want {
			t.Errorf("%s has the notation %d, want %d", text, got, want)
		}
	}
}

func TestNotationIsNoChangeOfAValue(t *testing.T) {
	t.Parallel()
	one, _ := Parse("test.conf", []byte(`a: 1k, b: null`), nil, nil)
	other, _ := Parse("test.conf", []byte(`"a": 1000, "b": "null"`), nil, nil)
	if one == nil || !option.Same(one, other) {
		t.Errorf("%+v differs from %+v", one, other)
	}
}

func checkJSONString(t rapid.TB, text string) {
	document, _ := json.Marshal(map[string]string{"a": text})
	var want map[string]string
	if err := json.Unmarshal(document, &want); err != nil {
		t.Fatal(err)
	}
	root, err := Parse("test.json", document, nil, nil)
	if err != nil || root.Fields[0].Value.Text != want["a"] {
		t.Fatalf("%s is read as %+v, %v", document, root, err)
	}
}

func TestAnyJSONStringArrivesUnchanged(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) { checkJSONString(t, rapid.String().Draw(t, "text")) })
}

func FuzzJSONString(f *testing.F) {
	f.Add("<a>&\b\f\x00\u2028😀\xff\\u0041")
	f.Fuzz(func(t *testing.T, text string) { checkJSONString(t, text) })
}
