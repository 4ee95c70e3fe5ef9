//go:build integration && unix

package configuration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

// signal runs `PROGRAM --signal expression` to its end.
func signal(t *testing.T, program, expression string) (code int, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	cmd := exec.Command(program, "--signal", expression)
	cmd.Stdout, cmd.Stderr = &out, &err
	var failed *exec.ExitError
	if e := cmd.Run(); e != nil && !errors.As(e, &failed) {
		t.Fatal(e)
	}
	if out.Len() > 0 {
		t.Errorf("--signal %s wrote to standard output: %s", expression, &out)
	}
	return cmd.ProcessState.ExitCode(), err.String()
}

// delivered fails the test unless the signal was sent without a word.
func delivered(t *testing.T, program, expression string) {
	t.Helper()
	if code, stderr := signal(t, program, expression); code != 0 || stderr != "" {
		t.Errorf("--signal %s: exit %d, %q", expression, code, stderr)
	}
}

// refused fails the test unless nothing was sent, for that reason.
func refused(t *testing.T, program, expression, why string) {
	t.Helper()
	if code, stderr := signal(t, program, expression); code != 1 || stderr != "trellis: "+why+"\n" {
		t.Errorf("--signal %s: exit %d, %q, want %q", expression, code, stderr, why)
	}
}

// ownProgram copies the program under a name that no other server of this machine
// has, so that it can be found by it. A process of its own writes the copy: a file
// that this one writes is inherited by whatever other tests start meanwhile, and
// cannot be run before they have let go of it.
func ownProgram(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), fmt.Sprintf("server%d", os.Getpid()))
	if out, err := exec.Command("cp", server.Binary(t), path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

func TestSignals(t *testing.T) {
	t.Parallel()
	program := server.Binary(t)
	t.Run("spec 02 #97 SIGINT and SIGTERM shut down cleanly", func(t *testing.T) {
		for s, text := range map[os.Signal]string{os.Interrupt: "interrupt", syscall.SIGTERM: "terminated"} {
			p := server.Start(t, server.Options{})
			p.Signal(s)
			if code := p.Wait(); code != 0 {
				t.Errorf("%v: exit %d", s, code)
			}
			for _, line := range []string{`Trapped "` + text + `" signal`, "Initiating Shutdown...", "Server Exiting.."} {
				p.WaitForAt("INF", line)
			}
		}
	})
	t.Run("spec 02 #98 signal flag finds its target", func(t *testing.T) {
		program := ownProgram(t)
		name := filepath.Base(program)
		refused(t, program, "reload", "no "+name+" processes running")
		refused(t, program, "reload=*", "no "+name+" processes running")

		a := server.Start(t, server.Options{Program: program})
		delivered(t, program, "reopen")
		a.WaitFor(`Trapped "user defined signal 1" signal`)
		b := server.Start(t, server.Options{Program: program})
		first, second := min(a.PID(), b.PID()), max(a.PID(), b.PID())
		refused(t, program, "reload", fmt.Sprintf("multiple %s processes running:\n%d\n%d", name, first, second))

		pid := strconv.Itoa(a.PID())
		a.Write("server.pid", pid)
		delivered(t, program, "reload="+a.Path("server.pid"))
		a.WaitFor(`Trapped "hangup" signal`)
		if strings.Contains(b.Stderr(), "hangup") {
			t.Error("the signal reached a server that was not meant")
		}
		delivered(t, program, "reload="+strconv.Itoa(b.PID())+"*")
		b.WaitFor(`Trapped "hangup" signal`)
		delivered(t, program, "quit=99999999*") // matching nobody is no mistake
		refused(t, program, "reload=2147483646", "\nsignal \"reload\" 2147483646: no such process")
		refused(t, program, "reload="+pid+"=x=y", "invalid signal parameters: [x y]")
		for _, wrong := range []string{"x", "/no/such/file.pid", "0", "-1", "1.5"} {
			refused(t, program, "stop="+wrong, "invalid pid: "+wrong)
		}
		a.Write("empty.pid", "\n")
		refused(t, program, "stop="+a.Path("empty.pid"), "the pid file "+a.Path("empty.pid")+" is empty")
		delivered(t, program, "quit=*")
		for _, s := range []*server.Server{a, b} {
			if code := s.Wait(); code != 0 {
				t.Errorf("exit %d", code)
			}
		}
	})
	t.Run("spec 02 #99 signal names", func(t *testing.T) {
		tests := []struct {
			word, logged string
			code         int // -1: killed, -2: goes on
		}{
			{"stop", "", -1}, {"quit", `"interrupt"`, 0}, {"term", `"terminated"`, 0},
			{"ldm", `"user defined signal 2"`, 0}, {"reopen", `"user defined signal 1"`, -2}, {"reload", `"hangup"`, -2},
		}
		for _, test := range tests {
			s := server.Start(t, server.Options{})
			pid := strconv.Itoa(s.PID())
			delivered(t, program, test.word+"="+pid)
			if test.logged != "" {
				s.WaitFor("Trapped " + test.logged + " signal")
			}
			if test.code != -2 {
				if code := s.Wait(); code != test.code {
					t.Errorf("%s: exit %d", test.word, code)
				}
				continue
			}
			refused(t, program, strings.ToUpper(test.word)+"="+pid, fmt.Sprintf("unknown signal %q", strings.ToUpper(test.word)))
		}
	})
	t.Run("spec 02 #100 pid file with a trailing newline", func(t *testing.T) {
		s := server.Start(t, server.Options{})
		s.Write("server.pid", strconv.Itoa(s.PID())+"\n")
		delivered(t, program, "quit="+s.Path("server.pid"))
		s.Wait()
	})
	t.Run("before anything else", func(t *testing.T) {
		s := server.Launch(t, server.Options{Args: []string{"--signal", "reload=x", "-t", "-c", "/no/such/file"}})
		if code := s.Wait(); code != 1 || s.Stderr() != "trellis: invalid pid: x\n" {
			t.Errorf("exit %d, %q", code, s.Stderr())
		}
	})
}
