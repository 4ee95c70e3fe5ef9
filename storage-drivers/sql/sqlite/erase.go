package sqlite

import (
	"context"
	"database/sql"
)

// The database always zeroes what it deletes within a page, which costs no writes. Pages that become free keep their
// contents, except during an erasure. Earlier copies of a row may therefore be in free pages and in the write-ahead
// log, and an erasure ends by removing both.

// beginErasure is the dialect's BeginErasure.
func beginErasure(ctx context.Context, conn *sql.Conn) error {
	_, err := conn.ExecContext(ctx, "PRAGMA secure_delete = ON")
	return err
}

// finishErasure is the dialect's FinishErasure. A database of format 1 cannot give up its free pages.
func finishErasure(ctx context.Context, conn *sql.Conn) (more bool, err error) {
	var free, mode int
	err = conn.QueryRowContext(ctx, "SELECT * FROM pragma_freelist_count, pragma_auto_vacuum").Scan(&free, &mode)
	if err != nil {
		return false, err
	}
	if mode == incremental && free > 0 {
		err = vacuum(ctx, conn)
		if err != nil || free > vacuumPages {
			return true, err
		}
	}
	if err := truncateLog(ctx, conn); err != nil {
		return false, err
	}
	_, err = conn.ExecContext(ctx, "PRAGMA secure_delete = FAST")
	return false, err
}
