package postgres

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

func TestNothingIsCommittedAfterABeginThatFails(t *testing.T) {
	t.Parallel()
	subject.Settings(t) // skips without a server
	for _, c := range []struct{ name, mode, before, begin, code string }{
		{"its prepared statement is gone", "cache_statement", "DEALLOCATE t0", "BEGIN", "26000"},
		{"it is refused", "exec", "SELECT 1", "BEGIN NONSENSE", "42601"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			conn, err := pgx.Connect(ctx, server.DSN+" default_query_exec_mode="+c.mode)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close(context.Background())
			run := func(text string) {
				if _, err := conn.Exec(ctx, text); err != nil {
					t.Fatal(err)
				}
			}
			commit := func(begin string) error {
				insert := rowstore.Statement{Text: "INSERT INTO written VALUES (1)"}
				return senderOf(conn).send(ctx, []rowstore.Statement{
					{Text: begin}, {Text: "SET LOCAL enable_sort = off"}, insert, insert, insert, {Text: "COMMIT"},
				})
			}
			run("CREATE TEMPORARY TABLE written (n INT)")
			if err := commit("BEGIN"); err != nil {
				t.Fatal(err)
			}

			run(c.before)
			err = commit(c.begin)
			if failure, ok := errors.AsType[*pgconn.PgError](err); !ok || failure.Code != c.code {
				t.Errorf("the commit has ended with %v, want the error of BEGIN", err)
			}
			var rows int
			if err := conn.QueryRow(ctx, "SELECT count(*) FROM written").Scan(&rows); err != nil || rows != 3 {
				t.Errorf("got %d rows and %v, want only the 3 of the first commit", rows, err)
			}
		})
	}
}
