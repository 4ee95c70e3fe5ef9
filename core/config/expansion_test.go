package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/config/digest"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// setup holds files by path, and environment variables by "$" and their name.
type setup map[string]string

func (s setup) env(name string) (string, bool) {
	text, found := s["$"+name]
	return text, found
}

// write writes the files and a main file to a new folder, and returns the main file's path.
func (s setup) write(t *testing.T, main, text string) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range s {
		if !strings.HasPrefix(name, "$") {
			write(name, text)
		}
	}
	write(main, text)
	return filepath.Join(dir, main)
}

// check parses each text as a main file. A result is the tree as JSON without the switch, or a part of the error.
func (s setup) check(t *testing.T, main string, results map[string]string) {
	t.Helper()
	path := s.write(t, main, "")
	for text, want := range results {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		tree, err := Parse(path, s.env)
		if err != nil {
			got := filepath.ToSlash(strings.ReplaceAll(err.Error(), filepath.Dir(path)+string(filepath.Separator), ""))
			if strings.HasPrefix(want, "{") || !strings.Contains(got, want) {
				t.Errorf("%s\n got: %s\nwant: %s", text, got, want)
			}
			continue
		}
		got := strings.NewReplacer(`"expand_variables":true,`, "", `,"expand_variables":true`, "").
			Replace(string(digest.JSON(tree)))
		if got != want {
			t.Errorf("%s\n got: %s\nwant: %s", text, got, want)
		}
	}
}

const expanding = "expand_variables = true\n"

func TestVariablesInStrings(t *testing.T) {
	t.Parallel()
	s := setup{
		"$A": "a", "$N": "42", "$ON": "true",
		"$LIST": "[1, 2]", "$REF": "$A ${A}", "$QUOTED": `"${A}"`, "$LINE": "l\r\n",
		"secret": "\ufeffs\r\n", "two": "1\n2\n\n", "empty": "\n", "sub/secret": "inner", "padded": "s\n\n",
	}
	for _, extension := range []string{".conf", ".toml"} {
		s["sub/in"+extension], s["on"+extension] = `x = "${A}${file:secret}"`, expanding
	}
	for main, include := range map[string]string{"c.conf": `include "%s.conf"`, "c.toml": `include = "%s.toml"`} {
		s.check(t, main, map[string]string{
			`x = "${A} $${A} ${"`:                      `{"x":"${A} $${A} ${"}`,
			"expand_variables = false\nx = \"${A}\"":   `{"expand_variables":false,"x":"${A}"}`,
			"x = '${A}'\n" + expanding:                 `{"x":"a"}`,
			expanding + `x = ["${A}:${N}", "$${A}"]`:   `{"x":["a:42","${A}"]}`,
			expanding + `x = ["${LIST}", "${REF}"]`:    `{"x":["[1, 2]","$A ${A}"]}`,
			expanding + `x = ["${N}", "${ON}"]`:        `{"x":[42,true]}`,
			expanding + `x = ["${U:-007}","${U:-2m}"]`: `{"x":["007","2m"]}`,
			expanding + `x = "${LINE}${file:secret}"`:  `{"x":"ls"}`,
			expanding + `x = "${file:two}"`:            `{"x":"1\n2\n"}`,
			expanding + "A = 7\nx = \"n${A}\"":         `{"A":7,"x":"n7"}`,
			expanding + "K = '$${A}'\nx = \"${K}\"":    `{"K":"${A}","x":"${A}"}`,

			expanding + fmt.Sprintf(include, "sub/in"):       `{"x":"ainner"}`,
			expanding + fmt.Sprintf(include, "${U:-sub}/in"): `{"x":"ainner"}`,
			fmt.Sprintf(include, "on"):                       "expand_variables must be written as true or false",

			expanding + "\n" + `x = "${U}"`:     main + ":3:1: variable U is not set",
			expanding + `x = "pw${"`:            main + `:2:1: "${" has no closing brace`,
			expanding + `x = "${file:none}"`:    main + ":2:1: open none",
			expanding + `x = "${file:empty}"`:   main + ":2:1: the file empty is empty",
			expanding + `x = "${file:padded}"`:  "has blanks or empty lines around its text",
			expanding + "L = []\nx = \"${L}\"":  main + ":3:1: the key L is no string",
			expanding + `x = { "${A}" = true }`: `the key "${A}" has a reference`,
		})
	}
	s.check(t, "c.conf", map[string]string{
		expanding + "x = $QUOTED":    `{"x":"${A}"}`,
		expanding + "x (\n${A}\n)\n": `{"x":"\na\n"}`,
		expanding + "x = ${A}":       "put the string in quotes",
		"expand_variables = $ON":     "c.conf:1:0: expand_variables must be written as true or false",
	})
}

func TestAReferenceServesAsTheTypeOfItsOption(t *testing.T) {
	t.Parallel()
	s := setup{"$PORT": "4333", "$PING": "2m", "$SIZE": "2kb", "$ON": "true", "$PIN": "123456", "$WAIT": "1.5"}
	for _, main := range []string{"c.conf", "c.toml"} {
		o, report, err := Load(s.write(t, main, expanding+`listen = "${PORT}"
			ping_interval = "${PING}"
			max_payload = "${SIZE}"
			debug = "${ON}"
			server_name = "${ON}"
			authorization = { user = "${PIN}", password = "${PIN}", timeout = "${WAIT}" }`), s.env)
		if err != nil || !report.Clean() {
			t.Fatal(err, report)
		}
		a := o.Authorization
		got := fmt.Sprintln(o.Client.Port, o.Limits.PingInterval, o.Limits.MaxPayload, o.Logging.Debug,
			o.Identity.Name, a.User, a.Password, a.Timeout)
		want := fmt.Sprintln(4333, 2*time.Minute, 2048, true, "true", "123456", "123456", 1500*time.Millisecond)
		if got != want {
			t.Errorf("%s: got %swant %s", main, got, want)
		}
	}
}

