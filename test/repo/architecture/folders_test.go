package architecture

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var folderRow = regexp.MustCompile("(?m)^\\| \\[`(\\w+)`\\]\\(\\w+\\) \\| \\S.* \\|$")

// listedFolders returns the folders that a text describes in the rows of its tables, sorted.
func listedFolders(text string) []string {
	var names []string
	for _, row := range folderRow.FindAllStringSubmatch(text, -1) {
		names = append(names, row[1])
	}
	slices.Sort(names)
	return names
}

func readme(t *testing.T, folder string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root(t), folder, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestReadmesHaveOneRowForEachSubfolder(t *testing.T) {
	t.Parallel()
	for _, parent := range []string{"core", "core/delivery", "plugins", "plugins/streams"} {
		found := make(map[string]bool)
		for _, p := range packages(t) {
			if below, ok := strings.CutPrefix(p.path(), parent+"/"); ok {
				name, _, _ := strings.Cut(below, "/")
				found[name] = true
			}
		}
		delete(found, "internal")
		listed, want := listedFolders(readme(t, parent)), slices.Sorted(maps.Keys(found))
		if !slices.Equal(listed, want) {
			t.Errorf("%s/README.md has rows for\n%v\nbut the folders are\n%v", parent, listed, want)
		}
	}
}

func TestReadmeOfPluginsTellsModulesFromLibraries(t *testing.T) {
	t.Parallel()
	modules, _, _ := strings.Cut(readme(t, "plugins"), "## Libraries")
	listed, want := listedFolders(modules), slices.Sorted(maps.Keys(documentedModules(t)))
	if !slices.Equal(listed, want) {
		t.Errorf("plugins/README.md has the modules\n%v\nbut docs/design/architecture.md has\n%v", listed, want)
	}
}
