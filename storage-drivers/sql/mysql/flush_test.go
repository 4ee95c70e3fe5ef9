package mysql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/flush"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/testdb"
)

func TestFlushPutsDelayedCommitsOnDisk(t *testing.T) {
	t.Parallel()
	s := testdb.Start(t, dbserver.MariaDB)
	execute(t, s, "CREATE USER documented@localhost",
		"GRANT CREATE, CREATE VIEW, SELECT, INSERT, UPDATE, DELETE ON test.* TO documented@localhost",
		"CREATE TABLE written (lsn BIGINT) ENGINE = MEMORY")
	const status = "(SELECT variable_value + 0 FROM information_schema.global_status WHERE variable_name = '%s')"
	_, place, _ := strings.Cut(s.DSN, "@")
	for i, c := range []struct{ user, setting string }{{"root", "2"}, {"root", "0"}, {"documented", "2"}} {
		execute(t, s, "SET GLOBAL innodb_flush_log_at_trx_commit = "+c.setting)
		store, opening := subject.Open(t, fmt.Sprintf(`{"dsn": %q, "sync": "interval"}`, c.user+"@"+place))
		rowtest.NewWriter(store, opening, 0).Must(t, rowtest.Create(storage.LogID{byte(i + 1)}))
		execute(t, s, "INSERT INTO written VALUES ("+fmt.Sprintf(status, "Innodb_lsn_current")+")")
		if err := store.Sync(flush.Request(t.Context())); err != nil {
			t.Fatal(err)
		}
		n, err := s.Count(t.Context(), "written WHERE lsn > "+fmt.Sprintf(status, "Innodb_lsn_flushed"))
		if err != nil || n > 0 {
			t.Errorf("%+v: the log is not flushed up to the last commit: %v", c, err)
		}
		closed(t, store, nil)
	}
}
