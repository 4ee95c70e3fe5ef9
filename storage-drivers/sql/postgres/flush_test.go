package postgres

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

func TestFlushPutsAsynchronousCommitsOnDisk(t *testing.T) {
	t.Parallel()
	s, _ := own(t)
	execute(t, s, "ALTER SYSTEM SET wal_writer_delay = '10s'", "SELECT pg_reload_conf()")
	store, opening := subject.Open(t, fmt.Sprintf(`{"dsn": %q, "sync": "interval"}`, s.DSN))
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(storage.LogID{1}))
	w.Must(t, w.Append(storage.LogID{1}, 2, 0))
	execute(t, s, "SET synchronous_commit = off; CREATE TABLE written AS SELECT pg_current_wal_insert_lsn() AS lsn")
	if err := store.Sync(flush.Request(t.Context())); err != nil {
		t.Fatal(err)
	}
	if n, err := s.Count(t.Context(), "written WHERE lsn <= pg_current_wal_flush_lsn()"); err != nil || n != 1 {
		t.Errorf("the log is not flushed up to the last commit: %v", err)
	}
	closed(t, store, nil)
}
