//go:build integration

package examples

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// run runs an example in a folder until it ends.
func run(t *testing.T, example, dir string) (stdout, stderr string, err error) {
	t.Helper()
	var complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), build(t, example))
	cmd.Dir = dir
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	return string(out), complaints.String(), err
}

func TestPipelinePrintsWhatTheReadmeShows(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(readme), "$ go run ./examples/pipeline\n")
	if !found {
		t.Fatal("the README does not show the command")
	}
	want, _, _ := strings.Cut(rest, "```")
	got, stderr, err := run(t, "pipeline", top)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	if got != want {
		t.Errorf("printed\n%s\nthe README shows\n%s", got, want)
	}
}

func TestPipelineNamesAMissingModule(t *testing.T) {
	t.Parallel()
	got, stderr, err := run(t, "pipeline", t.TempDir())
	if err == nil || !strings.Contains(stderr, "redact.wasm") || got != "" {
		t.Errorf("error %v, %q, printed %q; want an error that names the module, and no output", err, stderr, got)
	}
}

func TestEmbedded(t *testing.T) {
	t.Parallel()
	got, stderr, err := run(t, "embedded", top)
	if err != nil {
		t.Fatalf("%v\n%s", err, stderr)
	}
	if want := "orders.new: from the same process\n"; got != want {
		t.Errorf("printed %q, want %q", got, want)
	}
}

func TestClusterRequestCrossesRoute(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), build(t, "cluster"), "-free-ports")
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		got.WriteString(lines.Text() + "\n")
		if lines.Text() != "press Ctrl-C to stop" {
			continue
		}
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if !strings.Contains(got.String(), "a client of b received: hello from c\n") {
		t.Errorf("printed\n%s", &got)
	}
}
