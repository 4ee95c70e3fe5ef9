package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// Patience is how long a test waits for something that is bound to happen. It only passes in full
// when the test fails.
const Patience = 30 * time.Second

// logTimeout is the least time that a test waits for a log line. A start with a process plugin can take seconds of CPU,
// and many tests start their servers at once.
const logTimeout = 3 * Patience

// Options says how to run the program. The zero value runs it without a configuration file on
// a port of 127.0.0.1 that stays reserved until the test ends, so a later run can listen on the same address.
type Options struct {
	Program string   // path of the program; default: the one under test
	Config  string   // text of the configuration file; empty: no file
	File    string   // name of that file; its extension chooses the syntax; default "server.conf"
	Listen  string   // host:port given as flags; default: a reserved port; "none": no flags, the file or the defaults decide
	Args    []string // further arguments
	Env     []string // further NAME=value pairs
	Dir     string   // working directory; default: a fresh one that the test removes

	// Timeout replaces the usual limit on the wait for a log line, for a server that computes for long.
	Timeout time.Duration

	// InProcess, if set, runs in place of a child process; see package test/kit/virtual. Program and Env are ignored,
	// and Dir is not the working directory.
	InProcess RunFunc
}

// Server is one run of the program. All methods may be called from any goroutine, those that can
// fail the test only from the test's own.
type Server struct {
	tb     testing.TB
	pid    int
	signal func(os.Signal) error
	dir    string
	file   string // name of the configuration file, empty when there is none
	varied bool   // Variant has changed that file
	addr   string
	stderr *log
	stdout bytes.Buffer
	exited chan struct{} // closed after the process ended and its output was read

	timeout time.Duration // see Options.Timeout

	// These are valid once exited is closed.
	exitCode int
	cpuTime  time.Duration
}

// listening is what the log says before the address of the client listener.
const listening = "Listening for client connections on "

// Start runs the program and returns when it accepts clients. The test fails if it does not.
func Start(tb testing.TB, o Options) *Server {
	tb.Helper()
	s := Launch(tb, o)
	s.timeout = o.Timeout
	s.addr = strings.TrimPrefix(s.WaitFor(listening).Text, listening)
	s.WaitFor("Server is ready")
	return s
}

// Launch runs the program and returns at once, for tests of a start that fails or that logs
// elsewhere. The process is ended with the test.
func Launch(tb testing.TB, o Options) *Server {
	tb.Helper()
	s := &Server{tb: tb, dir: o.Dir, stderr: newLog(), exited: make(chan struct{})}
	if s.dir == "" {
		s.dir = shortdir.New(tb)
	}
	if o.InProcess != nil {
		s.runInProcess(o.InProcess, s.arguments(o))
	} else {
		s.runChild(o)
	}
	tb.Cleanup(s.cleanup)
	return s
}

func (s *Server) runChild(o Options) {
	s.tb.Helper()
	if o.Program == "" {
		o.Program = Binary(s.tb)
	}
	cmd := exec.Command(o.Program, s.arguments(o)...)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), o.Env...)
	cmd.Stdout = &s.stdout
	adopt(cmd)
	pipe, err := cmd.StderrPipe()
	if err != nil {
		s.tb.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		s.tb.Fatal(err)
	}
	s.pid = cmd.Process.Pid
	s.signal = func(sig os.Signal) error { return send(cmd.Process, sig) }
	go func() {
		s.stderr.read(pipe)
		_ = cmd.Wait() // a failing exit is for the test to judge
		s.exitCode = cmd.ProcessState.ExitCode()
		s.cpuTime = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		close(s.exited)
	}()
}

// arguments writes the configuration file and returns the command line.
func (s *Server) arguments(o Options) []string {
	var args []string
	if o.Config != "" {
		s.file = cmp.Or(o.File, "server.conf")
		s.writeConfig(o.Config)
		args = append(args, "-c", s.file)
		if o.InProcess != nil {
			args[1] = s.Path(s.file)
		}
	}
	listen := o.Listen
	if listen == "" {
		listen = freeport.Addr(s.tb)
	}
	if listen != "none" {
		host, port, err := net.SplitHostPort(listen)
		if err != nil {
			s.tb.Fatal(err)
		}
		args = append(args, "-a", host, "-p", port)
	}
	return append(args, o.Args...)
}

// Write puts a file into the working directory.
func (s *Server) Write(name, text string) {
	s.tb.Helper()
	if err := os.WriteFile(s.Path(name), []byte(text), 0o600); err != nil {
		s.tb.Fatal(err)
	}
}

// Path returns the path of a file in the working directory.
func (s *Server) Path(name string) string { return filepath.Join(s.dir, name) }

// Addr returns the host:port of the client listener.
func (s *Server) Addr() string { return s.addr }

