//go:build integration && unix

package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// eachDatabase runs a test on PostgreSQL, behind PgBouncer in transaction mode, and on MariaDB.
func eachDatabase(t *testing.T, test func(t *testing.T, driver, dsn string)) {
	t.Parallel()
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		test(t, "postgres", testdb.Start(t, dbserver.Postgres).DSN)
	})
	t.Run("pgbouncer", func(t *testing.T) {
		t.Parallel()
		test(t, "postgres", testdb.Start(t, dbserver.Postgres).PgBouncer(t, "pool_mode=transaction").DSN)
	})
	t.Run("mysql", func(t *testing.T) {
		t.Parallel()
		test(t, "mysql", testdb.Start(t, dbserver.MariaDB).DSN)
	})
}

func TestAStoreStaysWithItsOwnerUnlessAServerAsksToTakeItOver(t *testing.T) {
	eachDatabase(t, func(t *testing.T, driver, dsn string) {
		l := newLedger(t)
		options := inDatabase(t, driver, dsn, "")
		first := startStreamServer(t, options)
		first.fill(streamIn("ORDERS", ""))
		first.fill(streamIn("DELETED", ""))
		expectRefusedStart(t, inDatabase(t, driver, dsn, ""), first.Server)
		forcing := inDatabase(t, driver, dsn, ", take_over: true")
		if out, err := runStoreCommand(t, forcing, "verify"); err != nil {
			t.Fatalf("verify: %v\n%s", err, out)
		}
		if out, err := runStoreCommand(t, forcing, "export", "--stream", "ORDERS", "--out", "exported"); err != nil {
			t.Fatalf("export: %v\n%s", err, out)
		}
		if out, err := runStoreCommand(t, forcing, "repair", "--yes"); err == nil {
			t.Fatalf("a command has taken the store:\n%s", out)
		}
		l.publish(first)

		second := startStreamServer(t, forcing)
		first.WaitFor("store was taken over by another server") // without a write
		first.WaitFor("Waiting to get the store back")
		l.publish(second)
		l.expectRefusal(first)
		expectAdviceToStopTheOtherServer(t, first)
		second.fill(streamIn("ADDED", ""))
		_, err := second.js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "C"})
		if err := errors.Join(err, second.js.DeleteStream(t.Context(), "DELETED")); err != nil {
			t.Fatal(err)
		}
		second.Stop()

		l.publishEventually(first)
		expectAsLeft := func() {
			t.Helper()
			l.verify(first)
			first.expectMessages("ADDED", 1)
			if _, err := first.js.Consumer(t.Context(), "ORDERS", "C"); err != nil {
				t.Error(err)
			}
			if _, err := first.js.Stream(t.Context(), "DELETED"); !errors.Is(err, jetstream.ErrStreamNotFound) {
				t.Errorf("the deleted stream: %v", err)
			}
		}
		expectAsLeft()
		first.Stop()
		first = startStreamServer(t, options)
		expectAsLeft()
	})
}

func expectAdviceToStopTheOtherServer(t *testing.T, s *streamServer) {
	t.Helper()
	out, err := server.Command(t, server.Binary(t), "doctor", "-c", s.Path("server.conf")).CombinedOutput()
	misleads := strings.Contains(string(out), "Free space") || strings.Contains(string(out), "--accept-loss")
	if err == nil || misleads || !strings.Contains(string(out), "Stop the other server") {
		t.Errorf("doctor ends with %v:\n%s", err, out)
	}
}

func TestAReplacementTakesTheStoreOfAServerThatDoesNotAnswer(t *testing.T) {
	eachDatabase(t, func(t *testing.T, driver, dsn string) {
		first := startStreamServer(t, inDatabase(t, driver, dsn, ""))
		first.fill(streamIn("ORDERS", ""))
		first.Signal(syscall.SIGSTOP)
		defer first.Kill()
		startStreamServer(t, inDatabase(t, driver, dsn, "")).expectMessages("ORDERS", 1)
	})
}

