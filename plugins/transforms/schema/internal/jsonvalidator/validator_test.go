package jsonvalidator

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func compile(text string) (*Validator, error) {
	return Compile(text, func(string) (string, error) { return "", fs.ErrNotExist }, false, nil)
}

func mustCompile(t *testing.T, text string) *Validator {
	t.Helper()
	v, err := compile(text)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return v
}

func TestReasonsNameTheMemberAndTheKeyword(t *testing.T) {
	t.Parallel()
	v := mustCompile(t, `{"$schema": "http://json-schema.org/draft-07/schema#",
		"additionalProperties": false, "propertyNames": {"maxLength": 9}, "properties": {
		"a/b": {"type": "integer"}, "mail": {"format": "email"}, "card": {"pattern": "^4"}, "no": false,
		"items": {"items": {"$ref": "#/definitions/item"}}, "state": {"enum": ["new", "paid"]},
		"note": {"anyOf": [{"type": "null"}, {"$ref": "#/definitions/item"}]}, "x": {"not": {}}},
		"definitions": {"item": {"required": ["n"], "properties": {"n": {"minimum": 1}}}}}`)
	for payload, want := range map[string]string{
		`{"a/b": 1.5}`:                    "/a~1b: type: got number, want integer",
		`{"mail": "secret"}`:              "/mail: format: not a valid email",
		`{"card": "secret"}`:              "/card: pattern: does not match ^4",
		`{"no": 1}`:                       "/no: false: not allowed",
		`{"x": 1}`:                        "/x: not: matches a forbidden schema",
		`{"z": 1, "y": 1}`:                "/y: additionalProperties: not allowed",
		`{"items": [{"n": 1}, {"n": 0}]}`: "/items/1/n: minimum: got 0, want 1",
		`{"items": [{}]}`:                 "/items/0: required: missing property 'n'",
		`{"state": 1, "x": 1}`:            "/state: enum: value must be one of 'new', 'paid'",
		`{"a/b": 1, "a/b": "last"}`:       "/a~1b: type: got string, want integer",
		`{"a/b": 1e1001}`:                 "a number has more than 1000 digits or an exponent beyond 1000",
		``:                                "not JSON: unexpected end after 0 bytes",

		`{"note": {"n": 0}}`: "/note: anyOf: no alternative matches; nearest: /note/n: minimum: got 0, want 1",
		`{"items": [` + strings.Repeat(`{"n": 1},`, 50_000) + `{"n": 0}]}`: "/items/50000/n: minimum: not satisfied",
	} {
		if err := v.Validate([]byte(payload)); err == nil || err.Error() != want {
			t.Errorf("%.60s: %v, want %s", payload, err, want)
		}
	}
}

func TestMistakesInASchemaAreNamed(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"{\n  \"type\": object}":             "line 2, column 11: not JSON",
		`{"properties": {"a": {"type": 1}}}`: "not a valid JSON Schema: /properties/a/type: anyOf",
		`{"pattern": "(?=a"}`:                "/pattern: format: not a valid regex: error parsing regexp",
		`{"$ref": "#/$defs/none"}`:           `"#/$defs/none" not found`,
		`{"$ref": "../a.json"}`:              `cannot load "../a.json"`,
		`{"minimum": 1e999999}`:              "exponent beyond 1000",
		`{"$schema": "` + rootURL + `"}`:     "$schema must name draft",

		`{"allOf": [` + strings.Repeat("{},", maxSubschemas) + `{}]}`: "more than 10000 subschemas",
		`{"enum": [` + strings.Repeat("1,", maxValues) + `1]}`:        "more than 50000 values",
	} {
		if _, err := compile(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v, want %s", text, err, want)
		}
	}
}

