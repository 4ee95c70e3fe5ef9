package postgres

import (
	"database/sql"
	"log/slog"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

func TestTakeoverEndsTheTransactionOfAFrozenOwner(t *testing.T) {
	t.Parallel()
	subject.Frozen(t, func(settings *option.Settings) (*sql.DB, *rowstore.Dialect) {
		connection, err := pgx.ParseConfig(server.DSN)
		if err != nil {
			t.Fatal(err)
		}
		return sql.OpenDB(namedConnector(connection)), dialect(settings, slog.New(slog.DiscardHandler))
	})
}
