//go:build integration

package commands

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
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
