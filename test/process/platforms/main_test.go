//go:build integration

package platforms

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.Main(m)) }

// run runs a program in a folder, and returns its output. The test fails if the program does.
func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := server.Command(t, program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func trellis(t *testing.T, dir string, args ...string) string {
	t.Helper()
	return run(t, dir, server.Binary(t), args...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
