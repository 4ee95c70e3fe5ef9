package mysql

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/internal/base/mysqldsn"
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
		Capabilities: storage.Persistent | storage.Relabels,
		Limits:       limits(),
	}
}

// Open connects to the database and takes the store over, unless a claim leaves it to its owner.
func (Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	dsn, err := rowstore.ConnectionString(settings)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: %w", err)
	}
	connection, err := mysqldsn.Parse(dsn)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: dsn: %w", err)
	}
	config := rowstore.Configure(settings, dialect(settings, h.Log()))
	config.Log = h.Log()
	config.Limits = limits()
	parse := func(dsn string) (rowstore.Target, error) { return parseTarget(dsn, h.Log()) }
	store, opening, err := rowstore.OpenServer(ctx, settings, parse, config)
	if err != nil {
		return nil, storage.Opening{}, fmt.Errorf("mysql: database %q on %s: %w%s",
			connection.DBName, connection.Addr, markCrowded(err), advice(err))
	}
	return store, opening, nil
}

// parseTarget implements [rowstore.Parse]. A connection string names one host.
func parseTarget(dsn string, log *slog.Logger) (rowstore.Target, error) {
	connection, err := mysqldsn.Parse(dsn)
	if err != nil {
		return rowstore.Target{}, fmt.Errorf("dsn: %w", err)
	}
	connection.ClientFoundRows = true // an UPDATE counts matched rows, even unchanged ones
	connection.MaxAllowedPacket = 0   // use the server's value
	if !strings.Contains(dsn, "multiStatements=") {
		connection.MultiStatements = true
	}
	connection.Logger = logger{log}
	connector, err := mysql.NewConnector(connection)
	if err != nil {
		return rowstore.Target{}, fmt.Errorf("dsn: %w", err)
	}
	only := rowstore.Host{Name: connection.Addr, Database: connection.DBName, Connector: sessionConnector{connector}}
	return rowstore.Target{Hosts: []rowstore.Host{only}, HasPassword: connection.Passwd != ""}, nil
}

// logger logs the library's messages, which are about closed connections.
type logger struct{ log *slog.Logger }

func (l logger) Print(v ...any) { l.log.Debug(fmt.Sprint(v...)) }
