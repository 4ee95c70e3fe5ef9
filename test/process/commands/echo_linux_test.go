//go:build integration

package commands

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/server"
)

// echoes reports whether a terminal shows what is typed.
func echoes(tty *os.File) (bool, error) {
	state, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
	if err != nil {
		return false, err
	}
	return state.Lflag&unix.ECHO != 0, nil
}

// Who interrupts the prompt finds a terminal that shows what is typed.
func TestPasswordInterrupted(t *testing.T) {
	t.Parallel()
	term := command{args: []string{"passwd", "-p"}}.open(t)
	at := term.waitFor(0, "Enter Password: ")
	before, err := echoes(term.tty)
	if err != nil || before {
		t.Fatalf("while a password is typed the terminal echoes: %v, %v", before, err)
	}
	term.enter("\x03")
	term.waitFor(at, "trellis: interrupted")
	if code := term.code(); code != interrupted {
		t.Errorf("exit code %d", code)
	}
}

func TestPipedPasswordWithoutItsFlagDrawsAWarningAndStaysUnread(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", `read -r _; "$0" passwd -c 4; cat`, server.Binary(t))
	cmd.Stdin = strings.NewReader("the shell waits for this line\na long password\n")
	output, err := cmd.CombinedOutput()
	if text := string(output); err != nil || !strings.Contains(text, "add -p") || !strings.Contains(text, "a long") {
		t.Errorf("error %v, output:\n%s", err, output)
	}
}
