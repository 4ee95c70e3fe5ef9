package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// liftedTimeouts let a session wait in a transaction. MariaDB and MySQL each lack some of them. The store's own timeout
// still limits each statement.
var liftedTimeouts = []string{
	"wait_timeout = 2147483", // 24 days, the most that a server on Windows takes
	"idle_transaction_timeout = 0",
	"idle_readonly_transaction_timeout = 0",
	"max_statement_time = 0",
	"max_execution_time = 0",
}

// prepareSnapshot implements [rowstore.Dialect.PrepareSnapshot].
func prepareSnapshot(ctx context.Context, conn *sql.Conn) (rowstore.SnapshotSetup, error) {
	for _, setting := range liftedTimeouts {
		_, err := conn.ExecContext(ctx, "SET SESSION "+setting)
		if err != nil && number(err) != unknownVariable {
			return rowstore.SnapshotSetup{}, fmt.Errorf("setting %s: %w", setting, err)
		}
	}
	return rowstore.SnapshotSetup{}, nil
}