func TestAnEmptyVariableIsNoCredential(t *testing.T) {
	t.Parallel()
	s := setup{"$E": "", "$LINE": "\n", "$A": "a"}
	for text, refused := range map[string]bool{
		`authorization = { token = "${E}" }`:                              true,
		`authorization = { Token = "${LINE}" }`:                           true,
		`authorization = { users = [{ user = "u", pass = "${E}" }] }`:     true,
		`cluster = { authorization = { user = "u", password = "${E}" } }`: true,
		`authorization = { token = "${E:-}" }`:                            false,
		`authorization = { token = "${E}${A}" }`:                          false,
		`authorization = { token = "" }`:                                  false,
		`server_name = "${E}"`:                                            false,
	} {
		for _, main := range []string{"c.conf", "c.toml"} {
			_, report, err := Load(s.write(t, main, expanding+text), s.env)
			got := fmt.Sprint(err, report)
			reported := strings.Contains(got, main+":2:") && strings.Contains(got, "is empty, because ${")
			if refused && !reported {
				t.Errorf("%s: %s is not refused: %s", main, text, got)
			}
			if !refused && (err != nil || !report.Clean()) {
				t.Errorf("%s: %s is refused: %s", main, text, got)
			}
		}
	}
}

func TestAnEmptyVariableIsNoCredentialThroughAKey(t *testing.T) {
	t.Parallel()
	s := setup{"$E": ""}
	_, report, err := Load(s.write(t, "c.conf", expanding+"K = '${E}'\nauthorization { token: $K }"), s.env)
	if got := fmt.Sprint(err, report); !strings.Contains(got, `c.conf:3:17: "token" is empty, because ${E} is`) {
		t.Error(got)
	}
}

func TestExpansionIsBounded(t *testing.T) {
	t.Parallel()
	text := expanding + "K0 = 'x'\n"
	for i := range 40 {
		text += fmt.Sprintf("K%d = '${K%d}${K%[2]d}'\n", i+1, i)
	}
	setup{}.check(t, "c.conf", map[string]string{text: "references yield more than 64 MiB"})
}

func TestAValueAddsNoSyntax(t *testing.T) {
	pieces := rapid.SampledFrom([]string{
		"$", "{", "}", "${A}", "$A", `"`, "'", `\`, "#", ",", " ", "\n.", "[", "]", "=", "1", "0",
		"k", "true", "include x",
	})
	const text = expanding + `authorization = { user = "${A}", password = "${file:secret}" }` + "\nport = 1"
	proptest.Check(t, func(t *rapid.T) {
		value := strings.Join(rapid.SliceOfN(pieces, 1, 6).Draw(t, "value"), "")
		main := rapid.SampledFrom([]string{"c.conf", "c.toml"}).Draw(t, "main")
		s := setup{"$A": value, "secret": "<" + value + ">\n", main: text}
		tree, err := ParseFrom(s.inMemory(), main, s.env)
		if err != nil {
			t.Fatal(err)
		}
		o, report := Read(main, tree)
		a := o.Authorization
		if !report.Clean() || a.User != value || a.Password != "<"+value+">" || o.Client.Port != 1 {
			t.Fatalf("got %+v, %v", o.Authorization, report)
		}
	})
}

// inMemory returns a source in which every directory holds the files a and b, and the directory d.
func (s setup) inMemory() syntax.Source {
	source := syntax.NewSource(func(path string) ([]byte, error) {
		if text, found := s[path]; found {
			return []byte(text), nil
		}
		return nil, os.ErrNotExist
	})
	source.List = func(string) ([]string, error) { return []string{"a", "b", "d/"}, nil }
	return source
}

// FuzzExpansion checks that the switch changes nothing in a file without references, in either language.
func FuzzExpansion(f *testing.F) {
	f.Add("x = [include? '*', \"${A}\"]\ny {include [a]}", false)
	f.Add("x = \"${url:file:a}$${\"\n'include?' = '?'\ny = [{'include!' = '*'}]", true)
	f.Fuzz(func(t *testing.T, text string, isTOML bool) {
		main := map[bool]string{false: "c.conf", true: "c.toml"}[isTOML]
		parse := func(on bool) (string, error) {
			s := setup{"$A": "${A}", "a": "k = 1", "b": "l = 2"}
			s[main] = fmt.Sprintf("expand_variables = %t\n%s", on, text)
			tree, err := ParseFrom(s.inMemory(), main, s.env)
			if err != nil {
				return "", err
			}
			tree.Fields = tree.Fields[1:]
			return string(digest.JSON(tree)), nil
		}
		with, errWith := parse(true)
		without, errWithout := parse(false)
		mayDiffer := strings.ContainsAny(text, `$\`) || strings.Contains(strings.ToLower(text), "expand_variables")
		if !mayDiffer && (with != without || (errWith == nil) != (errWithout == nil)) {
			t.Fatalf("with the switch: %s, %v; without: %s, %v", with, errWith, without, errWithout)
		}
	})
}
