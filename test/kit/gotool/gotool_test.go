//go:build integration

package gotool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

const testOfProgram = `package gotool

import "testing"

func TestProgram(t *testing.T) {
	if out, err := Command("run", "../program").CombinedOutput(); err != nil {
		t.Fatalf("%s", out)
	}
}
`

func TestCachedResultEndsWhenTheProgramBreaks(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	source, err := os.ReadFile("gotool.go")
	if err != nil {
		t.Fatal(err)
	}
	module := t.TempDir()
	write(t, module, "go.mod", "module example.com/m\ngo 1.26\n")
	write(t, module, "gotool/gotool.go", string(source))
	write(t, module, "gotool/program_test.go", testOfProgram)
	write(t, module, "program/main.go", "package main\nfunc main() {}\n")
	expect := func(want string) {
		t.Helper()
		out, _ := Command("test", "-C", module, "-vet=off", "./gotool").CombinedOutput() // the output has the verdict
		if !strings.Contains(string(out), want) {
			t.Fatalf("go test printed %q, want %q", out, want)
		}
	}
	expect("ok")
	expect("(cached)")
	write(t, module, "program/main.go", "package main\nfunc main() { panic(`broken`) }\n")
	expect("panic: broken")
}

func write(t *testing.T, module, name, text string) {
	t.Helper()
	path := filepath.Join(module, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
