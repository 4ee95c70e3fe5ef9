//go:build integration

package howto

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestScenariosAreDocumented(t *testing.T) {
	t.Parallel()
	// Read requires a section with commands, and Follow fails a test that leaves one of them out.
	t.Run("spec 10 #5 each scenario's test follows its page", func(t *testing.T) {
		files, _ := filepath.Glob("../../*/*/*_test.go")
		var sources []string
		for _, file := range files {
			sources = append(sources, read(t, file))
		}
		index := read(t, filepath.Join(Pages, "README.md"))
		for n := 1; n <= 25; n++ {
			page := filepath.Base(Read(t, n).page)
			if !strings.Contains(index, fmt.Sprintf("](%s#%d-", page, n)) {
				t.Errorf("the index has no link to scenario %d in %s", n, page)
			}
			name, call := fmt.Sprintf("t.Run(\"spec %d scenario %d ", 10, n), fmt.Sprintf("howto.Follow(t, %d)", n)
			followed := false
			for _, source := range sources {
				followed = followed || strings.Contains(source, name) && strings.Contains(source, call)
			}
			if !followed {
				t.Errorf("no test of scenario %d calls %s", n, call)
			}
		}
	})
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// recorder collects a test's errors and cleanups.
type recorder struct {
	testing.TB
	errors   []string
	cleanups []func()
}

func (r *recorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func (r *recorder) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

func TestFollowReportsWhatTheTestLeftOut(t *testing.T) {
	t.Parallel()
	r := &recorder{TB: t}
	s := Follow(r, 3)
	d := s.Dir(t)
	d.File("single.conf")
	d.Script("single.conf") // its output is not checked
	r.cleanups[0]()
	if want := len(s.own) - 1; len(r.errors) != want && !subtestsFiltered() {
		t.Errorf("want %d errors, got %q", want, r.errors)
	}
}

func TestOnlyPortsAndPathsAreReplaced(t *testing.T) {
	t.Parallel()
	d := new(Scenario).Dir(t)
	d.Relocate("/etc/a", "b")
	got := d.localize("-p 4222 host:4222 (8222) /etc/a max: 65536 -n 1024 1234-5678")
	want := fmt.Sprintf("-p %s host:%[1]s (%s) b max: 65536 -n 1024 1234-5678", d.Port("4222"), d.Port("8222"))
	if got != want || d.Port("4222") == d.Port("8222") {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestShownLinesMustAppearInOrder(t *testing.T) {
	t.Parallel()
	for output, want := range map[string]string{
		"a.b\nc and d": "", "x\na.b\nx\nc d\r\nx\n": "",
		"": "a.b", "axb\nc d\n": "a.b", "a.bc\nc d\n": "a.b", "c d\na.b\n": "c...d", "a.b\nc\nd\n": "c...d",
	} {
		if got := missingLine([]string{"a.b", "c...d"}, output); got != want {
			t.Errorf("%q lacks %q, want %q", output, got, want)
		}
	}
}

func TestParseFindsWhatWasWritten(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		page, want := "## 1. Title\n", &section{title: "1. Title"}
		for i := range random.IntN(8) {
			line := strings.Count(page, "\n") + 1
			switch word := fmt.Sprint("w", i); random.IntN(4) {
			case 0:
				page += "```nats " + word + "\n# comment\n$ text\n```\n"
				want.entries = append(want.entries, &entry{line: line, name: word, text: "# comment\n$ text\n"})
			case 1:
				page += "```console\n$ run \\\n  on\n...\n" + word + "\n```\n"
				want.entries = append(want.entries, &entry{line: line + 1, text: "run \\\n  on", output: []string{word}})
			case 2:
				page += "See [this](a.md#" + word + ") and [that](b.md).\n"
				want.links = append(want.links, "a.md#"+word)
			case 3:
				page += "```json\n$ not a command\n```\n"
			}
		}
		for _, saved := range []string{page, "\ufeff" + strings.ReplaceAll(page, "\n", "\r\n")} {
			if got := parse(saved); len(got) != 2 || !reflect.DeepEqual(got[1], want) {
				t.Fatalf("misread:\n%s", saved)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("## 1. A\n```console\n$ a \\\nb\nc\n```\n```nats a.conf")
	anchor := regexp.MustCompile(`^[a-z0-9_-]*$`)
	f.Fuzz(func(t *testing.T, page string) {
		for _, s := range parse(page) {
			if !anchor.MatchString(s.anchor()) {
				t.Errorf("anchor %q", s.anchor())
			}
			for _, e := range s.entries {
				if e.line < 1 || e.line > strings.Count(page, "\n")+1 {
					t.Errorf("an entry in line %d", e.line)
				}
			}
		}
	})
}
