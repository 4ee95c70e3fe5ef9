package postgres

import (
	"context"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// poolers remembers, by address, whether a host is a connection pooler.
type poolers struct{ known sync.Map }

// adapt turns named statements off if a connection pooler is in between. In transaction mode each transaction may run
// on another server connection, which lacks our statements or has those of other clients.
func (p *poolers) adapt(ctx context.Context, config *pgx.ConnConfig) error {
	switch config.DefaultQueryExecMode {
	case pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec:
	default:
		return nil // the connection string has chosen a mode that keeps nothing on the server
	}
	address := addressOf(config.Host, config.Port)
	isPooler, known := p.known.Load(address)
	if !known {
		conn, err := pgconn.ConnectConfig(ctx, &config.Config)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		isPooler = !direct(ctx, conn)
		if err := ctx.Err(); err != nil {
			return err
		}
		p.known.Store(address, isPooler)
	}
	if isPooler.(bool) {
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
