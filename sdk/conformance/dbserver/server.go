package dbserver

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// Kind is a kind of server.
type Kind struct {
	Name     string
	variable string   // environment variable with an external server's connection string
	driver   string   // database/sql driver name
	programs []string // must be installed
	folders  []string // searched for the programs if they are not in PATH
	files    func(s *Server) error
	run      func(s *Server) *exec.Cmd
	dsn      func(s *Server) string
}

// Server is a server that tests may use.
type Server struct {
	// DSN is the connection string of a database that tests may change freely.
	DSN      string
	kind     Kind
	dir      string   // files and socket; empty for an external server
	options  []string // name=value
	programs map[string]string
	output   bytes.Buffer
	process  *exec.Cmd
}

// startTimeout is how long a server may take to start on a busy machine.
const startTimeout = 2 * time.Minute

// errMissing says that the programs of a server are not installed.
var errMissing = errors.New("not installed")

// Start starts a server for one test, with extra options (name=value).
func (k Kind) Start(t testing.TB, options ...string) *Server {
	t.Helper()
	s, err := k.start(options)
	if errors.Is(err, errMissing) {
		t.Skipf("NOT TESTED: %s: %v", t.Name(), err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Shared starts a server for all tests of a package, or returns the external one that the environment names. The caller
// stops it. It returns nil if the server is not installed.
func (k Kind) Shared() (*Server, error) {
	if dsn := os.Getenv(k.variable); dsn != "" {
		return &Server{kind: k, DSN: dsn}, nil
	}
	s, err := k.start(nil)
	if errors.Is(err, errMissing) {
		return nil, nil
	}
	return s, err
}

func (k Kind) start(options []string) (*Server, error) {
	programs, err := k.find()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "db")
	if err != nil {
		return nil, err
	}
	s := &Server{kind: k, dir: dir, options: options, programs: programs}
	s.DSN = k.dsn(s)
	if err := errors.Join(chownToServer(dir), s.populate()); err != nil {
		s.Stop()
		return nil, err
	}
	if err := s.Run(); err != nil {
		s.Stop()
		return nil, err
	}
	return s, nil
}

// find locates the programs. Among several matches in a folder pattern it takes the last by name, as the newest.
func (k Kind) find() (map[string]string, error) {
	found := make(map[string]string)
	for _, name := range k.programs {
		path, err := exec.LookPath(name)
		for _, folder := range k.folders {
			if matches, _ := filepath.Glob(filepath.Join(folder, name)); err != nil && len(matches) > 0 {
				path = slices.Max(matches)
				err = nil
			}
		}
		if err != nil {
			return nil, fmt.Errorf("%s is %w: there is no %s", k.Name, errMissing, name)
		}
		found[name] = path
	}
	return found, nil
}

// confine runs a command in the server's folder and keeps its temporary files there, because a starting MariaDB deletes
// all temporary files of other servers that it finds.
func (s *Server) confine(command *exec.Cmd) *exec.Cmd {
	command.Dir = s.dir
	command.Env = append(command.Environ(), "TMPDIR="+s.dir)
	demote(command)
	return command
}

// install runs the program that initializes a new server's data directory.
func (s *Server) install(program string, args ...string) error {
	command := s.confine(exec.Command(s.programs[program], args...))
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", command, err, out)
	}
	return nil
}

// Run starts the server again after Kill.
func (s *Server) Run() error {
	s.output.Reset()
	s.process = s.confine(s.kind.run(s))
	s.process.Stdout = &s.output
	s.process.Stderr = &s.output
	if err := s.process.Start(); err != nil {
		s.process = nil
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for {
		err := s.Execute(ctx, "SELECT 1")
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			s.Kill()
			return fmt.Errorf("%s does not start: %w\n%s", s.kind.Name, err, s.output.String())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// Elsewhere reports whether the server is external, and so cannot be killed.
func (s *Server) Elsewhere() bool { return s.dir == "" }

// Kill ends the server as a crash would.
func (s *Server) Kill() {
	if s.process == nil {
		return
	}
	_ = s.process.Process.Kill()
	_ = s.process.Wait() // the error only reports the kill
	s.process = nil
}

// Stop kills the server and removes its files. It does nothing for an external server.
func (s *Server) Stop() {
	if s == nil || s.Elsewhere() {
		return
	}
	s.Kill()
	_ = os.RemoveAll(s.dir) // best effort: it is a temporary directory
}

// Execute runs SQL statements on a separate connection, as an operator would.
func (s *Server) Execute(ctx context.Context, statements ...string) error {
	db, err := sql.Open(s.kind.driver, s.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	for _, statement := range statements {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

// Count returns the result of "SELECT COUNT(*) FROM " followed by from.
func (s *Server) Count(ctx context.Context, from string) (n int, err error) {
	db, err := sql.Open(s.kind.driver, s.DSN)
	if err != nil {
		return 0, err
	}
	defer db.Close()
	err = db.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+from).Scan(&n)
	return n, err
}

// flags returns the options as command-line arguments. The last element of before is each option's prefix, and any
// others are separate arguments before it.
func (s *Server) flags(before ...string) []string {
	var flags []string
	for _, option := range s.options {
		last := len(before) - 1
		flags = append(flags, before[:last]...)
		flags = append(flags, before[last]+option)
	}
	return flags
}
