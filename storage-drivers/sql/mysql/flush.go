package mysql

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// maxFlushWait limits the wait for the server's own flush, which holds up the store's writes. By default the server
	// flushes every second.
	maxFlushWait      = 10 * time.Second
	flushPollInterval = 20 * time.Millisecond
)

// flushLog implements [rowstore.Dialect.Flush]. A session cannot make its own commit durable. FLUSH needs the privilege
// RELOAD, and MariaDB ignores it if innodb_flush_log_at_trx_commit is 0. So the positions in the redo log decide.
func (s session) flushLog(ctx context.Context, conn *sql.Conn, _ string) error {
	at, err := readLogPositions(ctx, conn)
	if err != nil || at.known && at.flushed >= at.current {
		return err
	}
	_, refusal := conn.ExecContext(ctx, "FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS")
	if refusal != nil && number(refusal) == 0 {
		return refusal // the connection has failed
	}
	var isFlushed bool
	if at.known {
		isFlushed, err = awaitFlush(ctx, conn, at.current, min(maxFlushWait, s.timeout/2))
	} else { // MySQL before 8.0.30
		isFlushed = refusal == nil || verifyDurable(ctx, conn) == nil
	}
	if err == nil && !isFlushed {
		s.log.Warn("The database has not confirmed a flush of its log, so its crash may lose a stream that has just " +
			"moved into the store. Grant RELOAD to the store's user, or set innodb_flush_log_at_trx_commit to 1")
	}
	return err
}

// awaitFlush reports whether the redo log is flushed up to a position within a time limit.
func awaitFlush(ctx context.Context, conn *sql.Conn, position uint64, limit time.Duration) (bool, error) {
	deadline := time.Now().Add(limit)
	for time.Now().Before(deadline) {
		at, err := readLogPositions(ctx, conn)
		if err != nil || at.flushed >= position {
			return err == nil, err
		}
		if !wait.Sleep(ctx, flushPollInterval) {
			return false, ctx.Err()
		}
	}
	return false, nil
}

// logPositions are log sequence numbers of the redo log.
type logPositions struct {
	current, flushed uint64
	known            bool // the server reports both
}

func readLogPositions(ctx context.Context, conn *sql.Conn) (logPositions, error) {
	rows, err := conn.QueryContext(ctx, "SHOW GLOBAL STATUS WHERE Variable_name IN ('Innodb_lsn_current', "+
		"'Innodb_lsn_flushed', 'Innodb_redo_log_current_lsn', 'Innodb_redo_log_flushed_to_disk_lsn')")
	if number(err) != 0 { // a server that only speaks the protocol
		return logPositions{}, nil
	}
	if err != nil {
		return logPositions{}, err
	}
	defer rows.Close()
	var at logPositions
	for rows.Next() {
		var name string
		var value uint64
		if err := rows.Scan(&name, &value); err != nil {
			return logPositions{}, err
		}
		if strings.Contains(strings.ToLower(name), "flushed") {
			at.flushed = value
		} else {
			at.current = value
		}
	}
	at.known = at.current > 0 && at.flushed > 0
	return at, rows.Err()
}
