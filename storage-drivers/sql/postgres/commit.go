package postgres

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// If the wait for a synchronous standby is cancelled, COMMIT succeeds with a warning. The store then stops. Its
// reopening commits too, and a standby that confirms that commit has all earlier ones.

var errNotReplicated = errors.New("the wait for a synchronous standby was cancelled, so no standby may have the commit")

// unreplicatedKey is in the custom data of a connection from such a warning until verifyCommit.
const unreplicatedKey = "trellis.unreplicated"

// noteWarning recognises the warning by its source file, because its text is translated and its code is a general one.
func noteWarning(conn *pgconn.PgConn, n *pgconn.Notice) {
	if n.File == "syncrep.c" && n.SeverityUnlocalized == "WARNING" {
		conn.CustomData()[unreplicatedKey] = true
	}
}

// verifyCommit implements [rowstore.Dialect.VerifyCommit].
func verifyCommit(conn *sql.Conn) error {
	return conn.Raw(func(raw any) error {
		data := raw.(*stdlib.Conn).Conn().PgConn().CustomData()
		if data[unreplicatedKey] == nil {
			return nil
		}
		delete(data, unreplicatedKey)
		return errNotReplicated
	})
}

// flushLog implements [rowstore.Dialect.Flush]. A synchronous commit flushes the write-ahead log with all earlier
// commits, but only if its transaction has written something.
func flushLog(ctx context.Context, conn *sql.Conn, table string) error {
	_, err := conn.ExecContext(ctx,
		"UPDATE "+table+" SET epoch = epoch WHERE set_config('synchronous_commit', 'local', true) IS NOT NULL")
	if unknownSetting(err) { // then the store's commits were not asynchronous either
		return nil
	}
	return err
}
