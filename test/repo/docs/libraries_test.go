package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// directRequirement matches a line of a require block that has no "// indirect", and captures the module's path
// without its major version.
var directRequirement = regexp.MustCompile(`(?m)^\t(\S+?)(?:/v\d+)? v\S+\r?$`)

func TestThePageOfLibrariesListsEveryDirectDependency(t *testing.T) {
	t.Parallel()
	modFile, err := os.ReadFile(filepath.Join(top, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	requirements := directRequirement.FindAllStringSubmatch(string(modFile), -1)
	if len(requirements) == 0 {
		t.Fatal("go.mod has no direct dependency")
	}
	licensed := licensedLibraries(t)
	for _, requirement := range requirements {
		name := libraryName(requirement[1])
		if !licensed[name] {
			t.Errorf("docs/design/libraries.md has no row with a licence for %s", name)
		}
	}
}

// libraryName returns OWNER/REPOSITORY for a module on GitHub, and the path of any other module.
func libraryName(module string) string {
	parts := strings.Split(module, "/")
	if parts[0] != "github.com" {
		return module
	}
	return parts[1] + "/" + parts[2]
}

// licensedLibraries returns the names in the first table of libraries.md whose row has a licence.
func licensedLibraries(t *testing.T) map[string]bool {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(top, "docs", "design", "libraries.md"))
	if err != nil {
		t.Fatal(err)
	}
	table, _, _ := strings.Cut(string(page), "\n## ")
	licensed := map[string]bool{}
	for line := range strings.Lines(table) {
		const namesColumn, licenceColumn = 1, 3
		cells := strings.Split(line, "|")
		if len(cells) <= licenceColumn {
			continue
		}
		for name := range strings.SplitSeq(cells[namesColumn], ",") {
			licensed[strings.TrimSpace(name)] = strings.TrimSpace(cells[licenceColumn]) != ""
		}
	}
	return licensed
}
