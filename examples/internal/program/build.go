package program

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// Build builds a package of the module as documents say: by paths relative to the top folder, which is returned. The test's own
// package lies three folders below it.
func Build(t *testing.T, to, from string) (top string) {
	t.Helper()
	top, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-ldflags=-w", "-o", to, from)
	build.Dir = top
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return top
}
