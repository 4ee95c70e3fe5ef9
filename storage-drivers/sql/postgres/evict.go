package postgres

import (
	"context"
	"database/sql"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// evictQuery ends the sessions of brokers that block a user of a table, while they have waited for their own client for
// some seconds. It leaves alone a person's session, and one that is working.
const evictQuery = `
SELECT pg_terminate_backend(a.pid) FROM pg_stat_activity a
WHERE a.wait_event_type = 'Client' AND a.state_change < clock_timestamp() - make_interval(secs => $2)
  AND (a.application_name LIKE 'trellis%' OR a.application_name = current_setting('application_name'))
  AND a.pid IN (
    SELECT unnest(pg_blocking_pids(l.pid)) FROM pg_locks l
    WHERE l.relation = to_regclass($1) AND l.database = a.datid)`

// evict implements [rowstore.Dialect.Evict].
func evict(ctx context.Context, db *sql.DB, table, _ string) (ended bool, err error) {
	rows, err := db.QueryContext(ctx, evictQuery, table, rowstore.EvictAfter.Seconds())
	if err != nil {
		return false, err
	}
	defer rows.Close()
	for rows.Next() {
		ended = true
	}
	return ended, rows.Err()
}
