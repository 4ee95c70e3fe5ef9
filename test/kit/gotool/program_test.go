package gotool

import (
	"errors"
	"os"
	"path/filepath"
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
	expect := func(when string, wantCompiled bool, failure error) {
		t.Helper()
		compiled := false
		err := compileOnce(program, func(path string) error {
			compiled = true
			write(path, "program")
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
	if err := os.Remove(program); err != nil {
		t.Fatal(err)
	}
	expect("without the program", true, nil)
	t.Setenv("GOFLAGS", "-tags=other")
	expect("with other settings", true, nil)
	expect("at last", false, nil)
}
