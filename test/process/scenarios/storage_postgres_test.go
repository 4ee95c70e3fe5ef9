//go:build integration

package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// database is the tables of one store in PostgreSQL.
type database struct {
	*dbserver.Server
	t    *testing.T
	name string // prefix of the tables, and application name of the connections
}

func (d database) options() server.Options {
	dsn := d.DSN + " application_name=" + d.name
	return inOwnDir(d.t, fmt.Sprintf("main { driver: postgres, dsn: %q, prefix: %s }", dsn, d.name))
}

func (d database) execute(statement string) {
	d.t.Helper()
	if err := d.Execute(d.t.Context(), statement); err != nil {
		d.t.Fatal(err)
	}
}

func (d database) disconnect() {
	d.execute("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = '" + d.name + "'")
}

// eachTable runs a statement, in which %[1]s is the name, for each table of the store, in one transaction.
func (d database) eachTable(format string) {
	var statements []string
	for _, table := range []string{"store", "logs", "records", "documents", "document_names"} {
		statements = append(statements, fmt.Sprintf(format, d.name+table))
	}
	d.execute(strings.Join(statements, ";"))
}

// retry calls do until it succeeds.
func retry(t *testing.T, do func() error) {
	t.Helper()
	deadline := time.After(server.Patience)
	for err := do(); err != nil; err = do() {
		select {
		case <-deadline:
			t.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func TestPostgresChangesHands(t *testing.T) {
	t.Parallel()
	postgres := testdb.Start(t, dbserver.Postgres)
	t.Run("a server that lost its connection does not take the store back", func(t *testing.T) {
		t.Parallel()
		secondServerKeepsTheStore(t, database{postgres, t, "two_"})
	})
	t.Run("streams that a standby lacks can be written and deleted", func(t *testing.T) {
		t.Parallel()
		failoverLosesStreams(t, database{postgres, t, "standby_"})
	})
}

func secondServerKeepsTheStore(t *testing.T, db database) {
	a := startStreamServer(t, db.options())
	a.fill(streamIn("ORDERS", ""))
	db.disconnect()
	forced := db.options()
	forced.Config = strings.Replace(forced.Config, "prefix:", "take_over: true, prefix:", 1)
	b := startStreamServer(t, forced)
	for seq := uint64(2); seq <= 3; seq++ {
		if ack, err := b.js.Publish(t.Context(), "ORDERS", []byte("from b")); err != nil || ack.Sequence != seq {
			t.Fatalf("the second server acknowledges %+v, want %d: %v", ack, seq, err)
		}
		if ack, err := a.js.Publish(t.Context(), "ORDERS", []byte("from a")); err == nil {
			t.Fatalf("the first server acknowledges %d", ack.Sequence)
		}
	}
	a.WaitFor("store was taken over by another server")
}

func failoverLosesStreams(t *testing.T, db database) {
	o := db.options()
	s := startStreamServer(t, o)
	s.fill(streamIn("KEPT", ""))
	db.eachTable("CREATE TABLE %[1]s_standby AS TABLE %[1]s")
	s.fill(streamIn("WRITTEN", ""))
	s.fill(streamIn("DELETED", ""))
	consumer, err := s.js.CreateConsumer(t.Context(), "WRITTEN", jetstream.ConsumerConfig{Durable: "C"})
	if err != nil {
		t.Fatal(err)
	}
	db.disconnect()
	db.eachTable("DELETE FROM %[1]s; INSERT INTO %[1]s TABLE %[1]s_standby")

	var ack *jetstream.PubAck
	retry(t, func() (err error) {
		ack, err = s.js.Publish(t.Context(), "WRITTEN", []byte("after"))
		return err
	})
	if m, err := consumer.Next(); err != nil || string(m.Data()) != "after" || ack.Sequence != 2 {
		t.Errorf("sequence %d was acknowledged, and the consumer got %v: %v", ack.Sequence, m, err)
	}
	retry(t, func() error {
		err := s.js.DeleteStream(t.Context(), "DELETED")
		if errors.Is(err, jetstream.ErrStreamNotFound) { // the attempt that has failed took effect
			return nil
		}
		return err
	})
	s.WaitFor("Storage has lost acknowledged writes")
	s.Stop()
	s = startStreamServer(t, o)
	s.expectMessages("KEPT", 1)
	s.expectMessages("WRITTEN", 1)
}
