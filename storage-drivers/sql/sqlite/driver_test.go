package sqlite

import (
	"database/sql"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

var subject = rowtest.Subject{
	Driver: Driver{},
	Settings: func(t testing.TB) string {
		return fmt.Sprintf(`{"file": %q}`, filepath.Join(t.TempDir(), "store.db"))
	},
	Execute:  execute,
	Count:    count,
	Break:    []string{"CREATE TRIGGER broken BEFORE UPDATE ON {store} BEGIN SELECT RAISE(ABORT, 'broken'); END"},
	Mend:     []string{"DROP TRIGGER broken"},
	KeepRows: []string{"CREATE TRIGGER kept BEFORE DELETE ON {records} BEGIN SELECT RAISE(ABORT, 'kept'); END"},
	FreeRows: []string{"DROP TRIGGER kept"},
}

// fileOf is the database of a store.
func fileOf(t testing.TB, settings string) string {
	t.Helper()
	parsed, err := conformance.Settings(t, table, settings)
	if err != nil {
		t.Fatal(err)
	}
	return parsed.String("file")
}

// shell opens the database of a store as the SQLite shell would.
func shell(t testing.TB, settings string) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+fileOf(t, settings)+"?_pragma=busy_timeout(5000)")
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func execute(t testing.TB, settings string, statements ...string) {
	t.Helper()
	db := shell(t, settings)
	defer db.Close()
	for _, statement := range rowtest.Named(t, Driver{}, settings, statements...) {
		if _, err := db.Exec(statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

func count(t testing.TB, settings, from string) (n int) {
	t.Helper()
	db := shell(t, settings)
	defer db.Close()
	if err := db.QueryRow("SELECT COUNT(*) FROM " + rowtest.Named(t, Driver{}, settings, from)[0]).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestConformance(t *testing.T) {
	suite := subject.Suite()
	suite.Invalid = map[string]string{
		"no file":          `{}`,
		"an empty file":    `{"file": ""}`,
		"another sync":     `{"file": "a.db", "sync": "never"}`,
		"no readers":       `{"file": "a.db", "readers": 0}`,
		"no interval":      `{"file": "a.db", "sync_interval": "0s"}`,
		"a negative limit": `{"file": "a.db", "max_pending": -1}`,
		"no timeout":       `{"file": "a.db", "timeout": "0s"}`,
		"a server's":       `{"file": "a.db", "dsn": "x"}`,
	}
	suite.Histories = testsize.Pick(4, 30)
	storagetest.Run(t, suite)
}

func TestTables(t *testing.T) { subject.Tables(t) }

func TestRemovals(t *testing.T) { subject.Removals(t, testsize.Pick(5, 8)) }

func BenchmarkPurge(b *testing.B) { subject.BenchmarkPurge(b) }

func BenchmarkStore(b *testing.B) { subject.Benchmark(b) }
