//go:build integration

package released

import (
	"bytes"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// storeKind is one way to store data. It has a fixture for each of its ways of stopping.
type storeKind struct {
	name      string
	settings  string    // of the store, in server.conf
	external  *external // nil when the store is in the working directory
	sealed    bool
	backup    bool // the fixture holds a backup in place of the store
	cleanOnly bool // a kill would add nothing to what other kinds cover
	tiered    bool // since format 4
}

// Small files make the workload complete several segments and keep the fixtures small.
const fileSettings = "driver: file, dir: main, journal_size: 1MB, segment_size: 16KB, reserve: 0"

var storeKinds = []storeKind{
	{name: "file", settings: fileSettings},
	{name: "file-compressed", settings: fileSettings + ", compression: s2"},
	{name: "file-sealed", settings: fileSettings + `, seal { key: "fixture key" }`, sealed: true},
	{name: "file-sealed-aes", settings: fileSettings + `, seal { key: "fixture key", cipher: aes }`, sealed: true,
		cleanOnly: true},
	{name: "backup", settings: fileSettings, backup: true, cleanOnly: true},
	{name: "backup-sealed", settings: fileSettings + `, seal { key: "fixture key" }`, sealed: true, backup: true,
		cleanOnly: true},
	{name: "tiered", tiered: true, settings: "driver: tiered, keep_local: 1KB, object_size: 4KB, local { " +
		fileSettings + ` }, objects { driver: dir, dir: objects, timeout: "1h" }`},
	{name: "sqlite", settings: "driver: sqlite, file: main.db"},
	{name: "postgres", settings: "driver: postgres, dsn_file: dsn", external: &postgres},
	{name: "mariadb", settings: "driver: mysql, dsn_file: dsn", external: &mariadb},
}

// Files in some fixtures.
const (
	dumpFile   = "dump.sql"    // the database of an external store
	backupFile = "main.backup" // a backup, in place of the store
)

// The ways of stopping the server that wrote a fixture.
const (
	clean  = "clean"
	killed = "killed"
)

func (k storeKind) stops() []string {
	if k.cleanOnly {
		return []string{clean}
	}
	return []string{clean, killed}
}

func (k storeKind) config() string {
	return fmt.Sprintf(`jetstream { store_dir: state }
storage { main { %s } }
accounts {
  SHOP { jetstream: enabled, users: [ {user: shop, password: p} ] }
  BANK { jetstream: enabled, users: [ {user: bank, password: p} ] }
}
`, k.settings)
}

// checkViews requires the views of a SQL store to have the current columns, behind those of format 1.
func (k storeKind) checkViews(t *testing.T, dir string) {
	library, ok := map[string]string{
		"sqlite": "sqlite", "postgres": "pgx", "cluster-shared": "pgx", "mariadb": "mysql",
	}[k.name]
	if !ok {
		return
	}
	dsn, prefix := filepath.Join(dir, "main.db"), ""
	if k.external != nil {
		dsn, prefix = string(must(os.ReadFile(filepath.Join(dir, "dsn")))(t)), "trellis_"
	}
	db := must(sql.Open(library, dsn))(t)
	defer db.Close()
	for view, want := range map[string]string{
		"messages":   "log seq time subject header payload size account stream",
		"log_states": "no log id first last count bytes account stream",
	} {
		query := "SELECT * FROM " + prefix + view + " WHERE account = 'SHOP' AND stream = 'ORDERS'"
		rows := must(db.QueryContext(t.Context(), query))(t)
		if got := strings.Join(must(rows.Columns())(t), " "); got != want || !rows.Next() {
			t.Errorf("%s has the columns %q, or no rows of ORDERS: %v", view, got, rows.Err())
		}
		check(t, rows.Close())
	}
}

// startIn starts the program with the server.conf in dir.
func startIn(t *testing.T, dir string) *server.Server {
	t.Helper()
	return server.Start(t, server.Options{Dir: dir, Args: []string{"-c", "server.conf", "-m", "-1"}})
}

// external describes a database server and its client programs. Their arguments derive from the DSN that dbserver
// gives.
type external struct {
	kind       dbserver.Kind
	dsn        func(serverDSN, database string) string
	dump, load func(serverDSN, database string) *exec.Cmd
}

var postgres = external{
	kind: dbserver.Postgres,
	dsn:  func(dsn, database string) string { return dsn + " dbname=" + database },
	dump: func(dsn, database string) *exec.Cmd {
		return exec.Command("pg_dump", "--no-owner", "--no-privileges", dsn+" dbname="+database)
	},
	load: func(dsn, database string) *exec.Cmd {
		return exec.Command("psql", "--no-psqlrc", "--single-transaction", "-v", "ON_ERROR_STOP=1", "-f", "-",
			dsn+" dbname="+database)
	},
}

var mariadb = external{
	kind: dbserver.MariaDB,
	dsn:  func(dsn, database string) string { return strings.TrimSuffix(dsn, "test") + database },
	dump: func(dsn, database string) *exec.Cmd {
		return exec.Command("mariadb-dump", append(mariadbLogin(dsn), "--hex-blob", "--skip-comments", database)...)
	},
	load: func(dsn, database string) *exec.Cmd {
		return exec.Command("mariadb", append(mariadbLogin(dsn), database)...)
	},
}

func mariadbLogin(dsn string) []string {
	socket := dsn[strings.Index(dsn, "(")+1 : strings.LastIndex(dsn, ")")]
	return []string{"--no-defaults", "--user=root", "--socket=" + socket}
}

// databaseServer is a running server for the fixtures of one store kind.
type databaseServer struct {
	*external
	server *dbserver.Server
}

// startDatabase returns nil for a kind that needs no database server. It skips the test if none is installed.
func (k storeKind) startDatabase(t *testing.T) *databaseServer {
	t.Helper()
	if k.external == nil {
		return nil
	}
	return &databaseServer{k.external, testdb.Start(t, k.external.kind)}
}

// create makes an empty database and points the server in dir at it.
func (d *databaseServer) create(t *testing.T, database, dir string) {
	t.Helper()
	check(t, d.server.Execute(t.Context(), "CREATE DATABASE "+database))
	check(t, os.WriteFile(filepath.Join(dir, "dsn"), []byte(d.dsn(d.server.DSN, database)), 0o600))
}

// save replaces the DSN in dir with a dump of the database.
func (d *databaseServer) save(t *testing.T, database, dir string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(dir, dumpFile), output(t, d.dump(d.server.DSN, database)), 0o600))
	check(t, os.Remove(filepath.Join(dir, "dsn")))
}

// restore makes a database from the dump in dir.
func (d *databaseServer) restore(t *testing.T, database, dir string) {
	t.Helper()
	d.create(t, database, dir)
	command := d.load(d.server.DSN, database)
	command.Stdin = bytes.NewReader(must(os.ReadFile(filepath.Join(dir, dumpFile)))(t))
	output(t, command)
}
