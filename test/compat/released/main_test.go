//go:build integration

package released

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// must returns a function that fails the test on an error and otherwise returns the value.
func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return value
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// output runs a command that must succeed and returns its standard output.
func output(t *testing.T, command *exec.Cmd) []byte {
	t.Helper()
	var stderr bytes.Buffer
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, out, &stderr)
	}
	return out
}

// trellis runs the program under test in dir and returns its standard output.
func trellis(t *testing.T, dir string, args ...string) string {
	t.Helper()
	command := exec.Command(server.Binary(t), args...)
	command.Dir = dir
	return string(output(t, command))
}
