package postgres

import (
	"cmp"
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// pipeline uses the protocol's pipeline mode, in which the server skips all statements after one that fails.
var pipeline = rowstore.Pipeline{Send: send, RequireRow: requireRow, MaxBytes: 4 << 20}

// requireRow divides by the number of updated rows. Raising an error of our own would take server-side code.
func requireRow(update string) string {
	return "WITH fence AS (" + update + " RETURNING 1) SELECT 1 / COUNT(*) FROM fence"
}

// send implements [rowstore.Pipeline.Send].
func send(ctx context.Context, conn *sql.Conn, statements []rowstore.Statement, into []any) error {
	var batch pgx.Batch
	for _, s := range statements {
		batch.Queue(s.Text, s.Args...)
	}
	return conn.Raw(func(raw any) error {
		results := raw.(*stdlib.Conn).Conn().SendBatch(ctx, &batch)
		if len(into) == 0 {
			return results.Close()
		}
		err := scanAfter(results, len(statements)-1, into)
		return cmp.Or(results.Close(), err)
	})
}

// scanAfter skips some results, and scans the first row of the next.
func scanAfter(results pgx.BatchResults, skipped int, into []any) error {
	for range skipped {
		if _, err := results.Exec(); err != nil {
			return err
		}
	}
	return results.QueryRow().Scan(into...)
}
