package dbserver

import (
	"fmt"
	"os/exec"

	_ "github.com/go-sql-driver/mysql" // registers itself as mysql
	_ "github.com/jackc/pgx/v5/stdlib" // registers itself as pgx
)

// Postgres is PostgreSQL. TRELLIS_TEST_POSTGRES may hold the connection string of an external server.
var Postgres = Kind{
	Name:     "PostgreSQL",
	variable: "TRELLIS_TEST_POSTGRES",
	driver:   "pgx",
	programs: []string{"initdb", "postgres"},
	folders:  []string{"/usr/lib/postgresql/*/bin"},
	files: func(s *Server) error {
		return s.install("initdb", "-D", "data", "-U", "trellis", "-A", "trust", "--no-sync",
			"-E", "UTF8", "--locale=C")
	},
	run: func(s *Server) *exec.Cmd {
		// With mmap, a server that is killed leaves its shared memory in its folder and not in /dev/shm.
		flags := []string{"-D", "data", "-k", s.dir, "-c", "listen_addresses=", "-c", "dynamic_shared_memory_type=mmap"}
		return exec.Command(s.programs["postgres"], append(flags, s.flags("-c", "")...)...)
	},
	dsn: func(s *Server) string { return fmt.Sprintf("host=%s user=trellis dbname=postgres", s.dir) },
}

// smallRedoLog keeps the files that each MariaDB starts with small.
const smallRedoLog = "--innodb-log-file-size=32M"

// MariaDB is MariaDB. TRELLIS_TEST_MYSQL may hold the connection string of an external MariaDB or MySQL server.
var MariaDB = Kind{
	Name:     "MariaDB",
	variable: "TRELLIS_TEST_MYSQL",
	driver:   "mysql",
	programs: []string{"mariadb-install-db", "mariadbd"},
	folders:  []string{"/usr/sbin", "/usr/libexec"},
	files: func(s *Server) error {
		return s.install("mariadb-install-db", "--no-defaults", "--datadir="+s.dir+"/data",
			"--auth-root-authentication-method=normal", smallRedoLog)
	},
	run: func(s *Server) *exec.Cmd {
		flags := []string{
			"--no-defaults", "--datadir=" + s.dir + "/data", "--socket=" + s.dir + "/socket",
			"--pid-file=" + s.dir + "/pid", "--skip-networking", smallRedoLog,
		}
		return exec.Command(s.programs["mariadbd"], append(flags, s.flags("--")...)...)
	},
	dsn: func(s *Server) string { return fmt.Sprintf("root@unix(%s/socket)/test", s.dir) },
}
