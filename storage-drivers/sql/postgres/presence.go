package postgres

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// presenceQuery counts the stores in the database, the other sessions that are the idle writers of brokers, and those
// that may be writers: they are at work, or belong to a user whose queries are hidden.
const presenceQuery = `
SELECT (SELECT COUNT(*) FROM pg_tables WHERE right(tablename, 14) = 'document_names'),
  COUNT(*) FILTER (WHERE state = 'idle' AND query IN ('COMMIT', 'ROLLBACK')),
  COUNT(*) FILTER (WHERE state IS DISTINCT FROM 'idle')
FROM pg_stat_activity
WHERE datname = current_database() AND pid <> pg_backend_pid()
  AND (application_name LIKE 'trellis%' OR application_name = current_setting('application_name'))`

// presence implements [rowstore.Dialect.Presence]. A session does not show which store it writes, so it counts only in
// a database with one store. Behind a pooler it does not count, because it outlives its client.
func presence(ctx context.Context, conn *sql.Conn, _ string) rowstore.Presence {
	isDirect := false
	err := conn.Raw(func(raw any) error {
		isDirect = direct(ctx, raw.(*stdlib.Conn).Conn().PgConn())
		return nil
	})
	if err != nil || !isDirect {
		return rowstore.PresenceUnknown
	}
	var stores, writers, unclear int
	switch err := conn.QueryRowContext(ctx, presenceQuery).Scan(&stores, &writers, &unclear); {
	case err != nil:
		return rowstore.PresenceUnknown
	case writers == 0 && unclear == 0:
		return rowstore.Absent
	case writers > 0 && stores == 1:
		return rowstore.Present
	}
	return rowstore.PresenceUnknown
}
