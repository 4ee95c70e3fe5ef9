//go:build integration

package fastpaths

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestManualListsExactlyTheFastPaths(t *testing.T) {
	t.Parallel()
	names := func(pattern, path string) (found []string) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
			found = append(found, string(match[1]))
		}
		return found
	}
	var switches []string
	for _, folder := range []string{"core", "internal", "plugins", "server", "storage-drivers", "wasm"} {
		err := filepath.WalkDir(filepath.Join("../../..", folder), func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				switches = append(switches, names(`(?m)^[^/\n]*fastpath\.Enabled\("([^"]+)"\)`, path)...)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	listed := names("(?m)^\\| `([a-z-]+)` \\|", "../../../internal/base/fastpath/README.md")
	slices.Sort(switches)
	slices.Sort(listed)
	if switches = slices.Compact(switches); len(listed) == 0 || !slices.Equal(switches, listed) {
		t.Errorf("the code has %q\nthe manual has %q", switches, listed)
	}
}
