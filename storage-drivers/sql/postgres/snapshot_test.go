package postgres

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// The SQL guide explains the cost of a long query with this.
func TestTheTablesThatACommitUpdatesGrowOnlyBesideAnOldSnapshot(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.Postgres, "autovacuum=off") // its analysis holds a snapshot too
	store, opening := subject.Open(t, fmt.Sprintf(`{"dsn": %q}`, s.DSN))
	defer store.Close(context.Background())
	reader, err := pgx.Connect(t.Context(), s.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close(context.Background())
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(storage.LogID{}))
	pagesAfter := func(statement string) (pages int) {
		if _, err := reader.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
		for range 500 {
			w.Must(t, w.Append(storage.LogID{}, 1, 10))
		}
		const size = "SELECT (pg_relation_size('trellis_store') + pg_relation_size('trellis_logs')) / 8192"
		if err := reader.QueryRow(t.Context(), size).Scan(&pages); err != nil {
			t.Fatal(err)
		}
		return pages
	}
	alone := pagesAfter("SELECT 1")
	beside := pagesAfter("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
	after := pagesAfter("COMMIT")
	t.Logf("%d pages alone, %d beside a snapshot, %d after it", alone, beside, after)
	if alone > 4 || beside < 10 || after > beside+2 {
		t.Error("the tables do not grow as the guide says")
	}
}
