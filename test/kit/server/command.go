package server

import (
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
)

// commandLimit is how long a [Command] may run.
const commandLimit = 8 * Patience

// Command is [exec.Command] for a program that ends with the test at the latest. One that hangs gets SIGQUIT after some
// minutes, so that its test fails, and the output of a Go program shows where it stood.
func Command(tb testing.TB, program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(tb.Context(), commandLimit)
	tb.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = Patience
	cmd.Cancel = func() error {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return cmd.Process.Signal(syscall.SIGQUIT)
		}
		return cmd.Process.Kill()
	}
	return cmd
}
