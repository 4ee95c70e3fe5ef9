//go:build integration && unix

package commands

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"github.com/trellismq/trellis/test/kit/server"
)

// terminal is a command in a terminal of its own.
type terminal struct {
	t     *testing.T
	cmd   *exec.Cmd
	tty   *os.File
	mu    sync.Mutex
	text  strings.Builder
	grown chan struct{} // closed and replaced with each output
	ended chan struct{}
}

// open runs the command in a terminal of 30 lines of 200 characters.
func (c command) open(t *testing.T) *terminal {
	t.Helper()
	return c.openWith(t, func(*terminal, *os.File) {})
}

// openWith is open, but calls prepare with the command's side of the terminal before the command starts.
func (c command) openWith(t *testing.T, prepare func(term *terminal, device *os.File)) *terminal {
	t.Helper()
	term := &terminal{t: t, cmd: exec.Command(c.path(t), c.args...), grown: make(chan struct{}), ended: make(chan struct{})}
	term.cmd.Dir = c.dir
	term.cmd.Env = append(os.Environ(), c.env...)
	tty, device, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 30, Cols: 200}); err != nil {
		t.Fatal(err)
	}
	term.tty = tty
	term.cmd.Stdin = device
	term.cmd.Stdout = device
	term.cmd.Stderr = device
	term.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	prepare(term, device)
	if err := term.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go term.read()
	t.Cleanup(func() {
		_ = term.cmd.Process.Kill() // most have ended
		<-term.ended
		tty.Close()
	})
	return term
}

// The keys that stop a terminal's output, so that writers wait, and that start it again.
const (
	stopOutput  = "\x13"
	startOutput = "\x11"
)

// withOutputStopped makes the command wait at its first write to the terminal, until startOutput is entered.
func withOutputStopped(term *terminal, device *os.File) {
	term.enter(stopOutput + "\n")
	if _, err := device.Read(make([]byte, 1)); err != nil { // the key has taken effect when the line arrives
		term.t.Fatal(err)
	}
}

// withStdoutFull makes the command wait for ever at its first write to the standard output.
func withStdoutFull(term *terminal, _ *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		term.t.Fatal(err)
	}
	term.t.Cleanup(func() {
		r.Close()
		w.Close()
	})
	fd := int(w.Fd())
	if err := syscall.SetNonblock(fd, true); err != nil {
		term.t.Fatal(err)
	}
	for _, size := range []int{4096, 1} {
		for err = nil; err == nil; {
			_, err = syscall.Write(fd, make([]byte, size))
		}
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		term.t.Fatal(err)
	}
	term.cmd.Stdout = w
}

// kill ends the command with SIGKILL, and fails the test if it had ended by itself.
func (term *terminal) kill() {
	term.t.Helper()
	_ = term.cmd.Process.Kill() // the exit code tells
	if code := term.code(); code != -1 {
		shown, _ := term.output()
		term.t.Fatalf("it ended with %d before it was killed: %q", code, shown)
	}
}

func (term *terminal) read() {
	defer close(term.ended)
	for buffer := make([]byte, 4096); ; {
		n, err := term.tty.Read(buffer)
		term.mu.Lock()
		term.text.Write(buffer[:n])
		close(term.grown)
		term.grown = make(chan struct{})
		term.mu.Unlock()
		if err != nil {
			_ = term.cmd.Wait() // the exit code is read from its state
			return
		}
	}
}

// output returns everything that was shown so far, and a channel that is closed
// when there is more.
func (term *terminal) output() (string, <-chan struct{}) {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.text.String(), term.grown
}

// waitFor waits until what was shown behind the offset matches, and returns the
// offset behind the match.
func (term *terminal) waitFor(from int, pattern string) int {
	term.t.Helper()
	form := regexp.MustCompile(pattern)
	deadline := time.After(server.Patience)
	for {
		text, grown := term.output()
		if at := form.FindStringIndex(text[from:]); at != nil {
			return from + at[1]
		}
		select {
		case <-grown:
		case <-term.ended:
			if text, _ := term.output(); form.FindStringIndex(text[from:]) == nil {
				term.t.Fatalf("ended without %q:\n%q", pattern, text)
			}
		case <-deadline:
			term.t.Fatalf("no %q:\n%q", pattern, text)
		}
	}
}

// enter types.
func (term *terminal) enter(text string) {
	term.t.Helper()
	if _, err := io.WriteString(term.tty, text); err != nil {
		term.t.Fatal(err)
	}
}

// code waits for the end and returns the exit code, -1 for a signal.
func (term *terminal) code() int {
	term.t.Helper()
	select {
	case <-term.ended:
	case <-time.After(server.Patience):
		text, _ := term.output()
		term.t.Fatalf("does not end:\n%q", text)
	}
	return term.cmd.ProcessState.ExitCode()
}

func TestPasswordTyped(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 4 several users with hashed passwords", passwordTyped)
}

func passwordTyped(t *testing.T) {
	for _, test := range []struct {
		name          string
		first, second string
		code          int
		text          string
	}{
		{"same", "a long password", "a long password", succeeds, "bcrypt hash: "},
		{"different", "a long password", "another password", fails, "the passwords do not match"},
		{"weak", "pass1234", "pass1234", succeeds, "warning: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			term := command{name: "mkpasswd", args: []string{"-p", "-c", "4"}}.open(t)
			at := term.waitFor(0, "Enter Password: ")
			term.enter(test.first + "\r")
			term.waitFor(at, "Reenter Password: ")
			term.enter(test.second + "\r")
			if code := term.code(); code != test.code {
				t.Errorf("exit code %d, want %d", code, test.code)
			}
			shown, _ := term.output()
			if !strings.Contains(shown, test.text) || strings.Contains(shown, test.first) || strings.Contains(shown, test.second) {
				t.Errorf("shown: %q", shown)
			}
			if test.code == succeeds {
				hashIn(t, shown, test.first)
			}
		})
	}
}

func TestPasswordOfConnectionTyped(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Args: []string{"--user", "ann", "--pass", "secret of ann"}})
	term := command{args: []string{"pub", "-s", s.URL(""), "-user", "ann", "a.b", "hello"}}.open(t)
	term.waitFor(0, "Password of ann: ")
	term.enter("secret of ann\r")
	if code := term.code(); code != succeeds {
		t.Errorf("exit code %d", code)
	}
	if shown, _ := term.output(); strings.Contains(shown, "secret of ann") || !strings.Contains(shown, `Published 1 message, 5 bytes, to "a.b"`) {
		t.Errorf("shown: %q", shown)
	}
}

func TestProgressBar(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	term := command{args: []string{"bench", "pub", "-s", s.URL(""), "load", "-msgs", "100m"}}.open(t)
	term.waitFor(0, `\[=* *\] +\d+%  \d+ msgs/s`)
	term.enter("\x03")
	term.waitFor(0, "interrupted")
	if code := term.code(); code != interrupted {
		t.Errorf("exit code %d", code)
	}
}
