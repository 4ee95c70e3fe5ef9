package wasm_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
)

// A guest in Go has the files of package os, if they are in the folder that it was granted.
func TestFolder(t *testing.T) {
	module := goGuest(t, "wasm/testdata/files")
	outside, folder := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(outside, "secret"), []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(folder, "way-out")); err != nil {
		t.Skipf("no links: %v", err)
	}
	for name, test := range map[string]struct {
		grants string
		steps  [][2]string
	}{
		"granted": {`{"grants": {"files": ` + strconv.Quote(folder) + `}}`, [][2]string{
			{"write /a one", ""}, {"read a", "one"}, {"mkdir /d", ""}, {"rename a /d/b", ""}, {"read /d/b", "one"}, {"list /", "d way-out"},
			{"read /way-out/secret", "error"}, {"write /way-out/new x", "error"}, {"read ../../../../etc/hostname", "error"}, {"list /way-out", "error"},
			{"link " + outside + " /other", "error"}, {"rename /d/b /way-out/b", "error"}, {"remove /d/b", ""}, {"remove /d", ""}, {"list /", "way-out"},
		}},
		"single files": {`{"grants": {"files": ["testdata/files/single.txt"]}}`, [][2]string{
			{"write testdata/files/single.txt x", "error"}, {"remove testdata/files/single.txt", "error"}, {"rename testdata/files/single.txt b", "error"},
			{"read testdata/files/single.txt", "one"}, {"read /doc.go", "error"}, {"list testdata/files", "error"}, {"list /", ""}, {"write new x", "error"},
		}},
		"not granted": {`{}`, [][2]string{{"write /a one", "error"}, {"read /etc/hostname", "error"}, {"list /", "error"}}},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := load(t, module, test.grants)
			if err != nil {
				t.Fatal(err)
			}
			opened, h := transformtest.Open(t, p.Transform, `{}`)
			ask := asker(t, opened)
			for _, step := range test.steps {
				if got, err := ask(step[0]); err != nil || got != step[1] {
					t.Errorf("%s: %q, %v, want %q", step[0], got, err, step[1])
				}
			}
			if strings.Contains(h.Logged(), "needs the grant") != (name == "not granted") {
				t.Errorf("the log must name the grant exactly if it is missing: %s", h.Logged())
			}
			if !strings.Contains(h.Logged(), "read /") && !strings.Contains(h.Logged(), "open ") {
				t.Errorf("what the guest printed is not logged: %s", h.Logged())
			}
		})
	}
	if _, err := os.Stat(filepath.Join(outside, "new")); err == nil {
		t.Error("the guest wrote outside")
	}
}
