//go:build !unix

package sql

import (
	"context"
	"database/sql"
)

// readSQLite calls read with a connection. New files inherit the rights of their directory here, whoever creates them.
func readSQLite(_ context.Context, db *sql.DB, _ string, read func(querier) error) error {
	return read(db)
}
