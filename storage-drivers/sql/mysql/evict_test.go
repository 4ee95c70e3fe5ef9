package mysql

import (
	"database/sql"
	"log/slog"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

func TestTakeoverEndsTheTransactionOfAFrozenOwner(t *testing.T) {
	t.Parallel()
	subject.Frozen(t, func(settings *option.Settings) (*sql.DB, *rowstore.Dialect) {
		connection, err := mysql.ParseDSN(server.DSN)
		if err != nil {
			t.Fatal(err)
		}
		connection.ClientFoundRows = true
		connection.MultiStatements = true
		connector, err := mysql.NewConnector(connection)
		if err != nil {
			t.Fatal(err)
		}
		return sql.OpenDB(sessionConnector{connector}), dialect(settings, slog.Default())
	})
}
