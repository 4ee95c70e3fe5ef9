package sql

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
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
				awaitQueries(t, s, c.sessions, 2)
				giveUp()
				logins.Wait()
				awaitQueries(t, s, c.sessions, 0)
				expect(t, a, login("o'hara"), "accept")
			}
		})
	}
}

// The process list shows the statement inside a routine, and not the query with its comment.
func TestAStoredRoutineOfAQuestionThatGivesUpEnds(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	const endless = "SELECT BENCHMARK(1000000000000, MD5(room))"
	err := s.Execute(t.Context(),
		"CREATE FUNCTION may(room TEXT) RETURNS INT NO SQL BEGIN DECLARE n INT; "+endless+" INTO n; RETURN n; END",
		"CREATE PROCEDURE decide(room TEXT) "+endless)
	if err != nil {
		t.Fatal(err)
	}
	const routines = "information_schema.processlist WHERE id != CONNECTION_ID() AND info LIKE '%BENCHMARK%'"
	for _, query := range []string{"SELECT may(:subject)", "CALL decide(:subject)"} {
		a, _ := authtest.Open(t, Driver{}, fmt.Sprintf(`{"database": "mysql", "dsn": %q, "authorize_query": %q}`,
			s.DSN, query))
		authorizer, err := auth.AuthorizerOf(a)
		if err != nil {
			t.Fatal(err)
		}
		ctx, giveUp := context.WithCancel(t.Context())
		var question sync.WaitGroup
		question.Go(func() {
			if decision, err := authorizer.Authorize(ctx, &auth.Request{Subject: "room.1"}); err == nil {
				t.Errorf("got %+v", decision)
			}
		})
		awaitQueries(t, s, routines, 1)
		giveUp()
		question.Wait()
		awaitQueries(t, s, routines, 0)
	}
}

// MariaDB lets no user see or kill its own connection while that runs with the rights of another user.
func TestAStoredRoutineThatCannotBeKilledCausesAWarning(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	if s.Elsewhere() {
		t.Skip("the test creates a user")
	}
	// Unlike SLEEP, this does not end when its client leaves.
	const endless = "SELECT BENCHMARK(1000000000000, MD5(room))"
	err := s.Execute(t.Context(), "CREATE PROCEDURE decide(room TEXT) "+endless,
		"CREATE USER reader@localhost", "GRANT EXECUTE ON * TO reader@localhost")
	if err != nil {
		t.Fatal(err)
	}
	dsn := regexp.MustCompile(`^[^@]*`).ReplaceAllString(s.DSN, "reader")
	a, host := authtest.Open(t, Driver{},
		fmt.Sprintf(`{"database": "mysql", "dsn": %q, "authorize_query": "CALL decide(:subject)"}`, dsn))
	authorizer, err := auth.AuthorizerOf(a)
	if err != nil {
		t.Fatal(err)
	}
	ctx, giveUp := context.WithCancel(t.Context())
	var question sync.WaitGroup
	question.Go(func() {
		if decision, err := authorizer.Authorize(ctx, &auth.Request{Subject: "room.1"}); err == nil {
			t.Errorf("got %+v", decision)
		}
	})
	awaitQueries(t, s, "information_schema.processlist WHERE info LIKE 'SELECT BENCHMARK%'", 1)
	giveUp()
	question.Wait()
	poll.Until(t, func() error {
		if log := host.Logged(); !strings.Contains(log, "may still be running") {
			return fmt.Errorf("the log has no warning: %q", log)
		}
		return nil
	})
}

// A busy database can start a query after the killer has looked for it.
func TestAQueryThatStartsAfterItsLoginHasGivenUpEnds(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	db, err := sql.Open("mysql", s.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for _, occasion := range []string{"after a pause", "at the close"} {
		k := newKiller(db, 1, slog.New(slog.NewTextHandler(t.Output(), nil)))
		pause := make(chan time.Time, 1)
		k.after = func(time.Duration) <-chan time.Time { return pause }
		ctx, giveUp := context.WithCancel(t.Context())
		var late querier
		_ = k.run(ctx, func(q querier) error {
			late = q
			giveUp()
			return ctx.Err()
		})
		// This gets the only slot when the killer has looked once.
		if err := k.run(t.Context(), func(querier) error { return nil }); err != nil {
			t.Fatal(err)
		}

		var query sync.WaitGroup
		query.Go(func() {
			if rows, err := late.QueryContext(t.Context(), "SELECT SLEEP(3600)"); err == nil {
				rows.Close()
			}
		})
		sleepers := "information_schema.processlist WHERE info LIKE '/* trellis " + k.id + "%'"
		awaitQueries(t, s, sleepers, 1)
		if occasion == "at the close" {
			k.close()
		} else {
			pause <- time.Time{}
		}
		awaitQueries(t, s, sleepers, 0)
		query.Wait()
		k.close()
	}
}

func awaitQueries(t *testing.T, s *dbserver.Server, sessions string, want int) {
	t.Helper()
	poll.Until(t, func() error {
		if n, err := s.Count(t.Context(), sessions); n != want || err != nil {
			return fmt.Errorf("%d queries run, want %d: %v", n, want, err)
		}
		return nil
	})
}
