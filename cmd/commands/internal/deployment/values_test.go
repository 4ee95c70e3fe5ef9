package deployment

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/cmd/commands/internal/oci"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var testBlock = option.NewTable(option.Switch("clock"), option.Size("state"), option.Number("fuel"),
	option.TextOrList("kv"), option.Text("label"))

func decode(t rapid.TB, value any) (decoded any) {
	encoded, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(encoded, &decoded)
	}
	if err != nil {
		t.Fatalf("%s: %v", value, err)
	}
	return decoded
}

func TestMembersInEachSyntax(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"clock":                       `{"clock": true}`,
		"clock=false, state = 1MB":    `{"clock": false, "state": "1MB"}`,
		"fuel=1000,label=12,kv=2024":  `{"fuel": 1000, "label": "12", "kv": "2024"}`,
		`kv=[a, b],clock`:             `{"kv": ["a", "b"], "clock": true}`,
		`kv="a,b",state=null`:         `{"kv": "a,b", "state": null}`,
		`{"clock": null, "kv": []}`:   `{"clock": null, "kv": []}`,
		`{ clock: true, state: 1KB }`: `{"clock": true, "state": 1024}`,
	} {
		got, err := parseMembers([]string{text}, testBlock)
		if err != nil || !reflect.DeepEqual(decode(t, got), decode(t, json.RawMessage(want))) {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "state", "clock,", "kv=[a", "{", "{} extra: 1", "{kv: $HOME}", "{include 'x'}", "kv=a,kv=b",
	} {
		if got, err := parseMembers([]string{text}, testBlock); err == nil {
			t.Errorf("%q: got %s", text, got)
		}
	}
}

func TestAnyListSurvivesAsJSON(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		items := rapid.SliceOfN(rapid.StringOf(rapid.RuneFrom([]rune(`ab.>*,=[]{}"\ $é`))), 1, 5).Draw(t, "items")
		encoded, err := json.Marshal(items)
		if err != nil {
			t.Fatal(err)
		}
		list, err := parseList([]string{string(encoded), "x, y"})
		if err != nil || !slices.Equal(list, slices.Concat(items, []string{"x", "y"})) {
			t.Fatalf("list %q, %v", list, err)
		}
		block, err := parseMembers([]string{"clock,kv=" + string(encoded) + ",fuel=1"}, testBlock)
		if err != nil || len(block) != 3 || !reflect.DeepEqual(decode(t, block["kv"]), decode(t, items)) {
			t.Fatalf("block %s, %v", block, err)
		}
	})
}

func TestShareIsAPercentageOrAFraction(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]float64{"0": 0, "0%": 0, "0.25": 0.25, "50%": 0.5, "100%": 1} {
		if got, err := parseShare(text); got != want || err != nil {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "1", "5", "-1%", "101%", "NaN", "NaN%"} {
		if got, err := parseShare(text); err == nil {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func FuzzFlagValues(f *testing.F) {
	for _, seed := range []string{
		"a.>,b", `["a"]`, "clock,kv=[a,b]", `{"a": [1]}`, "{ a: 1KB }", "5%", "oci://localhost:5000/a/b:1",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if list, err := parseList([]string{text}); err == nil && list == nil {
			t.Error("a list would be sent as null")
		}
		if block, err := parseMembers([]string{text}, testBlock); err == nil {
			if _, err := json.Marshal(block); err != nil {
				t.Errorf("members: %v", err)
			}
		}
		if literal, err := parseLiteral(text); err == nil && !json.Valid(literal) {
			t.Errorf("not JSON: %s", literal)
		}
		if share, err := parseShare(text); err == nil && !(share >= 0 && share <= 1) {
			t.Errorf("share %v", share)
		}
		if r, err := oci.Open(text, oci.Options{}); err == nil && !strings.HasPrefix(r.String(), oci.Scheme) {
			t.Errorf("reference %s", r)
		}
	})
}
