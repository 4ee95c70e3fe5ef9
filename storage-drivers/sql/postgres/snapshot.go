package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// liftTimeouts turns off, for one transaction, those of the limits that the server has. The store's own timeout still
// limits each statement.
const liftTimeouts = "SELECT set_config(name, '0', true) FROM pg_settings WHERE name IN " +
	"('idle_in_transaction_session_timeout', 'transaction_timeout', 'statement_timeout', 'lock_timeout')"

// prepareSnapshot implements [rowstore.Dialect.PrepareSnapshot].
func prepareSnapshot(ctx context.Context, conn *sql.Conn) (rowstore.SnapshotSetup, error) {
	var setup rowstore.SnapshotSetup
	// This trial changes nothing, because its transaction ends at once.
	_, err := conn.ExecContext(ctx, liftTimeouts)
	switch {
	case err == nil:
		setup.FirstStatement = liftTimeouts
	case fault(err) == rowstore.Unavailable:
		return setup, fmt.Errorf("turning the session's timeouts off: %w", err)
	default: // the server only speaks the protocol, or hides pg_settings; a limit that it has gives a clear error
	}
	var isStandby bool
	err = conn.QueryRowContext(ctx, "SELECT pg_is_in_recovery()").Scan(&isStandby)
	if err == nil && isStandby {
		setup.Explain = explainRecoveryConflict
	}
	return setup, nil
}

// explainRecoveryConflict adds the remedy to an error with which a standby may have ended a snapshot.
func explainRecoveryConflict(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	switch code(err) {
	case serializationFailure, deadlock: // it has cancelled this statement
	case transactionAborted: // it has cancelled an earlier one
	case "": // it has closed the idle connection, and its reason may be lost
	default:
		return err
	}
	return fmt.Errorf("%w.\nThe database is a standby, which ends a long read that is in conflict with recovery. "+
		"On the standby, set `hot_standby_feedback = on`, or raise `max_standby_streaming_delay` above the time "+
		"that this command takes. Or read from the primary", err)
}
