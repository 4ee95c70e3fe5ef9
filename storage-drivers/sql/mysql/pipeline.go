package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// pipeline joins statements into one query, which the server ends at the first error. Such a query has no parameters,
// and its literals take twice the bytes, so large statements remain prepared ones.
var pipeline = rowstore.Pipeline{Send: send, RequireRow: requireRow, MaxBytes: 32 << 10}

// pipelineOf returns nil if the connection string or a proxy allows only one statement per query.
func pipelineOf(ctx context.Context, conn *sql.Conn) *rowstore.Pipeline {
	var answer int
	if err := conn.QueryRowContext(ctx, "DO 0; SELECT 1").Scan(&answer); err != nil {
		return nil // a broken connection also fails the next statement
	}
	return &pipeline
}

// requireRow adds a scalar subquery that has a row too many unless the update has matched one.
func requireRow(update string) string {
	return update + "; SET @trellis_fence = (SELECT 1 UNION ALL SELECT 2 FROM DUAL WHERE ROW_COUNT() <> 1)"
}

// send implements [rowstore.Pipeline.Send].
func send(ctx context.Context, conn *sql.Conn, statements []rowstore.Statement) (err error) {
	var query []byte
	var targets [][]any
	for i, s := range statements {
		if i > 0 {
			query = append(query, ';')
		}
		query, err = appendStatement(query, s)
		if err != nil {
			return err
		}
		if len(s.Into) > 0 {
			targets = append(targets, s.Into)
		}
	}
	if len(targets) > 0 {
		return scanResults(ctx, conn, string(query), targets)
	}
	_, err = conn.ExecContext(ctx, string(query))
	return err
}

// scanResults runs a query, and scans the first row of each of its results.
func scanResults(ctx context.Context, conn *sql.Conn, query string, targets [][]any) error {
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	for _, into := range targets {
		if !rows.Next() {
			return cmp.Or(rows.Err(), sql.ErrNoRows)
		}
		if err := rows.Scan(into...); err != nil {
			return err
		}
		rows.NextResultSet() // after the last result, this reads the errors of the remaining statements
	}
	return rows.Err()
}

// appendStatement writes the arguments as digits, so that no character set or SQL mode can turn data into SQL.
func appendStatement(query []byte, s rowstore.Statement) ([]byte, error) {
	rest := s.Text
	for _, arg := range s.Args {
		before, after, _ := strings.Cut(rest, "?")
		query = append(query, before...)
		rest = after
		switch v := arg.(type) {
		case int64:
			query = strconv.AppendInt(query, v, 10)
		case []byte:
			query = appendHex(query, v)
		case string:
			query = appendHex(query, []byte(v))
		default:
			return nil, fmt.Errorf("an argument of type %T has no SQL literal", arg)
		}
	}
	return append(query, rest...), nil
}

func appendHex(query, value []byte) []byte {
	query = append(query, "X'"...)
	query = hex.AppendEncode(query, value)
	return append(query, '\'')
}
