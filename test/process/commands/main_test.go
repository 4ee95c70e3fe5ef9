//go:build integration

package commands

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestMain(m *testing.M) { os.Exit(server.MainOfShortRuns(m)) }

// Exit codes of commands.
const (
	succeeds = 0
	fails    = 1
	misused  = 2
	// interrupted is what shells make of a program that Ctrl-C ended.
	interrupted = 130
)

// command is one run of the program that ends by itself.
type command struct {
	name  string   // of the link that it is started by; empty: the program itself
	args  []string // what follows the name
	stdin string
	dir   string
	env   []string
}

// result is what a run left.
type result struct {
	stdout, stderr string
	code           int
}

// run runs the program with arguments.
func run(t *testing.T, args ...string) result {
	t.Helper()
	return command{args: args}.run(t)
}

func (c command) run(t *testing.T) result {
	t.Helper()
	program := c.path(t) // may build it, which must not count against the timeout
	ctx, cancel := context.WithTimeout(context.Background(), 6*server.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, c.args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.stdin), &stdout, &stderr
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), c.env...)
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		t.Fatalf("%v: %v, %v", c.args, err, ctx.Err())
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// path returns the program, by a link of the name that it is to go by.
func (c command) path(t *testing.T) string {
	t.Helper()
	if c.name == "" {
		return server.Binary(t)
	}
	if runtime.GOOS == "windows" {
		t.Skip("links need rights that tests do not have")
	}
	link := filepath.Join(t.TempDir(), c.name)
	target, err := filepath.Abs(server.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	return link
}

// expect fails the test unless the run ended with this code; the texts must be in
// what it wrote, wherever that is.
func (r result) expect(t *testing.T, code int, texts ...string) result {
	t.Helper()
	if r.code != code {
		t.Errorf("exit code %d, want %d\nstdout:\n%s\nstderr:\n%s", r.code, code, r.stdout, r.stderr)
	}
	for _, text := range texts {
		if !strings.Contains(r.stdout+r.stderr, text) {
			t.Errorf("%q is missing\nstdout:\n%s\nstderr:\n%s", text, r.stdout, r.stderr)
		}
	}
	return r
}

// file writes a file in a directory of the test's own.
func file(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
