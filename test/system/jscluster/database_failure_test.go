//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// laggingDatabase is a store in PostgreSQL whose tables can go back to an earlier state, as after a failover.
type laggingDatabase struct {
	*dbserver.Server
	t      *testing.T
	prefix string
}

func (d laggingDatabase) config() string {
	return fmt.Sprintf("storage { db { driver: postgres, dsn: %q, prefix: %s } }", d.DSN, d.prefix)
}

// eachTable runs a statement for each table, in one transaction that excludes the server's.
func (d laggingDatabase) eachTable(format string) {
	statements := []string{"LOCK " + d.prefix + "store IN EXCLUSIVE MODE"}
	for _, table := range []string{"store", "logs", "records", "documents", "document_names"} {
		statements = append(statements, fmt.Sprintf(format, d.prefix+table))
	}
	check(d.t, d.Execute(d.t.Context(), strings.Join(statements, ";")))
}

// fill stores 10 messages in S, of which the standby gets 5.
func (d laggingDatabase) fill(app *client) {
	app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
	app.publish("S", 1, 5)
	d.eachTable("CREATE TABLE %[1]s_standby AS TABLE %[1]s")
	app.publish("S", 6, 10)
}

func (d laggingDatabase) failOver() {
	d.eachTable("DELETE FROM %[1]s; INSERT INTO %[1]s TABLE %[1]s_standby")
}

func TestFailoverToALaggingStandbyReusesNoSequence(t *testing.T) {
	t.Parallel()
	postgres := testdb.Start(t, dbserver.Postgres)
	t.Run("under the same owner", func(t *testing.T) {
		t.Parallel()
		db := laggingDatabase{postgres, t, "same_"}
		app := connect(t, reserveCluster(t, 3, db.config()).start().Servers[0], "app")
		db.fill(app)
		db.failOver()
		_, _ = app.tryPublish("S.x", "11") // the write that finds the failover may be refused
		app.expectLostRange("S", 6, 10)
	})
	t.Run("for an idle stream", func(t *testing.T) {
		t.Parallel()
		db := laggingDatabase{postgres, t, "idle_"}
		app := connect(t, startAlone(t, db.config()), "app")
		app.must("STREAM.CREATE.BUSY", streamConfig("BUSY", 1, ""), nil)
		db.fill(app)
		db.failOver()
		_, _ = app.tryPublish("BUSY.x", "1") // the write that finds the failover may be refused
		app.expectLostRange("S", 6, 10)
	})
	t.Run("with a new owner", func(t *testing.T) {
		t.Parallel()
		db := laggingDatabase{postgres, t, "next_"}
		c := reserveCluster(t, 3, db.config()).start()
		app := connect(t, c.Servers[0], "app")
		db.fill(app)
		app.create("LATE", 1, "")
		app.publish("LATE", 1, 3)
		owner := c.named(app.awaitOwner("S"))
		db.failOver()
		owner.Stop()
		app = connect(t, c.except(owner.Name)[0], "app")
		app.expectLostRange("S", 6, 10)
		app.expectLostRange("LATE", 1, 3)
	})
	t.Run("while a single server is stopped", func(t *testing.T) {
		t.Parallel()
		db := laggingDatabase{postgres, t, "single_"}
		s := startAlone(t, db.config())
		db.fill(connect(t, s, "app"))
		s.Stop()
		db.failOver()
		s.Start()
		connect(t, s, "app").expectLostRange("S", 6, 10)
	})
}

func TestPublishThatACrashingDatabaseHasCommittedIsNotRefused(t *testing.T) {
	t.Parallel()
	db := laggingDatabase{testdb.Start(t, dbserver.Postgres, "synchronous_standby_names=absent",
		"synchronous_commit=local"), t, "crash_"}
	s := startAlone(t, db.config())
	app := connect(t, s, "app")
	app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
	// The commit of this message is durable, and then waits for a standby that does not exist.
	check(t, db.Execute(t.Context(), `CREATE FUNCTION hang() RETURNS trigger LANGUAGE plpgsql AS
		$$BEGIN PERFORM set_config('synchronous_commit', 'on', false); RETURN NEW; END$$`,
		`CREATE TRIGGER hang BEFORE INSERT ON crash_records FOR EACH ROW WHEN (NEW.payload = 'in doubt')
		EXECUTE FUNCTION hang()`))
	responses := app.subscribe("response.*")
	check(t, app.nc.PublishRequest("S.x", "response.first", []byte("in doubt")))
	poll.Until(t, func() error {
		n, err := db.Count(t.Context(), "pg_stat_activity WHERE wait_event = 'SyncRep'")
		return errorUnless(err == nil && n > 0, "no commit waits")
	})
	db.Kill()
	s.Log.Await("Stream has stopped")
	check(t, app.nc.PublishRequest("S.x", "response.second", []byte("refused")))
	if m := app.next(responses); m.Subject != "response.second" || !strings.Contains(string(m.Data), "10077") {
		t.Errorf("%s is %s", m.Subject, m.Data)
	}
	check(t, db.Run())
	s.Log.Await("Stream has resumed")
	app.publish("S", 2, 2)
}
