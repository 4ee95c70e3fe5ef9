package jsonindex_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/jsonindex"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func decode(v jsonindex.Value) any {
	switch v.Kind() {
	case jsonindex.False, jsonindex.True:
		return v.Kind() == jsonindex.True
	case jsonindex.Number:
		return json.Number(v.Raw())
	case jsonindex.String:
		return string(v.Text())
	case jsonindex.Array:
		elements := []any{}
		for element := range v.Elements() {
			elements = append(elements, decode(element))
		}
		return elements[:v.Len()]
	case jsonindex.Object:
		members := map[string]any{}
		for name, value := range v.Members() {
			members[string(name.Text())] = decode(value)
		}
		return members
	}
	return nil
}

func compare(t interface{ Fatalf(string, ...any) }, text []byte) {
	root, err := new(jsonindex.Document).Parse(text)
	if err != nil && strings.HasPrefix(err.Error(), "nested deeper") {
		return
	}
	if (err == nil) != json.Valid(text) {
		t.Fatalf("%q: %v, but encoding/json disagrees", text, err)
	}
	if err == nil {
		var want any
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&want); err != nil || !reflect.DeepEqual(decode(root), want) {
			t.Fatalf("%q: got %#v, want %#v (%v)", text, decode(root), want, err)
		}
	}
	var back string
	quoted := jsonindex.AppendQuoted(nil, string(text))
	if err := json.Unmarshal(quoted, &back); err != nil || back != string([]rune(string(text))) {
		t.Fatalf("%q is quoted as %s (%v)", text, quoted, err)
	}
}

const sample = ` {"a":[1,-0.5e+3,0,true,false,null,[],{}],"a\u00e9":"\ud83d\ude00\ud800\n\"é","b":{"c":1,"c":2}} `

func TestEditedTextsReadAsInEncodingJSON(t *testing.T) {
	t.Parallel()
	pieces := rapid.SampledFrom(append(strings.Split(`{}[],:"\ue.-+01 `, ""), "", "\xff", "\x00", `\udc00`))
	proptest.Check(t, func(t *rapid.T) {
		piece := pieces.Draw(t, "piece")
		removed := rapid.IntRange(0, 3).Draw(t, "removed")
		for at := range len(sample) - removed {
			compare(t, []byte(sample[:at]+piece+sample[at+removed:]))
			compare(t, []byte(sample[:at]+piece))
		}
	})
}

func TestLimits(t *testing.T) {
	t.Parallel()
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	var d jsonindex.Document
	if _, err := d.Parse([]byte(nested(jsonindex.MaxDepth))); err != nil {
		t.Error(err)
	}
	for want, text := range map[string]string{
		"nested deeper than 256 levels": nested(jsonindex.MaxDepth + 1),
		"more than 2097152 values":      "[" + strings.Repeat("0,", jsonindex.MaxValues) + "0]",
	} {
		if _, err := d.Parse([]byte(text)); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, text []byte) { compare(t, text) })
}

func TestAValueOfAnotherKindHasNoMembersAndNoText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{" 1", " [1]", " null"} {
		root, err := new(jsonindex.Document).Parse([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for range root.Members() {
			t.Errorf("%s has a member", text)
		}
		if start, end := root.Span(); root.Text() != nil || root.ExactText() != nil || start != 1 || end != len(text) {
			t.Errorf("%s has the text %q, from %d to %d", text, root.Text(), start, end)
		}
	}
}
