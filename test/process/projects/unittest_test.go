//go:build integration

package projects

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/trellismq/trellis/test/kit/testsize"
)

var unitTestLine = regexp.MustCompile(`(?m)^(.*?) +# runs the unit tests$`)

// runUnitTests runs the command that the README of a project gives.
func runUnitTests(t *testing.T, folder string) (string, error) {
	t.Helper()
	line := unitTestLine.FindStringSubmatch(readText(t, filepath.Join(folder, "README.md")))
	if line == nil {
		t.Fatal("the README has no command for unit tests")
	}
	out, err := terminal(t, folder, line[1]).CombinedOutput()
	return string(out), err
}

// passesUnitTests also checks that tests have run.
func passesUnitTests(t *testing.T, folder string) {
	t.Helper()
	passed := regexp.MustCompile(`(?m)^ok$|^ok\s+mine/driver\s+\S+$|ok\. [1-9]\d* passed|^Ran [1-9]|pass [1-9]`)
	if out, err := runUnitTests(t, folder); err != nil || !passed.MatchString(out) {
		t.Errorf("unit tests: %v\n%s", err, out)
	}
}

// trackProject adds a new project to a Git repository. The result checks that the folder has no further file which Git
// would list, other than a lock file.
func trackProject(t *testing.T, folder string) (expectClean func()) {
	t.Helper()
	untracked := func(args ...string) string {
		return online(t, folder, append([]string{"git", "-c", "core.excludesFile=", "ls-files", "--others"}, args...)...)
	}
	online(t, folder, "git", "init", "--quiet")
	listed := untracked("--exclude-standard")
	if listed != untracked() {
		t.Errorf("sources are ignored:\n%s", untracked("--exclude-standard", "--ignored"))
	}
	return func() {
		t.Helper()
		for name := range strings.Lines(untracked("--exclude-standard", "--exclude", "Cargo.lock")) {
			if !strings.Contains("\n"+listed, "\n"+name) {
				t.Errorf(".gitignore lacks %s", name)
			}
		}
	}
}

// stripTypes does for a Node before 22.18 what later ones do themselves.
func stripTypes(t *testing.T, folder string) {
	t.Helper()
	node := exec.Command("/bin/sh", "-c", `node -e 'process.exit(process.features.typescript ? 0 : 1)'`)
	node.Env = environment()
	if node.Run() == nil {
		return
	}
	script := api.Transform(readText(t, filepath.Join(folder, "mine.ts")), api.TransformOptions{Loader: api.LoaderTS})
	write(t, folder, "mine.mjs", string(script.Code))
	test := readText(t, filepath.Join(folder, "mine.test.mjs"))
	write(t, folder, "mine.test.mjs", strings.Replace(test, "./mine.ts", "./mine.mjs", 1))
}

// Python's projects are in TestPythonProjects, which installs their packages.
func TestNewProjectsPassTheirUnitTests(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	for contract, languages := range map[string][]string{
		"transform": {"c", "rust", "assemblyscript", "typescript", "go", "go-wasm"},
		"auth":      {"c", "rust", "typescript", "go", "go-wasm"},
		"storage":   {"c", "go", "go-wasm"},
	} {
		for _, language := range languages {
			t.Run(contract+"/"+language, func(t *testing.T) {
				if language == "go" && contract != "transform" {
					testsize.FullOnly(t) // go-wasm has the same tests, and compiles less
				}
				t.Parallel()
				need(t, language)
				need(t, language+" tests")
				folder := newProject(t, contract, language)
				if language == "typescript" {
					stripTypes(t, folder)
				}
				expectClean := trackProject(t, folder)
				passesUnitTests(t, folder)
				expectClean()
			})
		}
	}
}

func TestRustKitRunsATransformWithoutABroker(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "rust")
	folder := newProject(t, "transform", "rust")
	write(t, folder, "src/tests.rs", readText(t, "testdata/kit_tests.rs"))
	passesUnitTests(t, folder)
}
