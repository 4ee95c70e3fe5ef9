package postgres

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// adaptToPooler turns named statements off if a connection pooler is in between. In transaction mode each
// transaction may run on another server connection, which lacks our statements or has those of other clients.
func adaptToPooler(ctx context.Context, config *pgx.ConnConfig, timeout time.Duration) error {
	switch config.DefaultQueryExecMode {
	case pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec:
	default:
		return nil // the connection string has chosen a mode that keeps nothing on the server
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	if err != nil {
		return fmt.Errorf("connecting: %w", err)
	}
	defer conn.Close(ctx)
	if !direct(ctx, conn) {
		config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	return nil
}

// direct reports whether the process that greeted the connection also runs its queries. Poolers make up a process ID.
func direct(ctx context.Context, conn *pgconn.PgConn) bool {
	results, err := conn.Exec(ctx, "SELECT pg_backend_pid()").ReadAll()
	return err == nil && len(results) == 1 && len(results[0].Rows) == 1 &&
		string(results[0].Rows[0][0]) == strconv.FormatUint(uint64(conn.PID()), 10)
}
