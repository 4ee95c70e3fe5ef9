package sql

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// Each login here gives up without a deadline, as one does that shares its call.
func TestTheQueryOfALoginThatGivesUpEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		database       string
		kind           dbserver.Kind
		slow, sessions string
	}{
		{"mysql", dbserver.MariaDB, "BENCHMARK(1000000000000, MD5(name)) = 0",
			"information_schema.processlist WHERE id != CONNECTION_ID() AND info LIKE '%BENCHMARK%'"},
		{"postgres", dbserver.Postgres, "pg_sleep(3600) IS NULL",
			"pg_stat_activity WHERE pid != pg_backend_pid() AND state = 'active' AND query LIKE '%pg_sleep%'"},
	} {
		t.Run(c.database, func(t *testing.T) {
			t.Parallel()
			s := testdb.Start(t, c.kind)
			statements, dsn := users("TEXT"), s.DSN
			if c.database == "mysql" && !s.Elsewhere() {
				statements = append(statements, "CREATE USER reader@localhost", "GRANT SELECT ON * TO reader@localhost")
				dsn = regexp.MustCompile(`^[^@]*`).ReplaceAllString(dsn, "reader")
			}
			if err := s.Execute(t.Context(), statements...); err != nil {
				t.Fatal(err)
			}
			query := byName + " AND CASE WHEN name = 'ann' THEN " + c.slow + " ELSE true END"
			limited := strings.Replace(settings(c.database, dsn, query), "{", `{"max_connections": 2, `, 1)
			a, _ := authtest.Open(t, cheapDecoy{}, limited)
			awaitQueries := func(want int) {
				t.Helper()
				poll.Until(t, func() error {
					if n, err := s.Count(t.Context(), c.sessions); n != want || err != nil {
						return fmt.Errorf("%d queries run, want %d: %v", n, want, err)
					}
					return nil
				})
			}
			for range 2 {
				ctx, giveUp := context.WithCancel(t.Context())
				var logins sync.WaitGroup
				for range 5 {
					logins.Go(func() {
						if verdict, err := a.Authenticate(ctx, new(login("ann"))); err == nil {
							t.Errorf("got %+v", verdict)
						}
					})
				}
				awaitQueries(2)
				giveUp()
				logins.Wait()
				awaitQueries(0)
				expect(t, a, login("o'hara"), "accept")
			}
		})
	}
}