func TestHostileInputStopsAtTheCostLimit(t *testing.T) {
	t.Parallel()
	doubling := func(keyword string) string {
		text := `{"$ref": "#/$defs/0", "$defs": {"40": {"type": "string"}`
		for i := range 40 {
			text += fmt.Sprintf(`, "%d": {%q: [{"$ref": "#/$defs/%d"}, {"$ref": "#/$defs/%[3]d"}]}`, i, keyword, i+1)
		}
		return text + "}}"
	}
	nested := strings.Repeat("[", 60) + "1" + strings.Repeat("]", 60)
	const twice = `"allOf": [{"items": %[1]s}, {"items": %[1]s}]`
	for schema, payload := range map[string]string{
		doubling("allOf"): `"a"`,
		doubling("anyOf"): `1`,

		fmt.Sprintf(`{`+twice+`}`, `{"$ref": "#"}`):                                  nested,
		fmt.Sprintf(`{"$dynamicAnchor": "a", `+twice+`}`, `{"$dynamicRef": "#a"}`):   nested,
		`{"allOf": [{"unevaluatedItems": {"$ref": "#"}}, {"items": {"$ref": "#"}}]}`: nested,

		`{"pattern": "(a|aa){1,900}b"}`:  `"` + strings.Repeat("a", 100_000) + `"`,
		`{"items": {"multipleOf": 0.7}}`: "[" + strings.Repeat("1e999,", 5000) + "1]",
	} {
		if err := mustCompile(t, schema).Validate([]byte(payload)); !errors.Is(err, ErrCostLimit) {
			t.Errorf("%.60s: %v, want the cost limit", schema, err)
		}
	}
	large := "[" + strings.Repeat("1,", 500_000) + "1]"
	if err := mustCompile(t, `{"items": {"type": "integer", "minimum": 0}}`).Validate([]byte(large)); err != nil {
		t.Errorf("a valid payload of 1 MB: %v", err)
	}
}

// compare requires that the walk, where it decides, agrees with the library on the library's own parse of a payload.
func compare(t interface{ Fatalf(string, ...any) }, v *Validator, schema string, payload []byte) {
	w := new(walker)
	root, err := w.parse(payload)
	if err != nil {
		return
	}
	walked, err := w.run(v, root)
	if err != nil {
		return
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(payload))
	if err != nil {
		t.Fatalf("%s: %v", payload, err)
	}
	want := v.root.schema.Validate(document)
	if walked != undecided && (walked == valid) != (want == nil) {
		t.Fatalf("%s on %s: the walk says %d at %q, the library %v", schema, payload, walked, w.fault.keyword, want)
	}
	if got := v.Validate(payload); (got == nil) != (want == nil) && !errors.Is(got, ErrCostLimit) {
		t.Fatalf("%s on %s: %v, the library %v", schema, payload, got, want)
	}
}

var (
	scalars = []string{
		`null`, `true`, `false`, `0`, `-0`, `1`, `1.0`, `2`, `2.5`, `1e2`, `0.3`, `0.30000000000000001`,
		`9007199254740993`, `""`, `"a"`, `"\u0061"`, `"é"`, `"ab"`, `"1"`, `"a@b.example"`,
	}
	// In keywords, @ stands for a subschema, ~ for any value and ^ for a scalar.
	keywords = []string{
		`"type": "integer"`, `"type": ["string", "null"]`, `"type": ["number", "boolean"]`, `"type": "object"`,
		`"type": "array"`, `"const": ~`, `"enum": [^, [~], {"a": ~}]`, `"format": "email"`, `"format": "regex"`,
		`"minimum": 0.3`, `"maximum": 9007199254740992`, `"maximum": 1`, `"exclusiveMinimum": 0.3`,
		`"exclusiveMaximum": 2`, `"multipleOf": 2`, `"multipleOf": 0.1`, `"minLength": 2`, `"maxLength": 1`,
		`"pattern": "^a"`, `"minItems": 2`, `"maxItems": 1`, `"uniqueItems": true`, `"items": @`,
		`"items": [@], "additionalItems": @`, `"additionalItems": false`, `"prefixItems": [@, @]`, `"contains": @`,
		`"contains": @, "minContains": 0, "maxContains": 1`, `"contains": @, "minContains": 2`,
		`"minProperties": 2`, `"maxProperties": 1`, `"required": ["a"]`, `"properties": {"a": @, "b": @}`,
		`"patternProperties": {"^a": @}`, `"additionalProperties": @`, `"additionalProperties": false`,
		`"propertyNames": @`, `"dependencies": {"a": ["b"], "b": @}`, `"dependentRequired": {"b": ["ab"]}`,
		`"dependentSchemas": {"a": @}`, `"unevaluatedProperties": @`, `"unevaluatedItems": @`, `"not": @`,
		`"allOf": [@, @]`, `"anyOf": [@, @]`, `"oneOf": [@, @]`, `"if": @, "then": @`, `"if": @, "then": @, "else": @`,
		`"$ref": "#"`, `"$ref": "urn:inner"`, `"$dynamicRef": "#node"`, `"$recursiveRef": "#"`,
	}
	drafts = []string{"draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12", "draft/2020-12"}
)

