package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// try opens a store, and fails if a secret shows.
func try(t *testing.T, settings string) (storage.Store, storage.Opening, error) {
	t.Helper()
	parsed, err := conformance.Settings(t, table, settings)
	if err != nil {
		t.Fatal(err)
	}
	host := new(conformance.Host)
	store, opening, err := Driver{}.Open(context.Background(), parsed, host)
	for _, said := range []string{fmt.Sprint(err), host.Logged(), fmt.Sprint(parsed)} {
		if strings.Contains(said, "hidden-word") {
			t.Errorf("the password shows: %s", said)
		}
	}
	return store, opening, err
}

// refused opens a store that must not open.
func refused(t *testing.T, settings string, wants ...string) {
	t.Helper()
	store, _, err := try(t, settings)
	if err == nil {
		_, _ = store.Close(context.Background())
		t.Error("opened")
		return
	}
	for _, want := range wants {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want something about %q", err, want)
		}
	}
}

func closed(t *testing.T, store storage.Store, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Close(context.Background()); err != nil {
		t.Error(err)
	}
}

func execute(t *testing.T, s *dbserver.Server, statements ...string) {
	t.Helper()
	if err := s.Execute(context.Background(), statements...); err != nil {
		t.Fatal(err)
	}
}

// own is a server whose settings a test may change.
func own(t *testing.T) (s *dbserver.Server, with func(change string) string) {
	t.Helper()
	s = testdb.Start(t, dbserver.Postgres)
	return s, func(change string) string { return fmt.Sprintf(`{"dsn": %q}`, s.DSN+" "+change) }
}

func TestWhoMayAndWhere(t *testing.T) {
	t.Parallel()
	s, with := own(t)
	execute(t, s, "CREATE ROLE weak LOGIN", "CREATE ROLE secret LOGIN PASSWORD 'other'",
		"REVOKE CREATE ON SCHEMA public FROM PUBLIC") // which is the default from PostgreSQL 15 on
	t.Run("no such database", func(t *testing.T) {
		refused(t, with("dbname=missing password=hidden-word"), `database "missing"`, "does not exist", "CREATE DATABASE")
	})
	t.Run("no such user", func(t *testing.T) {
		refused(t, with("user=stranger password=hidden-word"), `role "stranger" does not exist`)
	})
	t.Run("no server", func(t *testing.T) {
		refused(t, `{"dsn": "postgres://user:hidden-word@127.0.0.1:1/db"}`, "127.0.0.1", "connecting")
	})
	t.Run("no connection string", func(t *testing.T) {
		refused(t, `{"dsn": "postgres://user:hidden-word@127.0.0.1:port/db"}`, "cannot parse")
		refused(t, `{}`, "one of dsn and dsn_file")
		refused(t, `{"dsn": "password=hidden-word", "dsn_file": "x"}`, "one of dsn and dsn_file")
		refused(t, `{"dsn_file": "/nowhere/dsn"}`, "/nowhere/dsn")
	})
	t.Run("no rights", func(t *testing.T) {
		refused(t, with("user=weak password=hidden-word"), "permission denied", "the user needs CREATE")
	})
	t.Run("rights to the tables only", func(t *testing.T) {
		store, _, err := try(t, with(""))
		closed(t, store, err)
		execute(t, s, "GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO weak")
		store, _, err = try(t, with("user=weak"))
		closed(t, store, err)
	})
	t.Run("from a file", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "dsn")
		if err := os.WriteFile(file, []byte(s.DSN+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		store, _, err := try(t, fmt.Sprintf(`{"dsn_file": %q}`, file))
		closed(t, store, err)
	})
}

