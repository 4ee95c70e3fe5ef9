package newmodule

import (
	"go/format"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/snippet"
)

const checkout = "../../../.."

func TestRefusalNamesTheCauseAndWritesNothing(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, source, want string }{
		{"web-hook", checkout, `"web-hook" is not a valid module name: want a lower-case letter`},
		{"9lives", checkout, "want a lower-case letter"},
		{"jetstream", checkout, "a built-in module has it"},
		{"drivers", checkout, "a built-in module has it"},
		{"func", checkout, "Go reserves it"},
		{"main", checkout, "Go reserves it"},
		{"v1", checkout, "Go reserves it"},
		{"include", checkout, "configuration files reserve it"},
		{"mine", "missing", "--source missing is no checkout of Trellis"},
		{"mine", checkout + "/bench", "it is the Go module github.com/trellismq/trellis/bench"},
	} {
		folder := filepath.Join(t.TempDir(), test.name)
		_, err := Write(t.Context(), folder, test.source, snippet.NATS)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s from %s: %v, want %s", test.name, test.source, err, test.want)
		}
		if _, err := os.Stat(folder); !os.IsNotExist(err) {
			t.Errorf("%s from %s: the folder exists (%v)", test.name, test.source, err)
		}
	}
}

func TestProjectIsFormattedAndNeverOverwritten(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "web_hook")
	if _, err := Write(t.Context(), folder, checkout, snippet.NATS); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"module.go", "module_test.go"} {
		text, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		if formatted, err := format.Source(text); err != nil || string(formatted) != string(text) {
			t.Errorf("%s is not formatted (%v)", name, err)
		}
	}
	_, err := Write(t.Context(), folder, checkout, snippet.NATS)
	if err == nil || !strings.Contains(err.Error(), "is not empty") {
		t.Errorf("writing it again: %v", err)
	}
}

func TestPathsAreQuotedForTheShell(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ path, system, want string }{
		{"/src/trellis-1.0", "linux", "/src/trellis-1.0"},
		{"/ann's $work", "linux", `'/ann'\''s $work'`},
		{`C:\my work`, "windows", `"C:\my work"`},
	} {
		if got := shellWord(test.path, test.system); got != test.want {
			t.Errorf("got %s, want %s", got, test.want)
		}
	}
}