// expand replaces the placeholders of a template.
func expand(t *rapid.T, template string, depth int) string {
	var text strings.Builder
	for i, c := range template {
		var choices []string
		switch {
		case c == '^' && template[max(i-1, 0)] != '"', c == '~' && depth == 0:
			text.WriteString(rapid.SampledFrom(scalars).Draw(t, "scalar"))
			continue
		case c == '~':
			choices = []string{
				`^`, `^`, `[]`, `[~]`, `[~, ~, ~]`, `{}`, `{"a": ~}`, `{"b": ~, "a": ~}`, `{"ab": ~, "b": ~}`,
				`{"a": ~, "\u0061": ~}`,
			}
		case c == '@' && depth == 0:
			choices = []string{`{}`, `{"not": {}}`, `{"type": "string"}`, `{"minimum": 1}`}
		case c == '@':
			choices = []string{"{" + strings.Join(someKeywords.Draw(t, "keywords"), ", ") + "}"}
		default:
			text.WriteRune(c)
			continue
		}
		text.WriteString(expand(t, rapid.SampledFrom(choices).Draw(t, "choice"), max(depth-1, 0)))
	}
	return text.String()
}

var someKeywords = rapid.Custom(func(t *rapid.T) []string {
	return rapid.Permutation(keywords).Draw(t, "order")[:rapid.IntRange(1, 3).Draw(t, "count")]
})

func TestTheWalkAgreesWithTheLibrary(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		draft := rapid.SampledFrom(drafts).Draw(t, "draft")
		anchor := `"$dynamicAnchor": "node"`
		if draft == "draft/2019-09" {
			anchor = `"$recursiveAnchor": true`
		}
		payloads := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) string { return expand(t, "~", 3) }), 20, 20).
			Draw(t, "payloads")
		for range 5 {
			schema := expand(t, fmt.Sprintf(`{"$schema": "http://json-schema.org/%s/schema#", %s, "allOf": [@],
				"definitions": {"inner": {"id": "urn:inner", "$id": "urn:inner", %[2]s, "allOf": [@]}}}`,
				draft, anchor), 2)
			v, err := compile(schema)
			if err != nil {
				continue // the draft has another form of some keyword
			}
			for _, payload := range payloads {
				compare(t, v, schema, []byte(payload))
			}
		}
	})
}

func TestMetaschemasValidateSchemas(t *testing.T) {
	t.Parallel()
	for _, draft := range drafts {
		schema := fmt.Sprintf(`{"$ref": "https://json-schema.org/%s/schema"}`, draft)
		v := mustCompile(t, schema)
		for leaf, isValid := range map[string]bool{`{"minimum": 1}`: true, `{"minimum": "1"}`: false} {
			payload := []byte(strings.Repeat(`{"not": `, 20) + leaf + strings.Repeat("}", 20))
			compare(t, v, schema, payload)
			if err := v.Validate(payload); (err == nil) != isValid {
				t.Errorf("%s: %s: %v", draft, leaf, err)
			}
		}
	}
}

func FuzzValidate(f *testing.F) {
	f.Add(`{"properties": {"a": {"items": {"$ref": "#"}, "uniqueItems": true}}}`, []byte(`{"a": [1, {"a": [1e0, 1]}]}`))
	f.Add(`{"oneOf": [{"multipleOf": 0.5}, {"pattern": "a+"}], "unevaluatedItems": false}`, []byte(`1.5`))
	f.Fuzz(func(t *testing.T, schema string, payload []byte) {
		if v, err := compile(schema); err == nil {
			compare(t, v, schema, payload)
		}
	})
}

func TestPatternsAreJavaScripts(t *testing.T) {
	t.Parallel()
	decimal := mustCompile(t, `{"pattern": "^(?!^[-+.]*$)[+-]?0*\\d*\\.?\\d*$"}`) // as pydantic writes it
	names := mustCompile(t, `{"patternProperties": {"(?<!x)\\u0020": false}}`)
	for _, test := range []struct {
		v              *Validator
		valid, invalid string
	}{{decimal, `"12.50"`, `"+."`}, {names, `{"x y": 1}`, `{"a b": 1}`}} {
		if err := test.v.Validate([]byte(test.valid)); err != nil || test.v.Validate([]byte(test.invalid)) == nil {
			t.Errorf("want %s accepted and %s rejected: %v", test.valid, test.invalid, err)
		}
	}
}

func TestMatchWithoutAVerdictRejectsThePayload(t *testing.T) {
	t.Parallel()
	v := mustCompile(t, `{"items": {"not": {"pattern": "^(a|a?)+\\1(?<!b)$"}}}`)
	for length, count := range map[int]int{100: 1, 16: 2000} {
		payload := "[" + strings.Repeat(`"`+strings.Repeat("a", length)+`!",`, count) + `"!"]`
		if err := v.Validate([]byte(payload)); !errors.Is(err, ErrCostLimit) {
			t.Errorf("%d strings of %d bytes: %v", count, length, err)
		}
	}
}
