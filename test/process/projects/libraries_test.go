//go:build integration

package projects

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// usesLibraries imports a module that no project has, and a package that is not vendored of a module that is.
const usesLibraries = `package driver

import (
	_ "github.com/google/uuid"
	_ "golang.org/x/text/cases"
)
`

const conformanceTest = `package driver

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
)

func TestOpens(t *testing.T) { transformtest.Open(t, Tenant{}, "{\"tenant\": \"acme\"}") }
`

// online runs a command in a project, with the network and the module cache of the machine.
func online(t *testing.T, folder string, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = folder
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, out)
	}
	return string(out)
}

func write(t *testing.T, folder, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(folder, filepath.FromSlash(name)), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestGoProjectUsesLibraries(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for _, language := range []string{"go", "go-wasm"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			folder := newProject(t, "transform", language)
			online(t, folder, "go", "mod", "tidy", "-diff") // a new project is tidy
			write(t, folder, "driver/libraries.go", usesLibraries)
			write(t, folder, "driver/driver_test.go", conformanceTest)
			online(t, folder, "go", "get", "github.com/google/uuid@v1.6.0")
			online(t, folder, "go", "mod", "tidy")
			online(t, folder, server.Binary(t), "plugin", "build")
			online(t, folder, "go", "test", "-vet=off", "./driver")
			if out := online(t, folder, server.Binary(t), "plugin", "test"); !strings.Contains(out, "conforms to its") {
				t.Errorf("tested: %s", out)
			}
			if language == "go" {
				trellis(t, folder, "plugin", "build") // offline again: the libraries are vendored now
			}
		})
	}
}
