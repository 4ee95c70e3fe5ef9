package build

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/trellismq/trellis/cmd/commands/internal/progress"
)

// exitDelay is how long an interrupted child process has to remove its temporary files.
const exitDelay = 5 * time.Second

// goTool runs the go command, with the user's settings for proxies, caches, tags and the target platform.
type goTool struct {
	path string
	log  io.Writer // gets the messages of run
}

func findGo(log io.Writer) (goTool, error) {
	path, err := exec.LookPath("go")
	if err != nil {
		return goTool{}, fmt.Errorf("building needs Go %s or later, from https://go.dev/dl: %w", goVersion, err)
	}
	return goTool{path: path, log: log}, nil
}

func (g goTool) command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, g.path, args...)
	cmd.Dir = dir
	// A workspace around the project would not list it. Without cgo the program is static, like a release.
	cmd.Env = append(cmd.Environ(), "GOWORK=off", "CGO_ENABLED="+cmp.Or(os.Getenv("CGO_ENABLED"), "0"))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // fails on Windows, so WaitDelay ends it
	cmd.WaitDelay = exitDelay
	return cmd
}

func (g goTool) run(ctx context.Context, dir string, args ...string) error {
	cmd := g.command(ctx, dir, args...)
	log, stop := progress.Start(g.log, "running go "+args[0]+", which can take minutes the first time")
	defer stop()
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go %s: %w", args[0], err)
	}
	return nil
}

// query decodes the JSON that a command prints.
func (g goTool) query(ctx context.Context, dir string, result any, args ...string) error {
	var messages bytes.Buffer
	cmd := g.command(ctx, dir, args...)
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, result)
	}
	if err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, &messages)
	}
	return nil
}

// platform returns the system that programs are compiled for, such as linux/amd64.
func (g goTool) platform(ctx context.Context, dir string) (string, error) {
	var target struct{ GOOS, GOARCH string }
	err := g.query(ctx, dir, &target, "env", "-json", "GOOS", "GOARCH")
	return target.GOOS + "/" + target.GOARCH, err
}
