package distant

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
)

const (
	variable  = "TRELLIS_TEST_DATABASE"
	roundTrip = 2 * time.Millisecond
)

var databases = map[string]struct {
	kind   dbserver.Kind
	driver storage.Driver
	socket string
}{
	"postgres": {dbserver.Postgres, postgres.Driver{}, ".s.PGSQL.5432"},
	"mysql":    {dbserver.MariaDB, mysql.Driver{}, "socket"},
}

var (
	socketFolder = regexp.MustCompile(`host=(\S+)|unix\((.*)/socket\)`)
	storeDir     = regexp.MustCompile(`store_dir: *["']?([^"'\s,}]+)`)
	storageBlock = regexp.MustCompile(`\bstorage:? *\{`)
	trouble      = regexp.MustCompile(
		`(?i)^storage|database|cannot be read|unavailable|get failed|failed to read|removed records|checkpoint`)
)

// Main is the body of TestMain, around that of package server.
func Main(m *testing.M, run func(*testing.M) int) int {
	name := os.Getenv(variable)
	if name == "" {
		return run(m)
	}
	stop, err := start(name)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s=%s: %v\n", variable, name, err)
		return 1
	}
	defer stop()
	return run(m)
}

// NeedsFiles skips a test of the file store itself, in a run on a database.
func NeedsFiles(tb testing.TB) {
	if os.Getenv(variable) != "" {
		tb.Skip("the test is about the file store")
	}
}

func start(name string) (stop func(), err error) {
	database, known := databases[name]
	if !known {
		return nil, fmt.Errorf("want postgres or mysql")
	}
	db, err := database.kind.Shared()
	if err != nil {
		return nil, err
	}
	if db == nil || db.Elsewhere() {
		return nil, fmt.Errorf("the run needs a %s of its own", database.kind.Name)
	}
	folder := socketFolder.FindStringSubmatch(db.DSN)
	link, err := relay.Start(filepath.Join(folder[1]+folder[2], database.socket), roundTrip)
	if err != nil {
		db.Stop()
		return nil, err
	}
	virtual.MoreStorage = []storage.Driver{database.driver}
	server.Variant = variant{name, link.Redirect(db.DSN)}
	return func() {
		link.Close()
		db.Stop()
	}, nil
}

type variant struct{ driver, dsn string }

// Configure gives the same tables to all servers with the same store_dir.
func (v variant) Configure(config, dir string) string {
	found := storeDir.FindStringSubmatch(config)
	if found == nil || storageBlock.MatchString(config) {
		return config
	}
	path := found[1]
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	sum := sha256.Sum256([]byte(path))
	const block = "\nstorage { distant { driver: %s, dsn: %q, prefix: t%x_ } }\n"
	return config + fmt.Sprintf(block, v.driver, v.dsn, sum[:8])
}

func (variant) Forbids(line server.Line) bool {
	return (line.Level == "WRN" || line.Level == "ERR") && trouble.MatchString(line.Text)
}
