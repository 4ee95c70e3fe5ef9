package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
)

// sessionSettings replace server-wide defaults that would change what the store's statements mean.
var sessionSettings = []string{
	"SET SESSION autocommit = 1" + // else a reader stays in the snapshot of its first query
		", sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'" + // what does not fit is an error, never cut off
		", completion_type = 'NO_CHAIN'" + // COMMIT neither starts a transaction nor disconnects
		", sql_select_limit = 18446744073709551615" + // lists are complete
		", max_join_size = 18446744073709551615, sql_big_selects = 1" +
		", sql_safe_updates = 0" + // the row of the store is updated without a key
		", unique_checks = 1, default_storage_engine = 'InnoDB'",
	"SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", // readers see committed batches only
}

// sessionConnector applies sessionSettings to each connection, for readers and the writer alike.
type sessionConnector struct{ driver.Connector }

// Connect implements [driver.Connector].
func (c sessionConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	for _, statement := range sessionSettings {
		if _, err := conn.(driver.ExecerContext).ExecContext(ctx, statement, nil); err != nil {
			return nil, errors.Join(fmt.Errorf("setting up the session: %w", err), conn.Close())
		}
	}
	return conn, nil
}