func TestAReplacementWaitsOnceForAllStoresOfItsPredecessor(t *testing.T) {
	t.Parallel()
	dsn := testdb.Start(t, dbserver.Postgres).DSN
	stores := "default: a"
	for _, name := range []string{"a", "b", "c"} {
		stores += fmt.Sprintf(", %s { driver: postgres, dsn: %q, prefix: %[1]s_ }", name, dsn)
	}
	first := startStreamServer(t, inOwnDir(t, stores))
	first.fill(streamIn("ORDERS", "c"))
	first.Signal(syscall.SIGSTOP)
	defer first.Kill()
	second := startStreamServer(t, inOwnDir(t, stores))
	second.expectMessages("ORDERS", 1)
	if n := strings.Count(second.Stderr(), "Asking whether the owner"); n != 1 {
		t.Errorf("the replacement has waited %d times", n)
	}
}

func TestAnIdleStoreWritesNothingAndReadsOnceASecond(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres, "log_statement=all", "logging_collector=on", "log_filename=all.log")
	s := startStreamServer(t, inDatabase(t, "postgres", db.DSN, ", scrub: 0"))
	s.fill(streamIn("ORDERS", ""))
	const look = "SELECT name FROM trellis_migrations"
	var statements []string
	readFromLook := func(n int) error { // the statements from the nth look on
		text, err := os.ReadFile(folderOf(db) + "/data/log/all.log")
		statements = nil
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, look) {
				n--
			}
			if n <= 0 && strings.Contains(line, "LOG:") {
				statements = append(statements, line)
			}
		}
		if len(statements) == 0 {
			return errors.Join(err, errors.New("the store has not looked at its row often enough"))
		}
		return nil
	}
	began := time.Now()
	retry(t, func() error { return readFromLook(8) })
	retry(t, func() error { return readFromLook(3) })
	for _, statement := range statements {
		if !strings.Contains(statement, look) && !strings.Contains(statement, "-- ping") {
			t.Errorf("the idle store has run %s", statement)
		}
	}
	if seconds := int(time.Since(began) / time.Second); len(statements) > seconds+1 {
		t.Errorf("%d statements in %d seconds:\n%s", len(statements), seconds, statements)
	}
}

