package mysql

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// useStore writes to several logs over two openings, and reads each write back at once.
func useStore(t *testing.T, settings string) {
	t.Helper()
	logs := []storage.LogID{{1}, {2}, {3}}
	for round := range uint64(2) {
		store, opening := subject.Open(t, settings)
		if want := round * uint64(len(logs)); opening.Previous.Logs != want || opening.Unwritable != nil {
			t.Errorf("opened with %+v, want %d logs", opening, want)
		}
		w := rowtest.NewWriter(store, opening, 100*round)
		for _, log := range logs {
			if round == 0 {
				w.Must(t, rowtest.Create(log))
			}
			w.Must(t, w.Append(log, 2, 0))
			records, err := storagetest.Records(t.Context(), store, storage.Query{Log: log, Fields: storage.AllFields})
			if want := 2 * int(round+1); err != nil || len(records) != want {
				t.Errorf("read %d of %d records: %v", len(records), want, err)
			}
		}
		closed(t, store, nil)
	}
}

func needServer(t *testing.T) {
	t.Helper()
	testsize.ExtendedOnly(t)
	if server == nil {
		t.Skipf("NOT TESTED: %s: the database server is not installed", t.Name())
	}
}

func TestDocumentedGrantsSufficeForTheFirstStart(t *testing.T) {
	t.Parallel()
	needServer(t)
	execute(t, server, "CREATE DATABASE granted", "CREATE USER documented@localhost",
		"GRANT CREATE, CREATE VIEW, SELECT, INSERT, UPDATE, DELETE ON granted.* TO documented@localhost")
	defer execute(t, server, "DROP DATABASE granted", "DROP USER documented@localhost")
	_, place, _ := strings.Cut(server.DSN, "@")
	settings := fmt.Sprintf(`{"dsn": %q}`, "documented@"+place[:strings.LastIndexByte(place, '/')]+"/granted")
	useStore(t, settings)
	execute(t, server, "DELETE FROM granted.trellis_migrations") // as a first start that was interrupted leaves it
	store, _, err := try(t, settings)
	closed(t, store, err)
}

func TestUserWithoutAFreeConnectionIsToldApartFromAFailedLogin(t *testing.T) {
	t.Parallel()
	needServer(t)
	execute(t, server, "CREATE DATABASE crowded", "CREATE USER crowded@localhost WITH MAX_USER_CONNECTIONS 1",
		"GRANT ALL ON crowded.* TO crowded@localhost")
	defer execute(t, server, "DROP DATABASE crowded", "DROP USER crowded@localhost")
	_, place, _ := strings.Cut(server.DSN, "@")
	place = "@" + place[:strings.LastIndexByte(place, '/')] + "/crowded"
	owner, err := sql.Open("mysql", "crowded"+place)
	if err != nil {
		t.Fatal(err)
	}
	defer owner.Close()
	if err := owner.PingContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	for login, want := range map[string]bool{"crowded": true, "crowded:wrong": false} {
		_, _, err := try(t, fmt.Sprintf(`{"dsn": %q}`, login+place))
		if err == nil || errors.As(err, new(interface{ TooManyConnections() })) != want {
			t.Errorf("%s: %v", login, err)
		}
	}
}

// It changes the shared server, so it does not run in parallel.
func TestServerWideDefaultsDoNotChangeTheStore(t *testing.T) {
	needServer(t)
	for _, setting := range []string{
		"autocommit = 0", "sql_select_limit = 1", "sql_safe_updates = 1", "max_join_size = 1",
		"completion_type = 'RELEASE'", "completion_type = 'CHAIN'", "sql_mode = 'ANSI'",
	} {
		t.Run(setting, func(t *testing.T) {
			settings := subject.Settings(t)
			name, _, _ := strings.Cut(setting, " ")
			execute(t, server, "SET GLOBAL "+setting)
			defer execute(t, server, "SET GLOBAL "+name+" = DEFAULT")
			useStore(t, settings)
		})
	}
}
