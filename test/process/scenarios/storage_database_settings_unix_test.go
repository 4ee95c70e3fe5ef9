//go:build integration && unix

package scenarios

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

const largeMessages = 96

// fillBeyondBuffers stores more than a backup can read ahead of its pipe.
func fillBeyondBuffers(t *testing.T, o server.Options) {
	s := startStreamServer(t, o)
	s.fill(streamIn("ORDERS", ""))
	body := make([]byte, 256<<10)
	for range largeMessages {
		rand.Read(body)
		if _, err := s.js.Publish(t.Context(), "ORDERS", body); err != nil {
			t.Fatal(err)
		}
	}
	s.Stop()
}

// backUpWithPause reads a backup from a pipe, and calls pause in the middle of it.
func backUpWithPause(t *testing.T, o server.Options, pause func()) ([]byte, error) {
	if err := os.WriteFile(filepath.Join(o.Dir, "command.conf"), []byte(o.Config), 0o600); err != nil {
		t.Fatal(err)
	}
	var backup, stderr bytes.Buffer
	command := server.Command(t, server.Binary(t), "store", "backup", "--out", "-", "-c", "command.conf")
	command.Dir = o.Dir
	command.Stderr = &stderr
	pipe, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(&backup, pipe, 1<<20); err != nil {
		t.Fatalf("%v, %v: %s", err, command.Wait(), &stderr)
	}
	pause()
	_, _ = io.Copy(&backup, pipe) // Wait has the cause
	if err := command.Wait(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, &stderr)
	}
	return backup.Bytes(), nil
}

func TestABackupOutlastsTheIdleLimitsOfItsDatabase(t *testing.T) {
	t.Parallel()
	const idleInTransaction = "ALTER ROLE trellis SET idle_in_transaction_session_timeout = '3s'"
	for name, limit := range map[string]string{
		"postgres":        idleInTransaction,
		"postgres pooled": idleInTransaction,
		"mysql wait":      "SET GLOBAL wait_timeout = 3",
		"mysql idle":      "SET GLOBAL idle_transaction_timeout = 3, GLOBAL idle_readonly_transaction_timeout = 3",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			driver, variant, _ := strings.Cut(name, " ")
			kind := dbserver.MariaDB
			paused := "information_schema.processlist WHERE command = 'Sleep' AND time > 4"
			if driver == "postgres" {
				kind = dbserver.Postgres
				paused = "pg_stat_activity WHERE state = 'idle in transaction' AND now() - state_change > '4s'"
			}
			db := testdb.Start(t, kind)
			fillBeyondBuffers(t, inDatabase(t, driver, db.DSN, ""))
			if err := db.Execute(t.Context(), limit); err != nil {
				t.Fatal(err)
			}
			dsn := db.DSN
			if variant == "pooled" {
				dsn = db.PgBouncer(t, "pool_mode=transaction").DSN
			}
			backup, err := backUpWithPause(t, inDatabase(t, driver, dsn, ""), func() { awaitRows(t, db, paused) })
			if err != nil {
				t.Fatal(err)
			}
			restored := inOwnDir(t, "main { driver: file, dir: main }")
			if err := os.WriteFile(filepath.Join(restored.Dir, "backup"), backup, 0o600); err != nil {
				t.Fatal(err)
			}
			if out, err := runStoreCommand(t, restored, "restore", "--from", "backup"); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			startStreamServer(t, restored).expectMessages("ORDERS", 1+largeMessages)
		})
	}
}

func TestABackupInConflictWithRecoveryPrintsARemedyThatWorks(t *testing.T) {
	t.Parallel()
	p := startReplicatedPair(t)
	fillBeyondBuffers(t, inDatabase(t, "postgres", p.primary.DSN, ""))
	configure := func(setting string) {
		p.must(p.standby.Execute(t.Context(), "ALTER SYSTEM SET "+setting, "SELECT pg_reload_conf()"))
	}
	round := 0
	vacuum := func() {
		round++
		p.must(p.primary.Execute(t.Context(), "UPDATE trellis_store SET epoch = epoch",
			"VACUUM (TRUNCATE false) trellis_store", fmt.Sprintf("CREATE TABLE round%d ()", round)))
		awaitRows(t, p.standby, fmt.Sprintf("pg_tables WHERE tablename = 'round%d'", round))
	}
	configure("max_standby_streaming_delay = 0")
	vacuum()
	fromStandby := inDatabase(t, "postgres", p.standby.DSN+" target_session_attrs=any", "")
	const remedy = "hot_standby_feedback = on"
	_, err := backUpWithPause(t, fromStandby, vacuum)
	if !strings.Contains(fmt.Sprint(err), remedy) {
		t.Fatalf("the backup has ended with %v", err)
	}
	t.Log(err)
	configure(remedy)
	awaitRows(t, p.primary, "pg_stat_replication WHERE backend_xmin IS NOT NULL")
	_, err = backUpWithPause(t, fromStandby, vacuum)
	p.must(err)
}

func TestATrustedDatabaseKeepsAcknowledgedMessagesThroughItsCrash(t *testing.T) {
	t.Parallel()
	const lazyCommits = " synchronous_commit=off wal_writer_delay=10s"
	for settings, driver := range map[string]string{
		"fsync=off" + lazyCommits: "postgres", "full_page_writes=off" + lazyCommits: "postgres",
		"innodb_doublewrite=0": "mysql", "innodb_flush_log_at_trx_commit=2 log_bin=binlog sync_binlog=0": "mysql",
	} {
		t.Run(strings.Split(settings, "=")[0], func(t *testing.T) {
			t.Parallel()
			kind := map[string]dbserver.Kind{"postgres": dbserver.Postgres, "mysql": dbserver.MariaDB}[driver]
			db := testdb.Start(t, kind, strings.Fields(settings)...)
			const remedy = "trust_durability: true"
			refused := server.Launch(t, inDatabase(t, driver, db.DSN, ""))
			t.Log(refused.WaitFor(remedy).Text)
			if refused.Wait() == 0 {
				t.Error("the refused server has exited with 0")
			}
			server.Launch(t, inDatabase(t, driver, db.DSN, ", sync: interval, "+remedy)).WaitFor("remove sync")

			trusting := inDatabase(t, driver, db.DSN, ", "+remedy)
			s := startStreamServer(t, trusting)
			s.fill(streamIn("ORDERS", ""))
			for range 100 {
				if _, err := s.js.Publish(t.Context(), "ORDERS", nil); err != nil {
					t.Fatal(err)
				}
			}
			db.Kill()
			s.Kill()
			if err := db.Run(); err != nil {
				t.Fatal(err)
			}
			startStreamServer(t, trusting).expectMessages("ORDERS", 101)
		})
	}
}

func TestNATSStreamingCanTrustItsDatabase(t *testing.T) {
	t.Parallel()
	for driver, db := range map[string]*dbserver.Server{
		"postgres": testdb.Start(t, dbserver.Postgres, "full_page_writes=off"),
		"mysql":    testdb.Start(t, dbserver.MariaDB, "innodb_doublewrite=0"),
	} {
		with := func(option string) server.Options {
			const block = "streaming { store: sql, sql { driver: %s, source: %q, %s } }"
			return server.Options{Config: fmt.Sprintf(block, driver, db.DSN, option)}
		}
		server.Launch(t, with("")).WaitFor("trust_durability: true")
		server.Start(t, with("trust_durability: true")).WaitFor("Streaming Server is ready")
	}
}