// URL returns the client listener as a URL; credentials ("user:password" or a token) may be empty.
func (s *Server) URL(credentials string) string {
	if credentials != "" {
		credentials += "@"
	}
	return "nats://" + credentials + s.addr
}

// PID returns the process id.
func (s *Server) PID() int { return s.pid }

// Log returns the lines written to stderr so far.
func (s *Server) Log() []Line {
	lines, _, _ := s.stderr.from(0)
	return lines
}

// WaitFor returns the first line of the log that contains text, waiting for it if need be.
func (s *Server) WaitFor(text string) Line {
	s.tb.Helper()
	return s.WaitForAt("", text)
}

// WaitForAt is WaitFor among the lines of one level, such as "WRN"; empty: of any.
func (s *Server) WaitForAt(level, text string) Line {
	s.tb.Helper()
	return s.await(0, fmt.Sprintf("%s %q", level, text), func(line Line) bool {
		return strings.Contains(line.Text, text) && (level == "" || line.Level == level)
	})
}

// await returns the first line behind the first seen ones that is meant, waiting for it if need be.
func (s *Server) await(seen int, what string, meant func(Line) bool) Line {
	s.tb.Helper()
	limit := max(s.timeout, logTimeout)
	deadline := time.After(limit)
	for {
		lines, closed, grown := s.stderr.from(seen)
		if i := slices.IndexFunc(lines, meant); i >= 0 {
			return lines[i]
		}
		if closed {
			s.tb.Fatalf("the program ended without logging %s; its log:\n%s", what, s.stderr)
		}
		seen += len(lines)
		select {
		case <-grown:
		case <-deadline:
			s.tb.Fatalf("%s was not logged within %s; the log:\n%s", what, limit, s.stderr)
		}
	}
}

// Reload replaces the configuration file, has the program read it again and returns what it logs
// at the end of that: that it did, or why not.
func (s *Server) Reload(config string) Line {
	s.tb.Helper()
	s.writeConfig(config)
	seen := len(s.Log())
	s.Signal(syscall.SIGHUP)
	return s.await(seen, "the end of a reload", func(line Line) bool {
		return strings.HasPrefix(line.Text, "Reloaded server configuration (") ||
			strings.HasPrefix(line.Text, "Failed to reload server configuration: ")
	})
}

// Signal sends a signal to the process.
func (s *Server) Signal(sig os.Signal) {
	s.tb.Helper()
	if err := s.signal(sig); err != nil {
		s.tb.Fatalf("signal %v: %v", sig, err)
	}
}

// Stop ends the process in the orderly way (SIGTERM) and returns its exit code.
func (s *Server) Stop() int {
	s.tb.Helper()
	s.Signal(syscall.SIGTERM)
	return s.Wait()
}

// Kill ends the process without giving it a chance to say goodbye.
func (s *Server) Kill() {
	s.tb.Helper()
	s.Signal(os.Kill)
	s.Wait()
}

// Wait returns the exit code of a process that ends by itself; -1 if a signal ended it.
func (s *Server) Wait() int {
	s.tb.Helper()
	select {
	case <-s.exited:
	case <-time.After(Patience):
		s.tb.Fatalf("the program did not end within %s; its log:\n%s", Patience, s.stderr)
	}
	return s.exitCode
}

// CPUTime returns the processor time that an ended child process has used.
func (s *Server) CPUTime() time.Duration {
	s.tb.Helper()
	s.Wait()
	return s.cpuTime
}

// Stdout returns what an ended process wrote to its standard output.
func (s *Server) Stdout() string {
	s.tb.Helper()
	s.Wait()
	return s.stdout.String()
}

// Stderr returns what the process wrote to its standard error so far.
func (s *Server) Stderr() string { return s.stderr.String() }

func (s *Server) cleanup() {
	if err := s.signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.tb.Errorf("ending the program: %v", err)
	}
	timeout := Patience
	if s.pid == os.Getpid() {
		timeout *= 5 // a server in this process replays the history of each stream as it stops; see package enginetest
	}
	select {
	case <-s.exited:
	case <-time.After(timeout):
		s.tb.Errorf("the program ignored SIGTERM; its log:\n%s", s.stderr)
		if s.signal(os.Kill) == nil {
			<-s.exited
		}
	}
	for _, line := range s.Log() {
		if s.varied && Variant.Forbids(line) {
			s.tb.Errorf("the program has logged: %s", line.Raw)
		}
		if strings.HasPrefix(line.Raw, "panic: ") || strings.HasPrefix(line.Raw, "fatal error: ") || line.Raw == "WARNING: DATA RACE" {
			s.tb.Errorf("the program crashed or raced; its log:\n%s", s.stderr)
			return
		}
	}
}