// A server that is not durable is refused, unless that is wanted; what a session can set is set.
func TestDurability(t *testing.T) {
	t.Parallel()
	s, with := own(t)
	for _, setting := range []string{"fsync", "full_page_writes"} {
		execute(t, s, "ALTER SYSTEM SET "+setting+" = off", "SELECT pg_reload_conf()")
		s.Kill()
		if err := s.Run(); err != nil {
			t.Fatal(err)
		}
		refused(t, with(""), "setting "+setting+" is off")
		store, opening, err := try(t, fmt.Sprintf(`{"dsn": %q, "sync": "interval"}`, s.DSN))
		if err == nil && opening.Class != storage.SurvivesProcess {
			t.Errorf("class %v", opening.Class)
		}
		closed(t, store, err)
		execute(t, s, "ALTER SYSTEM RESET "+setting, "SELECT pg_reload_conf()")
	}
	s.Kill()
	if err := s.Run(); err != nil {
		t.Fatal(err)
	}
	t.Run("synchronous_commit", func(t *testing.T) {
		if got := commitSetting(t, s.DSN+" synchronous_commit=off", "always"); got != "on" {
			t.Errorf("commits are waited for: %s", got)
		}
	})
}

// A database that takes no writes, such as a standby, is opened for reading.
func TestReadOnly(t *testing.T) {
	t.Parallel()
	s, with := own(t)
	store, opening, err := try(t, with(""))
	if err != nil {
		t.Fatal(err)
	}
	w := rowtest.NewWriter(store, opening, 0)
	w.Must(t, rowtest.Create(storage.LogID{}), w.Append(storage.LogID{}, 3, 10))
	closed(t, store, nil)
	execute(t, s, "CREATE ROLE reader SUPERUSER LOGIN", "ALTER ROLE reader SET default_transaction_read_only = on")
	store, opening, err = try(t, with("user=reader"))
	if err != nil {
		t.Fatal(err)
	}
	if opening.Unwritable == nil || opening.Previous.Records != 3 {
		t.Errorf("opened: %+v", opening)
	}
	var frame storage.Frame
	if err := store.Read(context.Background(), &storage.Query{Fields: storage.AllFields}, &frame); err != nil || len(frame.Records) != 3 {
		t.Errorf("read %d records (%v)", len(frame.Records), err)
	}
	if err := rowtest.NewWriter(store, opening, 3).Try(w.Append(storage.LogID{}, 1, 1)); !errors.Is(err, storage.ErrStopped) {
		t.Errorf("submit: %v, want: %v", err, storage.ErrStopped)
	}
	execute(t, s, "ALTER ROLE reader RESET default_transaction_read_only")
	opening, err = store.Reopen(context.Background())
	if err != nil || opening.Unwritable != nil {
		t.Errorf("reopened: %+v (%v)", opening, err)
	}
	closed(t, store, nil)
}

func TestFault(t *testing.T) {
	for code, want := range map[string]rowstore.Fault{
		diskFull: rowstore.Full, readOnlyTransaction: rowstore.ReadOnly, serializationFailure: rowstore.RolledBack, deadlock: rowstore.RolledBack,
		dataCorrupted: rowstore.Corrupt, "57P01": rowstore.Unavailable, "08006": rowstore.Unavailable,
		"42P01": rowstore.NoTable, "40003": rowstore.Unknown,
	} {
		if got := fault(fmt.Errorf("doing: %w", &pgconn.PgError{Code: code})); got != want {
			t.Errorf("%s: %v, want %v", code, got, want)
		}
	}
}

func TestAReloadChangesTheUserButNotTheDatabase(t *testing.T) {
	t.Parallel()
	s, _ := own(t)
	execute(t, s, "CREATE ROLE first LOGIN SUPERUSER", "CREATE ROLE second LOGIN SUPERUSER", "CREATE DATABASE other")
	rowtest.Rotate(t, Driver{}, rowtest.Rotation{
		Old: s.DSN + " user=first", New: s.DSN + " user=second",
		Refused: []string{s.DSN + " user=stranger", s.DSN + " dbname=other", s.DSN + " port=54x2"},
		Retire: func() {
			execute(t, s, "ALTER ROLE first NOLOGIN",
				`DO $$ BEGIN
					WHILE count(pg_terminate_backend(pid)) > 0 FROM pg_stat_activity WHERE usename = 'first' LOOP
						PERFORM pg_sleep(0.01), pg_stat_clear_snapshot();
					END LOOP;
				END $$`)
		},
	})
}
