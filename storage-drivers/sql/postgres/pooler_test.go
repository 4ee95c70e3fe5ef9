package postgres

import (
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// pooler starts PgBouncer in transaction mode in front of the shared server.
func pooler(t *testing.T, options ...string) *dbserver.Server {
	t.Helper()
	testsize.ExtendedOnly(t)
	if server == nil || server.Elsewhere() {
		t.Skipf("NOT TESTED: %s: it needs a PostgreSQL of its own", t.Name())
	}
	return server.PgBouncer(t, append(options, "pool_mode=transaction")...)
}

var prefixes atomic.Uint64

func pooledSettings(dsn, sync string) (settings, prefix string) {
	prefix = fmt.Sprintf("pooled%d_", prefixes.Add(1))
	return fmt.Sprintf(`{"dsn": %q, "sync": %q, "prefix": %q}`, dsn, sync, prefix), prefix
}

func queryText(t *testing.T, dsn, query string) (text string) {
	t.Helper()
	db, err := sql.Open("pgx", dsn+" default_query_exec_mode=exec")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.QueryRowContext(t.Context(), query).Scan(&text); err != nil {
		t.Fatal(err)
	}
	return text
}

// commitSetting writes a batch, and returns the synchronous_commit that its transaction had.
func commitSetting(t *testing.T, dsn, sync string) string {
	t.Helper()
	settings, prefix := pooledSettings(dsn, sync)
	store, opening := subject.Open(t, settings)
	defer closed(t, store, nil)
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	column := "ALTER TABLE " + prefix + "logs ADD seen TEXT DEFAULT current_setting('synchronous_commit')"
	if _, err := db.ExecContext(t.Context(), column); err != nil {
		t.Fatal(err)
	}
	rowtest.NewWriter(store, opening, 0).Must(t, rowtest.Create(storage.LogID{}))
	return queryText(t, dsn, "SELECT seen FROM "+prefix+"logs")
}

func TestPgBouncerInTransactionMode(t *testing.T) {
	t.Parallel()
	pool := pooler(t, "default_pool_size=2", "min_pool_size=2", "server_round_robin=1")
	for _, mode := range []string{"", "exec", "describe_exec", "simple_protocol"} {
		t.Run("mode "+mode, func(t *testing.T) {
			dsn := pool.DSN
			if mode != "" {
				dsn += " default_query_exec_mode=" + mode
			}
			if testsize.Full() {
				suite := rowtest.Served(Driver{}, func() *dbserver.Server { return server })
				suite.Break, suite.Mend = subject.Break, subject.Mend
				suite.Settings = func(testing.TB) string {
					settings, _ := pooledSettings(dsn, "always")
					return settings
				}
				storagetest.Run(t, suite.Suite())
			}
			settings, _ := pooledSettings(dsn, "always")
			for round := range uint64(3) { // later connections meet what earlier ones left on the server
				store, opening := subject.Open(t, settings)
				w := rowtest.NewWriter(store, opening, 2*round)
				if round == 0 {
					w.Must(t, rowtest.Create(storage.LogID{}))
				}
				w.Must(t, w.Append(storage.LogID{}, 2, 10))
				records, err := storagetest.Records(t.Context(), store, storage.Query{Fields: storage.AllFields})
				if err != nil || uint64(len(records)) != w.Seq {
					t.Errorf("read %d of %d records: %v", len(records), w.Seq, err)
				}
				closed(t, store, nil)
			}
		})
	}
}

func TestNothingLeaksToOtherClientsOfAPool(t *testing.T) {
	t.Parallel()
	pool := pooler(t, "default_pool_size=1")
	if got := commitSetting(t, pool.DSN, "interval"); got != "off" {
		t.Errorf("with sync: interval, the store commits with synchronous_commit %s", got)
	}
	for query, want := range map[string]string{
		"SHOW synchronous_commit":                     "on",
		"SHOW idle_in_transaction_session_timeout":    "0",
		"SHOW plan_cache_mode":                        "auto",
		"SHOW enable_sort":                            "on",
		"SELECT COUNT(*) FROM pg_prepared_statements": "0",
	} {
		if got := queryText(t, pool.DSN, query); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	execute(t, pool, "SET synchronous_commit = off") // as another client may leave it
	if got := commitSetting(t, pool.DSN, "always"); got != "on" {
		t.Errorf("with sync: always, the store commits with synchronous_commit %s", got)
	}
}
