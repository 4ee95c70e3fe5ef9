//go:build integration

package gotool

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestProgramIsCompiledAgainOnlyAfterAChangeOrAFailure(t *testing.T) {
	program := filepath.Join(t.TempDir(), "trellis")
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	list := func() ([]string, error) { return []string{"go.mod", "main.go"}, nil }
	expect := func(when string, wantCompiled bool, failure error) {
		t.Helper()
		compiled := false
		err := compileOnce(program, list, func() error {
			compiled = true
			write(program, "program")
			return failure
		})
		if compiled != wantCompiled || !errors.Is(err, failure) {
			t.Errorf("%s: compiled is %v, with the error %v", when, compiled, err)
		}
	}
	write("go.mod", "module m")
	expect("at first", true, nil)
	expect("without a change", false, nil)
	write("main.go", "broken")
	expect("with a new file", true, errors.New("syntax error"))
	expect("after a failure", true, nil)
	write("main.go", "package main")
	expect("with a changed file", true, nil)
	write("README.md", "a page")
	expect("with a file that is no source", false, nil)
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	expect("without the program", true, nil)
	t.Setenv("GOFLAGS", "-tags=other")
	expect("with other settings", true, nil)
	expect("at last", false, nil)
}

func TestSourcesAreTheFilesAndFoldersOfImportedPackages(t *testing.T) {
	t.Parallel()
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"go.mod":              "module m\ngo 1.26\n",
		"cmd/main.go":         "package main\nimport _ `m/used`\n",
		"used/used.go":        "package used\nimport `embed`\n//go:embed pages\nvar pages embed.FS\n",
		"used/other.go":       "//go:build other\n\npackage used\n",
		"used/pages/a/x.html": "",
		"used/used_test.go":   "package used\n",
		"used/other_test.go":  "//go:build other\n\npackage used\n",
		"used/README.md":      "",
		"unused/unused.go":    "package unused\n",
	} {
		write(t, root, name, text)
	}
	packages, err := Program{}.run(root, "./cmd", "list", "-deps", "-json="+listedFields)
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, name := range []string{
		"cmd", "cmd/main.go", "go.mod", "go.sum", "used", "used/other.go", "used/pages", "used/pages/a",
		"used/pages/a/x.html", "used/used.go",
	} {
		want = append(want, filepath.Join(root, name))
	}
	if got, err := sourcePaths(root, packages); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
