package mysql

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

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
func refused(t *testing.T, dsn string, wants ...string) {
	t.Helper()
	store, _, err := try(t, fmt.Sprintf(`{"dsn": %q}`, dsn))
	if err == nil {
		closed(t, store, nil)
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

func TestWhoMayAndWhere(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	as := func(user, database string) string {
		_, place, _ := strings.Cut(s.DSN, "@")
		return user + "@" + strings.TrimSuffix(place, "test") + database
	}
	execute(t, s, "CREATE USER weak", "GRANT SELECT ON test.* TO weak", "DELETE FROM mysql.db WHERE db LIKE 'test%'", "DELETE FROM mysql.global_priv WHERE user = ''", "FLUSH PRIVILEGES")
	execute(t, s, "GRANT SELECT ON test.* TO weak")
	t.Run("no such database", func(t *testing.T) {
		refused(t, as("root", "missing"), `database "missing"`, "Unknown database", "CREATE DATABASE")
	})
	t.Run("no such user", func(t *testing.T) {
		refused(t, as("stranger:hidden-word", "test"), "Access denied", "check user and password")
	})
	t.Run("no server", func(t *testing.T) {
		refused(t, "user:hidden-word@tcp(127.0.0.1:1)/db", "127.0.0.1:1", "connecting")
	})
	t.Run("no connection string", func(t *testing.T) {
		refused(t, "user:hidden-word@127.0.0.1", "dsn")
		refused(t, "", "one of dsn and dsn_file")
	})
	t.Run("no rights", func(t *testing.T) {
		refused(t, as("weak", "test"), "denied", "the user needs CREATE")
	})
	t.Run("views of an earlier release are replaced once the user may drop them", func(t *testing.T) {
		execute(t, s, "CREATE DATABASE other", "CREATE USER documented",
			"GRANT CREATE, CREATE VIEW, SELECT, INSERT, UPDATE, DELETE ON other.* TO documented")
		current := func() bool {
			store, _, err := try(t, fmt.Sprintf(`{"dsn": %q}`, as("documented", "other")))
			closed(t, store, err)
			_, err = s.Count(t.Context(), "other.trellis_messages WHERE stream = 'ORDERS'")
			return err == nil
		}
		if !current() {
			t.Error("a new store lacks its views")
		}
		execute(t, s, "CREATE OR REPLACE VIEW other.trellis_messages AS SELECT seq FROM other.trellis_records")
		if current() {
			t.Error("the view was replaced without the privilege")
		}
		if execute(t, s, "GRANT DROP ON other.* TO documented"); !current() {
			t.Error("the view was not replaced")
		}
	})
	t.Run("rights to the tables only", func(t *testing.T) {
		store, _, err := try(t, fmt.Sprintf(`{"dsn": %q}`, s.DSN))
		closed(t, store, err)
		execute(t, s, "GRANT SELECT, INSERT, UPDATE, DELETE ON test.* TO weak")
		store, _, err = try(t, fmt.Sprintf(`{"dsn": %q}`, as("weak", "test")))
		closed(t, store, err)
	})
}

// A server that is not durable is refused, unless that is wanted.
func TestDurability(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		options []string
		want    string
	}{
		{[]string{"innodb_flush_log_at_trx_commit=2"}, "setting innodb_flush_log_at_trx_commit is 2, and has to be 1"},
		{[]string{"innodb_doublewrite=0"}, "setting innodb_doublewrite is "},
		{[]string{"log_bin=binlog", "sync_binlog=0"}, "setting sync_binlog is 0, and has to be 1 while log_bin is on"},
		{[]string{"max_allowed_packet=1048576"}, "raise its setting max_allowed_packet"},
	} {
		t.Run(strings.Join(c.options, " "), func(t *testing.T) {
			t.Parallel()
			s := testdb.Start(t, dbserver.MariaDB, c.options...)
			refused(t, s.DSN, c.want)
			if strings.Contains(c.want, "packet") {
				return
			}
			store, opening, err := try(t, fmt.Sprintf(`{"dsn": %q, "sync": "interval"}`, s.DSN))
			if err == nil && opening.Class != storage.SurvivesProcess {
				t.Errorf("class %v", opening.Class)
			}
			closed(t, store, err)
		})
	}
	t.Run("a binary log that is synced", func(t *testing.T) {
		s := testdb.Start(t, dbserver.MariaDB, "log_bin=binlog", "sync_binlog=1")
		store, opening, err := try(t, fmt.Sprintf(`{"dsn": %q}`, s.DSN))
		if err == nil && opening.Class != storage.SurvivesPower {
			t.Errorf("class %v", opening.Class)
		}
		closed(t, store, err)
	})
}

func TestFault(t *testing.T) {
	for number, want := range map[uint16]rowstore.Fault{
		diskFull: rowstore.Full, tableFull: rowstore.Full, readOnlyServer: rowstore.ReadOnly, deadlock: rowstore.RolledBack, lockTimeout: rowstore.RolledBack,
		tableCorrupt: rowstore.Corrupt, serverShutdown: rowstore.Unavailable, 1146: rowstore.NoTable,
		commandDenied: rowstore.Unknown,
	} {
		if got := fault(fmt.Errorf("doing: %w", &mysql.MySQLError{Number: number})); got != want {
			t.Errorf("%d: %v, want %v", number, got, want)
		}
	}
}

func TestAReloadChangesTheUserButNotTheDatabase(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	_, place, _ := strings.Cut(s.DSN, "@")
	execute(t, s, "DELETE FROM mysql.global_priv WHERE user = ''", "FLUSH PRIVILEGES", "CREATE DATABASE other",
		"CREATE USER first, second", "GRANT ALL ON *.* TO first, second")
	rowtest.Rotate(t, Driver{}, rowtest.Rotation{
		Old: "first@" + place, New: "second@" + place,
		Refused: []string{
			"stranger@" + place, "second@" + strings.TrimSuffix(place, "test") + "other", "second@" + place + "?tls=tru",
		},
		Retire: func() { execute(t, s, "DROP USER first", "KILL USER first") },
	})
}
