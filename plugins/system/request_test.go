package system

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestFilter(t *testing.T) {
	own := Identity{Name: "n1", Cluster: "east", Host: "10.0.0.1", Tags: []string{"a:b", "c"}, Domain: "D"}
	for text, want := range map[string]bool{
		`{}`: true, `{"server_name":"n"}`: true, `{"server_name":"N"}`: false, `{"server_name":"n1","exact_match":true}`: true,
		`{"server_name":"n","exact_match":true}`: false, `{"cluster":"as"}`: true, `{"cluster":"west"}`: false,
		// The same text is held against each name by itself.
		`{"server_name":"n1","cluster":"n1"}`: false, `{"host":"10.0"}`: true, `{"host":"10.0","exact_match":true}`: false,
		`{"tags":[]}`: true, `{"tags":["A:B "]}`: true, `{"tags":["c","d"]}`: false, `{"domain":"D"}`: true, `{"domain":"d"}`: false,
	} {
		var f filter
		if err := json.Unmarshal([]byte(text), &f); err != nil {
			t.Fatal(err)
		}
		if f.selects(&own) != want {
			t.Errorf("%s: %v", text, !want)
		}
	}
}

func TestJoined(t *testing.T) {
	text, err := json.Marshal(mergedJSON{map[string]int{"a": 1}, map[string]string{"b": "}{"}})
	if err != nil || string(text) != `{"a":1,"b":"}{"}` {
		t.Errorf("%s, %v", text, err)
	}
}

// What is taken apart is the subject, whatever it looks like.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"$SYS.REQ.SERVER.PING", "$SYS.REQ.SERVER.PING.VARZ", "$SYS.REQ.ACCOUNT.A.CONNZ", "$SYS.DEBUG.SUBSCRIBERS", "$SYS.REQ.USER.a.b.INFO", "", "....",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, subject string) {
		kind, about, name := parseSubject(subject)
		tokens := strings.Split(subject, ".")
		switch {
		case len(tokens) == 3 && tokens[1] == kindDebug:
			if kind != kindDebug || about != "" || name != tokens[2] {
				t.Errorf("%q is %q %q %q", subject, kind, about, name)
			}
		case len(tokens) >= 5:
			if !strings.HasSuffix(subject, kind+"."+about+"."+name) {
				t.Errorf("%q is %q %q %q", subject, kind, about, name)
			}
		case name != "":
			t.Errorf("%q has the name %q", subject, name)
		}
	})
}