func TestAReloadRefusesACopyThatLacksAcknowledgedMessages(t *testing.T) {
	t.Parallel()
	db := database{testdb.Start(t, dbserver.Postgres), t, "trellis_"}
	l := newLedger(t)
	file := filepath.Join(t.TempDir(), "dsn")
	save := func(dsn string) {
		if err := os.WriteFile(file, []byte(dsn), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(db.DSN)
	o := inOwnDir(t, fmt.Sprintf("main { driver: postgres, dsn_file: %q }", file))
	s := startStreamServer(t, o)
	s.fill(streamIn("ORDERS", ""))
	db.execute("CREATE SCHEMA copy")
	db.eachTable("CREATE TABLE copy.%[1]s (LIKE %[1]s INCLUDING ALL); INSERT INTO copy.%[1]s TABLE %[1]s")
	l.publish(s)
	save(db.DSN + " search_path=copy")
	if line := s.Reload(o.Config); !strings.Contains(line.Text, "a copy that lacks acknowledged writes") {
		t.Fatalf("the reload has ended with %s", line.Text)
	}
	s.WaitFor("stop the server, copy the database")
	db.execute("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'trellis'")
	l.publishEventually(s) // the file still names the copy
	l.verify(s)
}

func TestADuplicateIsConfirmedOnlyWhileTheDatabaseHasItsOriginal(t *testing.T) {
	t.Parallel()
	db := database{testdb.Start(t, dbserver.Postgres), t, "twice_"}
	l := newLedger(t)
	s := startStreamServer(t, db.options())
	s.fill(streamIn("ORDERS", ""))
	db.eachTable("CREATE TABLE %[1]s_standby AS TABLE %[1]s")
	if _, err := s.js.Publish(t.Context(), "ORDERS", []byte("lost"), jetstream.WithMsgID("lost")); err != nil {
		t.Fatal(err)
	}
	db.eachTable("DELETE FROM %[1]s; INSERT INTO %[1]s TABLE %[1]s_standby")
	retry(t, func() error { return l.try(s, "lost", server.Patience) })
	l.verify(s)
}

func TestACancelledWaitForTheStandbyIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	p := startReplicatedPair(t)
	s := startStreamServer(t, inDatabase(t, "postgres", p.dsn+" client_min_messages=error", ""))
	s.fill(streamIn("ORDERS", ""))
	p.must(p.primary.Execute(t.Context(), "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()"))
	awaitRows(t, p.primary, "pg_stat_replication WHERE sync_state = 'sync'")
	p.standby.Kill()
	awaitRows(t, p.primary, "(SELECT 1) one WHERE NOT EXISTS (SELECT 1 FROM pg_stat_replication)")
	future, err := s.js.PublishAsync("ORDERS", []byte("unreplicated"))
	p.must(err)
	const waiting = "pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'trellis'"
	for range 2 { // the commit of the message, and that of the reopening
		awaitRows(t, p.primary, waiting)
		p.must(p.primary.Execute(t.Context(), "SELECT pg_cancel_backend(pid) FROM "+waiting))
	}
	s.WaitFor("the wait for a synchronous standby was cancelled")
	select {
	case ack := <-future.Ok():
		t.Fatalf("the server has acknowledged %+v", ack)
	default:
	}
	p.must(p.standby.Run())
	newLedger(t).publishEventually(s)
}

func TestAFailoverToALaggingStandbyGoesOnWithoutTheOldPrimary(t *testing.T) {
	t.Parallel()
	p := startReplicatedPair(t)
	s := startStreamServer(t, inDatabase(t, "postgres", p.dsn, ""))
	s.fill(streamIn("ORDERS", ""))
	p.awaitStandby()
	p.promote()
	newLedger(t).publish(s) // which the standby lacks
	p.primary.Kill()
	s.WaitFor("Storage has lost acknowledged writes") // without a write
	l := newLedger(t)
	l.next()
	l.publishEventually(s)
	l.verify(s)
}

func TestASilentFirstHostDoesNotBlockTheSecond(t *testing.T) {
	t.Parallel()
	db, silent := testdb.Start(t, dbserver.Postgres), shortdir.New(t)
	listener, err := net.Listen("unix", silent+"/.s.PGSQL.5432") // it accepts no connection
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dsn := fmt.Sprintf("%s host=%s,%s", db.DSN, silent, folderOf(db))
	startStreamServer(t, inDatabase(t, "postgres", dsn, "")).fill(streamIn("ORDERS", ""))
}

func TestANewConnectionReadsTheConnectionStringAgain(t *testing.T) {
	t.Parallel()
	db := database{testdb.Start(t, dbserver.Postgres), t, "trellis_"}
	db.execute("CREATE ROLE first LOGIN SUPERUSER; CREATE ROLE second LOGIN SUPERUSER")
	file := filepath.Join(t.TempDir(), "dsn")
	save := func(dsn string) {
		if err := os.WriteFile(file, []byte(dsn), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	disconnect := func() {
		db.execute("SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'trellis'")
	}
	save(db.DSN + " user=first")
	l := newLedger(t)
	s := startStreamServer(t, inOwnDir(t, fmt.Sprintf("main { driver: postgres, dsn_file: %q }", file)))
	s.fill(streamIn("ORDERS", ""))
	save(db.DSN + " user='seco")
	disconnect()
	l.publishEventually(s)
	save(db.DSN + " user=second")
	db.execute("ALTER ROLE first NOLOGIN")
	disconnect()
	l.publishEventually(s)
	l.verify(s)
}

func TestACopyOfAFaultToleranceGroupLeavesTheStoreToTheActiveServer(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("streaming { id: c, ft_group: g }\nstorage { db { driver: postgres, dsn: %q } }",
		testdb.Start(t, dbserver.Postgres).DSN)
	active := server.Start(t, server.Options{Config: config})
	active.WaitFor("Streaming Server is ready")
	server.Start(t, server.Options{Config: config}).WaitFor("it belongs to a running server")
	if strings.Contains(active.Stderr(), "taken over") {
		t.Error(active.Stderr())
	}
}

// The servers of the copy hear each other try the store, which must not count as hearing its owner.
func TestACopyOfAFaultToleranceGroupLeavesTheStoreToAnOwnerThatAnswersNoQuestions(t *testing.T) {
	t.Parallel()
	db := database{testdb.Start(t, dbserver.Postgres), t, "trellis_"}
	config := fmt.Sprintf("streaming { id: c, ft_group: g }\nstorage { db { driver: postgres, dsn: %q } }\n", db.DSN)
	founder := server.Start(t, server.Options{Config: config})
	founder.WaitFor("Streaming Server is ready")
	founder.Stop()
	db.execute("UPDATE trellis_store SET holder = 'process 1 on production (AAAA)'") // as release 0.9 writes it
	ctx, stop := context.WithCancel(t.Context())
	var writes sync.WaitGroup
	defer writes.Wait()
	defer stop()
	writes.Go(func() {
		const commitForever = "DO $$ BEGIN LOOP UPDATE trellis_store SET batch = batch + 1; COMMIT; " +
			"PERFORM pg_sleep(0.05); END LOOP; END $$"
		_ = db.Execute(ctx, "SET application_name = trellis", commitForever) // it ends with the context
	})
	awaitRows(t, db.Server, "pg_stat_activity WHERE wait_event = 'PgSleep'")
	ports := []int{freeport.Port(t), freeport.Port(t)}
	var copies []*server.Server
	for i, port := range ports {
		routes := fmt.Sprintf("cluster { name: c, listen: '127.0.0.1:%d', routes: ['nats://127.0.0.1:%d'] }",
			port, ports[1-i])
		copies = append(copies, server.Start(t, server.Options{Config: config + routes}))
	}
	for _, s := range copies {
		s.WaitFor("it belongs to a running server")
	}
	awaitRows(t, db.Server, "trellis_store WHERE holder LIKE '%production%'")
}

func TestDoctorNamesATransformWhoseModuleWasLostWithTheDisk(t *testing.T) {
	t.Parallel()
	storage := fmt.Sprintf("default: local, local { driver: file, dir: files }, db { driver: postgres, dsn: %q }",
		testdb.Start(t, dbserver.Postgres).DSN)
	start := func() (*streamServer, func(args ...string) (string, error)) {
		o := inOwnDir(t, storage)
		o.Config += "deployments { accounts: ['$G'] }\n"
		s := startStreamServer(t, o)
		return s, func(args ...string) (string, error) {
			args = append(args, "-c", s.Path("server.conf"))
			out, err := server.Command(t, server.Binary(t), args...).CombinedOutput()
			return string(out), err
		}
	}
	script := filepath.Join(t.TempDir(), "mask.js")
	if err := os.WriteFile(script, []byte("export default function (m) {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, run := start()
	s.fill(streamIn("ORDERS", "db"))
	deploy := []string{"plugin", "deploy", "--on", "publish", "--subjects", "ORDERS", "--owner", "$G", "mask", script}
	if out, err := run(deploy...); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.Stop()
	s, run = start()
	newLedger(t).expectRefusal(s)
	if out, err := run("doctor"); err == nil || !strings.Contains(out, "cannot be loaded") {
		t.Errorf("doctor ends with %v:\n%s", err, out)
	}
	if out, err := run(deploy...); err != nil || !strings.Contains(out, "Restored $G/mask") {
		t.Errorf("the second deployment ends with %v:\n%s", err, out)
	}
	newLedger(t).publishEventually(s)
}
