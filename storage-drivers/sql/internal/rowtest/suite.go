package rowtest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

// Subject is a driver, with direct access to its database for tests.
type Subject struct {
	Driver storage.Driver
	// Settings are those of a fresh store, as a JSON object.
	Settings func(t testing.TB) string
	// Execute runs statements directly on a store's database. {name} in them is the name of a table.
	Execute func(t testing.TB, settings string, statements ...string)
	// Count is the number of rows that SELECT COUNT(*) FROM finds.
	Count func(t testing.TB, settings, from string) int
	// Break are statements that make every write fail, Mend those that undo it.
	Break, Mend []string
	// KeepRows are statements that make deleting from the table of records fail, FreeRows those that undo it.
	KeepRows, FreeRows []string
}

// Suite returns the conformance suite for the subject.
func (s Subject) Suite() storagetest.Suite {
	return storagetest.Suite{
		Driver:   s.Driver,
		Settings: s.Settings,
		Class:    storage.SurvivesPower,
		Slow:     true,
		Workers:  4,
		Damage: func(t testing.TB, settings string, log storage.LogID, seq uint64) {
			s.Execute(t, settings,
				fmt.Sprintf(
					"UPDATE {records} SET payload = subject WHERE seq = %d AND log = (SELECT no FROM {log_states} "+
						"WHERE id = '%v')", seq, log))
		},
		Break: func(t testing.TB, settings string) func() {
			s.Execute(t, settings, s.Break...)
			return func() { s.Execute(t, settings, s.Mend...) }
		},
	}
}

// Open opens a store, which the test closes.
func (s Subject) Open(t testing.TB, settings string) (storage.Store, storage.Opening) {
	t.Helper()
	store, opening, err := s.open(t, settings)
	if err != nil {
		t.Fatal(err)
	}
	return store, opening
}

func (s Subject) open(t testing.TB, settings string) (storage.Store, storage.Opening, error) {
	t.Helper()
	return s.openWith(context.Background(), t, settings)
}

func (s Subject) openWith(ctx context.Context, t testing.TB, settings string) (storage.Store, storage.Opening, error) {
	t.Helper()
	parsed, err := conformance.Settings(t, s.Driver.Describe().Options, settings)
	if err != nil {
		t.Fatal(err)
	}
	return s.Driver.Open(ctx, parsed, new(conformance.Host))
}

// Served returns the subject for a driver of a database server. Its tests are skipped if the server is nil.
func Served(driver storage.Driver, server func() *dbserver.Server) Subject {
	return Subject{
		Driver: driver,
		Settings: func(t testing.TB) string {
			t.Helper()
			return freshSettings(t, server())
		},
		Execute: func(t testing.TB, settings string, statements ...string) {
			t.Helper()
			if err := server().Execute(context.Background(), Named(t, driver, settings, statements...)...); err != nil {
				t.Fatal(err)
			}
		},
		Count: func(t testing.TB, settings, from string) int {
			t.Helper()
			n, err := server().Count(context.Background(), Named(t, driver, settings, from)[0])
			if err != nil {
				t.Fatal(err)
			}
			return n
		},
	}
}

var stores atomic.Uint64

// freshSettings are those of a store whose tables have a prefix of their own.
func freshSettings(t testing.TB, server *dbserver.Server) string {
	t.Helper()
	if server == nil {
		t.Skipf("NOT TESTED: %s: it needs an installed database server, and TRELLIS_TEST_EXTENDED=1", t.Name())
	}
	prefix := fmt.Sprintf("t%d_%d_", os.Getpid(), stores.Add(1))
	if server.Elsewhere() {
		t.Cleanup(func() {
			var drop []string
			for _, view := range []string{"messages", "log_states", "document_texts"} {
				drop = append(drop, "DROP VIEW IF EXISTS "+prefix+view)
			}
			for _, table := range []string{
				"store", "logs", "records", "documents", "document_names", "removals", "migrations",
			} {
				drop = append(drop, "DROP TABLE IF EXISTS "+prefix+table)
			}
			if err := server.Execute(context.Background(), drop...); err != nil {
				t.Error(err)
			}
		})
	}
	return fmt.Sprintf(`{"dsn": %q, "prefix": %q}`, server.DSN, prefix)
}

// Named puts the prefix of a store before the names in statements.
func Named(t testing.TB, driver storage.Driver, settings string, statements ...string) []string {
	t.Helper()
	prefix := ""
	if options := driver.Describe().Options; options.Lookup("prefix") != nil {
		parsed, err := conformance.Settings(t, options, settings)
		if err != nil {
			t.Fatal(err)
		}
		prefix = parsed.String("prefix")
	}
	named := make([]string, len(statements))
	for i, statement := range statements {
		named[i] = strings.NewReplacer("{", prefix, "}", "").Replace(statement)
	}
	return named
}

// Main runs the tests of a package with a server that all of them share, if start returns one.
func Main(m *testing.M, start func() (*dbserver.Server, error), server **dbserver.Server) int {
	started, err := start()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer started.Stop()
	*server = started
	return m.Run()
}
