package dbserver

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// PgBouncer starts PgBouncer for one test, with extra options (name=value), in front of a PostgreSQL server that this
// package has started.
func (s *Server) PgBouncer(t testing.TB, options ...string) *Server {
	t.Helper()
	kind := Postgres
	kind.Name = "PgBouncer"
	kind.programs = []string{"pgbouncer"}
	kind.folders = []string{"/usr/sbin"}
	kind.files = func(pool *Server) error {
		config := fmt.Sprintf("[databases]\npostgres = %s\n[pgbouncer]\n", s.DSN) +
			fmt.Sprintf("unix_socket_dir = %s\nlisten_port = 5432\nauth_type = any\n", pool.dir) +
			strings.Join(pool.options, "\n") + "\n"
		file := filepath.Join(pool.dir, "pgbouncer.ini")
		return errors.Join(os.WriteFile(file, []byte(config), 0o600), chownToServer(file))
	}
	kind.run = func(pool *Server) *exec.Cmd { return exec.Command(pool.programs["pgbouncer"], "pgbouncer.ini") }
	return kind.Start(t, options...)
}
