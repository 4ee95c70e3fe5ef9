package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/internal/base/pgdsn"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Driver makes stores in databases that speak the PostgreSQL protocol.
type Driver struct{}

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "postgres",
		Summary:      "a PostgreSQL database, or one that speaks its protocol",
		Options:      table,
		Capabilities: storage.Persistent | storage.Relabels,
		Limits:       rowstore.Limits,
	}
}

// Open connects to the database and takes the store over, unless a claim leaves it to its owner.
func (Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	dsn, err := rowstore.ConnectionString(settings)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("postgres: %w", err)
	}
	connection, err := parseDSN(dsn)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("postgres: %w", err)
	}
	config := rowstore.Configure(settings, dialect(settings, h.Log()))
	config.Log = h.Log()
	config.Limits = rowstore.Limits
	hosts := &hostParser{timeout: config.Timeout}
	store, opening, err := rowstore.OpenServer(ctx, settings, hosts.parse, config)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("postgres: database %q on %s: %w%s",
			connection.Database, connection.Host, err, advice(err))
	}
	return store, opening, nil
}

// parseDSN parses a connection string. Its error does not quote the string.
func parseDSN(dsn string) (*pgx.ConnConfig, error) {
	connection, err := pgdsn.Parse(dsn)
	if err != nil {
		return nil, err
	}
	if connection.ValidateConnect == nil && !strings.Contains(dsn, "target_session_attrs") {
		// At startup there is no way to know how far a standby lags.
		connection.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	}
	return connection, nil
}
