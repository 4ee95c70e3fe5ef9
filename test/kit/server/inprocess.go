package server

import (
	"errors"
	"io"
	"os"
)

// RunFunc runs the program in the test's process and returns its exit code.
type RunFunc func(args []string, stdout, stderr io.Writer, signals <-chan os.Signal) int

// runInProcess starts run in a goroutine in place of a child process.
func (s *Server) runInProcess(run RunFunc, args []string) {
	signals := make(chan os.Signal)
	s.pid = os.Getpid()
	s.signal = func(sig os.Signal) error {
		if sig == os.Kill {
			return errors.New("a server in the test's process cannot be killed")
		}
		select {
		case signals <- sig:
			return nil
		case <-s.exited:
			return os.ErrProcessDone
		}
	}
	r, w := io.Pipe()
	go func() {
		s.exitCode = run(args, &s.stdout, w, signals)
		w.Close()
	}()
	go func() {
		s.stderr.read(r)
		close(s.exited)
	}()
}
