package interpolate

import (
	"errors"
	"io/fs"
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// texts holds variables by name, and files by "/" and their path.
type texts map[string]string

func (m texts) Variable(name string) (string, bool, error) {
	text, found := m[name]
	return text, found, nil
}

func (m texts) File(path string) (string, error) {
	if text, found := m["/"+path]; found {
		return text, nil
	}
	return "", fs.ErrNotExist
}

var world = texts{
	"A": "a", "EMPTY": "", "REF": "${A}", "ODD": `a@b/c$d#e"f +`, "DIR": "dir", "/dir/my key": "k:1", "/${A}/a": "r",
}

func TestReferencesAreReplaced(t *testing.T) {
	for text, want := range map[string]string{
		"x${A}y${A}${A}":                "xayaa",
		"${EMPTY}":                      "",
		"${A:-d} ${EMPTY:-d} ${NONE:-}": "a d ",
		"${NONE:-nats://h:1/:-$A}":      "nats://h:1/:-$A",
		"${REF}":                        "${A}",
		"${url:ODD}":                    "a%40b%2Fc%24d%23e%22f%20%2B",
		"${url:NONE:-a b}":              "a%20b",
		"${file:dir/my key}":            "k:1",
		"${url:file:dir/my key}":        "k%3A1",
		"${url:-u}${file:-f}":           "uf",
		"$${A} $$${A} $${":              "${A} $${A} ${",
		"${NONE:-$}${A}":                "$a",
		"$SYS.> $2a$11$x $A $$ {A} }":   "$SYS.> $2a$11$x $A $$ {A} }",
	} {
		if got, err := Expand(text, world); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestBadReferencesAreRefused(t *testing.T) {
	for want, list := range map[error][]string{
		ErrUnset:        {"${NONE}", "${url:NONE}", "${a}"},
		ErrUnterminated: {"${", "${A}${A"},
		fs.ErrNotExist:  {"${file:none}", "${url:file:none}"},
		ErrMalformed: {
			"${}", "${ A }", "${1}", "${A-d}", "${A:?}", "${A:=d}", "${A:-${A}}", "${env:A}",
			"${file:}", "${url:url:A}",
		},
	} {
		for _, text := range list {
			if got, err := Expand(text, world); !errors.Is(err, want) {
				t.Errorf("%s: got %q, %v; want %v", text, got, err, want)
			}
		}
	}
}

func TestPathOfAFileTakesVariables(t *testing.T) {
	for text, want := range map[string]string{
		"${file:${DIR}/my key}":                  "k:1",
		"${url:file:${DIR}/my ${NONE:-key}}":     "k%3A1",
		"${file:${EMPTY:-dir}/my key}}${A}$${A}": "k:1}a${A}",
		"${file:${REF}/${A}}":                    "r",
	} {
		if got, err := Expand(text, world); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
	for text, want := range map[string]error{
		"${file:${NONE}/my key}":      ErrUnset,
		"${file:${EMPTY}dir/my key}":  ErrEmpty,
		"${file:${NONE:-}dir/my key}": ErrEmpty,
		"${file:${DIR}/my key":        ErrUnterminated,
		"${file:${file:dir/my key}}":  ErrMalformed,
		"${file:${url:DIR}/my key}":   ErrMalformed,
		"${file:${NONE:-${DIR}}/a}":   ErrMalformed,
		"${file:$${A}/a}":             ErrMalformed,
		"${file:{A}/a}":               ErrMalformed,
	} {
		if got, err := Expand(text, world); !errors.Is(err, want) {
			t.Errorf("%s: got %q, %v; want %v", text, got, err, want)
		}
	}
}

func escape(text string) string { return strings.ReplaceAll(text, "${", "$${") }

func TestAnyValueArrivesUnchanged(t *testing.T) {
	text := rapid.StringOf(rapid.RuneFrom([]rune("${}:-A%@/#+ \"\\\né")))
	proptest.Check(t, func(t *rapid.T) {
		value, around := text.Draw(t, "value"), text.Draw(t, "around")+"."
		got, err := Expand(escape(around)+"${A}"+escape(around), texts{"A": value})
		if want := around + value + around; err != nil || got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
		got, _ = Expand("nats://u:${url:A}@host", texts{"A": value})
		u, err := url.Parse(got)
		if err != nil {
			t.Fatal(err)
		}
		if password, _ := u.User.Password(); password != value || u.Host != "host" {
			t.Fatalf("%s has the password %q", got, password)
		}
	})
}

func FuzzExpand(f *testing.F) {
	for _, seed := range []string{"${A}", "$$${A}${", "${url:file:dir/my key}x${NONE:-}", "${A:-${A}}"} {
		f.Add(seed)
	}
	f.Add("${file:${DIR}/my ${NONE:-key}}")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Expand(text, world); !Contains(text) && (err != nil || got != text) {
			t.Fatalf("a text without references became %q, %v", got, err)
		}
		if got, err := Expand(escape(text), texts{}); err != nil || got != text {
			t.Fatalf("the escaped text became %q, %v", got, err)
		}
	})
}
