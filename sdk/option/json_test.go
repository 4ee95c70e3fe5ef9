package option_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

func TestTreeAsJSON(t *testing.T) {
	at := func(line int) option.Position { return option.Position{File: "c.conf", Line: line, Column: 3} }
	tree := &option.Value{Kind: option.Map, Pos: at(1), Fields: []option.Field{
		{Key: "b", Pos: at(2), Value: &option.Value{Kind: option.String, Pos: at(2), Text: "a\n\"b\""}},
		{Key: "a", Pos: at(3), Value: &option.Value{Kind: option.List, Pos: at(3), List: []*option.Value{
			{Kind: option.Int, Pos: at(4), Int: -7}, {Kind: option.Float, Pos: at(5), Float: 2}, {Kind: option.Bool, Pos: at(6), Bool: true},
		}}},
		{Key: "empty", Pos: at(7), Value: &option.Value{Kind: option.Map, Pos: at(7)}},
		{Key: "when", Pos: at(8), Value: &option.Value{Kind: option.Time, Pos: at(8), Time: time.Unix(0, 5).UTC()}},
	}}
	written := option.WriteJSON(tree)
	read, err := option.ParseJSON("settings", written.Text)
	if err != nil {
		t.Fatal(err)
	}
	var compare func(want, got *option.Value)
	compare = func(want, got *option.Value) {
		if want.Kind == option.Time {
			want = &option.Value{Kind: option.String, Pos: want.Pos, Text: want.Time.Format(time.RFC3339Nano)}
		}
		if where := written.Locate(got.Pos); where != want.Pos {
			t.Errorf("what was written at %v is found at %v", want.Pos, where)
		}
		if want.Kind != got.Kind || want.Text != got.Text || want.Int != got.Int || want.Float != got.Float || want.Bool != got.Bool ||
			len(want.List) != len(got.List) || len(want.Fields) != len(got.Fields) {
			t.Errorf("%+v became %+v", want, got)
			return
		}
		for i := range want.List {
			compare(want.List[i], got.List[i])
		}
		for i := range want.Fields {
			if want.Fields[i].Key != got.Fields[i].Key {
				t.Errorf("the field %q became %q", want.Fields[i].Key, got.Fields[i].Key)
			}
			compare(want.Fields[i].Value, got.Fields[i].Value)
		}
	}
	compare(tree, read)
}

func TestMistakesInJSON(t *testing.T) {
	for text, want := range map[string]string{
		"{\n \"a\": nul}":  "f.json:2",
		"{\"a\": null}":    "null is not a valid setting",
		"{\"a\": 1} {}":    "unexpected data after",
		"[1,\n2\n":         "f.json:2",
		"":                 "EOF",
		"{\"a\": 1e999}":   "range",
		`{"a": {"b": [}}}`: "f.json:1",
	} {
		if _, err := option.ParseJSON("f.json", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestTableAsJSON(t *testing.T) {
	inner := option.NewTable(option.Number("weight").Default(3).Unit("percent"))
	table := option.NewTable(
		option.Text("url").Alias("uri").Required().Doc("Where to ask."),
		option.Text("password").Secret(),
		option.Duration("timeout").Default(2*time.Second),
		option.Listen("listen").Default(option.Address{Host: "a", Port: 1}),
		option.Texts("names").Default([]string{"x"}),
		option.Blocks("targets", inner),
		option.Custom("odd", option.TypeText, func(n *option.Node) int { return len(n.Fields()) }),
	)
	text, err := json.Marshal(table)
	if err != nil {
		t.Fatal(err)
	}
	described := new(option.Table)
	if err := json.Unmarshal(text, described); err != nil {
		t.Fatal(err)
	}
	again, err := json.Marshal(described)
	if err != nil || string(again) != string(text) {
		t.Errorf("described again:\n%s\nwas\n%s\n%v", again, text, err)
	}

	read := func(text string) (*option.Settings, error) {
		v, err := option.ParseJSON("", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		var report option.Report
		return described.Read(option.NewNode("config", option.Position{}, v, &report)), report.Err()
	}
	s, err := read(`{"URI": "u", "odd": {"any": "thing"}, "targets": [{"weight": 5}, {}]}`)
	if err != nil {
		t.Fatal(err)
	}
	if s.String("url") != "u" || s.Duration("timeout") != 2*time.Second || s.Address("listen").Port != 1 ||
		!reflect.DeepEqual(s.Strings("names"), []string{"x"}) || s.Blocks("targets")[0].Int("weight") != 5 || s.Blocks("targets")[1].Int("weight") != 3 {
		t.Errorf("read %v", s)
	}
	if got := string(option.WriteJSON(s.Written()).Text); !strings.Contains(got, `"URI":"u"`) {
		t.Errorf("written is %s", got)
	}
	_, err = read(`{"uro": "u", "targets": [{"weight": "heavy"}], "timeout": true}`)
	for _, want := range []string{`unknown field "uro"`, `missing option "url"`, `"weight"`, `"timeout"`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no complaint about %s: %v", want, err)
		}
	}
	for _, wrong := range []string{
		`{}`, `[{"type": "string"}]`, `[{"name": "a", "type": "string"}, {"name": "b", "aliases": ["a"], "type": "string"}]`,
		`[{"name": "a", "type": "integer", "default": "many"}]`,
	} {
		if err := json.Unmarshal([]byte(wrong), new(option.Table)); err == nil {
			t.Errorf("%s describes options", wrong)
		}
	}
}

func TestJSONKeepsCharactersAndDigits(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`"at&t <a.>"`, "\"Köln \u2028\u2029\x7f😀\"", `"\"\\\b\f\n\r\t\u0000\u001f"`,
		"1790000000123456789", "12345678901234567891", "12.345678901234567891", "1e-400",
	} {
		v, err := option.ParseJSON("", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(option.WriteJSON(v).Text); got != text {
			t.Errorf("%s became %s", text, got)
		}
	}
	if _, err := option.ParseJSON("", []byte("\"\xb0C\"")); err == nil || !strings.Contains(err.Error(), "UTF-8") {
		t.Errorf("Latin-1: %v", err)
	}
}
