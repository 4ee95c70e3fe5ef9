package mysql

import (
	"context"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Driver makes stores in databases of MariaDB and MySQL.
type Driver struct{}

// maxRecord is the largest record that fits into the default max_allowed_packet, with its statement.
const maxRecord = 15 << 20

// limits returns the common limits, with maxRecord.
func limits() storage.Limits {
	l := rowstore.Limits
	l.Record = maxRecord
	return l
}

// Describe returns the driver's name, options, capabilities and limits.
func (Driver) Describe() storage.Description {
	return storage.Description{
		Name:         "mysql",
		Summary:      "a database of MariaDB or MySQL",
		Options:      table,
		Capabilities: storage.Persistent,
		Limits:       limits(),
	}
}

// Open connects to the database and takes the store over from its previous holder.
func (Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	dsn, err := rowstore.ConnectionString(settings)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: %w", err)
	}
	connection, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: dsn: %w", err)
	}
	config := rowstore.Configure(settings, dialect(settings))
	config.Log = h.Log()
	config.Prefix = rowstore.Prefix.Get(settings)
	config.Limits = limits()
	connect := func(_ context.Context, dsn string) (driver.Connector, error) { return newConnector(dsn, h.Log()) }
	store, opening, err := rowstore.OpenServer(ctx, dsn, connect, config)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: database %q on %s: %w%s",
			connection.DBName, connection.Addr, err, advice(err))
	}
	return store, opening, nil
}

func newConnector(dsn string, log *slog.Logger) (driver.Connector, error) {
	connection, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, fmt.Errorf("dsn: %w", err)
	}
	connection.ClientFoundRows = true // an UPDATE counts matched rows, even unchanged ones
	connection.MaxAllowedPacket = 0   // use the server's value
	if !strings.Contains(dsn, "multiStatements=") {
		connection.MultiStatements = true
	}
	connection.Logger = logger{log}
	connector, err := mysql.NewConnector(connection)
	if err != nil {
		return nil, fmt.Errorf("dsn: %w", err)
	}
	return sessionConnector{connector}, nil
}

// logger logs the library's messages, which are about closed connections.
type logger struct{ log *slog.Logger }

func (l logger) Print(v ...any) { l.log.Debug(fmt.Sprint(v...)) }
