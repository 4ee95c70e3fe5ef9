//go:build integration

package scenarios

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/nats-io/nats.go/jetstream"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// documentedQueries reads the statements of docs/guides/storage/sql.md, and puts a prefix before the names of views.
func documentedQueries(t *testing.T, prefix string) (queries []string) {
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "guides", "storage", "sql.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```sql\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		for query := range strings.SplitSeq(strings.TrimSuffix(block[1], ";\n"), ";\n") {
			queries = append(queries, strings.ReplaceAll(query, " FROM ", " FROM "+prefix))
		}
	}
	return queries
}

// resultOf has a line for each row, with commas between the columns.
func resultOf(t *testing.T, db *sql.DB, query string) string {
	rows, err := db.QueryContext(t.Context(), query)
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	columns, _ := rows.Columns() // Scan fails, too
	values, into := make([]string, len(columns)), make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}
	var result strings.Builder
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		if i := slices.Index(columns, "time"); i >= 0 {
			values[i] = "TIME"
		}
		result.WriteString(strings.Join(values, ",") + "\n")
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return result.String()
}

func TestDocumentedQueriesFindTheMessages(t *testing.T) {
	t.Parallel()
	for driver, c := range map[string]struct {
		library string
		kind    *dbserver.Kind
	}{"sqlite": {"sqlite", nil}, "postgres": {"pgx", &dbserver.Postgres}, "mysql": {"mysql", &dbserver.MariaDB}} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			option, dsn, prefix := "file", filepath.Join(t.TempDir(), "main.db"), ""
			if c.kind != nil {
				option, dsn, prefix = "dsn", testdb.Start(t, *c.kind).DSN, "trellis_"
			}
			s := startStreamServer(t, inOwnDir(t, fmt.Sprintf("main { driver: %s, %s: %q }", driver, option, dsn)))
			s.fill(streamIn("AUDIT", ""))
			s.fill(jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"ORDERS", "größe"}})
			if _, err := s.js.Publish(t.Context(), "größe", []byte("42 €")); err != nil {
				t.Fatal(err)
			}
			// Its acknowledgement is a record of another log of the stream.
			consumer, err := s.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "C"})
			if err != nil {
				t.Fatal(err)
			}
			if m, err := consumer.Next(); err != nil || m.DoubleAck(t.Context()) != nil {
				t.Fatalf("consuming: %v", err)
			}
			db, err := sql.Open(c.library, dsn)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			var got []string
			for _, query := range documentedQueries(t, prefix) {
				got = append(got, resultOf(t, db, query))
			}
			want := []string{
				"TIME,größe,42 €\nTIME,ORDERS,first\n", "ORDERS,1,11\ngröße,1,13\n", "$G,AUDIT,1,10\n$G,ORDERS,2,24\n",
			}
			if len(got) > 1 { // the order of subjects depends on the database's collation
				lines := slices.Sorted(strings.Lines(got[1]))
				got[1] = strings.Join(lines, "")
			}
			if !slices.Equal(got, want) {
				t.Errorf("the queries return %q, want %q", got, want)
			}
		})
	}
}
