package mysql

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Only privileged users can see which connection holds a row lock. So the connection that writes also takes a named
// lock, whose owner any user can look up.

// lockName is that of a holder's named lock, within the limit of 64 characters.
func lockName(holder string) string {
	sum := sha256.Sum256([]byte(holder))
	return fmt.Sprintf("trellis.%x", sum[:16])
}

// label implements [rowstore.Dialect.Label].
func label(ctx context.Context, conn *sql.Conn, holder string) error {
	if _, err := killLabelled(ctx, conn, holder); err != nil { // an earlier connection that the server has not seen end
		return err
	}
	_, err := conn.ExecContext(ctx, "DO GET_LOCK(?, 1)", lockName(holder))
	return err
}

// evict implements [rowstore.Dialect.Evict].
func evict(ctx context.Context, db *sql.DB, _, holder string) (ended bool, err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	return killLabelled(ctx, conn, holder)
}

// presence implements [rowstore.Dialect.Presence].
func presence(ctx context.Context, conn *sql.Conn, holder string) rowstore.Presence {
	var id sql.Null[uint64]
	switch err := conn.QueryRowContext(ctx, "SELECT IS_USED_LOCK(?)", lockName(holder)).Scan(&id); {
	case err != nil:
		return rowstore.PresenceUnknown
	case id.Valid:
		return rowstore.Present
	}
	return rowstore.Absent
}

func killLabelled(ctx context.Context, conn *sql.Conn, holder string) (ended bool, err error) {
	var id sql.Null[uint64]
	if err := conn.QueryRowContext(ctx, "SELECT IS_USED_LOCK(?)", lockName(holder)).Scan(&id); err != nil || !id.Valid {
		return false, err
	}
	_, err = conn.ExecContext(ctx, fmt.Sprintf("KILL CONNECTION %d", id.V))
	if number(err) == unknownConnection {
		return false, nil
	}
	return err == nil, err
}
