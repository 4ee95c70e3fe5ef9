//go:build unix

package dependencies

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// These tests decide which server has a store in a database.

const waitsForOwner = "Waiting for the owner of the store to end"

// programIn returns the program of the earlier release that a variable names.
func programIn(t *testing.T, variable string) string {
	program := os.Getenv(variable)
	if program == "" {
		t.Skipf("NOT TESTED: %s does not name the program of a release", variable)
	}
	return program
}

// storeAt is a store in PostgreSQL. It runs in a program's plugin, unless that is "".
func storeAt(program string, dsn func(*broker) string) *dependency {
	d := asStore(new(dependency), func() string { return "" })
	d.config = func(b *broker) string {
		settings := fmt.Sprintf("dsn: %q, timeout: %q", dsn(b), b.timeout)
		if program == "" {
			return fmt.Sprintf("storage { main { driver: postgres, %s } }", settings)
		}
		const plugin = "storage { main { process: %q, args: [plugin, serve, storage/postgres], config { %s } } }"
		return fmt.Sprintf(plugin, program, settings)
	}
	return d
}

// launchSecond launches a server of this build with the same store, and another state directory.
func launchSecond(t *testing.T, d *dependency) *broker {
	d.release = ""
	second := newCluster(t, d, 1).brokers[0]
	second.launch()
	return second
}

func (b *broker) logs(text string) {
	b.cluster.eventually(func() error {
		if !strings.Contains(b.Stderr(), text) {
			return fmt.Errorf("%s has not logged %q", b.name, text)
		}
		return nil
	})
}

func TestAReplacementWaitsForAnOwnerInLameDuckMode(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "mysql", "postgres in a plugin"} {
		for _, state := range []string{"idle", "writing", "of the last release"} {
			t.Run(name+"/"+state, func(t *testing.T) {
				t.Parallel()
				d := stores[name](t)
				own := d.config
				d.config = func(b *broker) string { return own(b) + "\nlame_duck_grace_period: \"110s\"" }
				if state == "of the last release" {
					d.release = programIn(t, "TRELLIS_TEST_RELEASED")
				}
				owner := startCluster(t, d, 1).brokers[0]
				client := owner.connect(nats.Name("keeps the owner in lame duck mode"))
				var publisher sync.WaitGroup
				t.Cleanup(publisher.Wait)
				publisher.Go(func() {
					for state == "writing" && wait.Sleep(t.Context(), 100*time.Millisecond) {
						_ = client.Publish("ORDERS", nil) // it fails once the owner has ended
					}
				})
				if d.release == "" {
					stranger := launchSecond(t, d)
					if stranger.Wait() != 78 || strings.Contains(stranger.Stderr(), waitsForOwner) {
						t.Fatalf("beside an owner that serves, want exit code 78 at once:\n%s", stranger.Stderr())
					}
				}
				owner.Signal(syscall.SIGUSR2)
				owner.logs("Entering lame duck mode")
				replacement := launchSecond(t, d)
				replacement.logs(waitsForOwner)
				must(t, errorOf(client.Request("ORDERS", []byte("last"), recoveryLimit)))
				owner.Signal(syscall.SIGINT)
				replacement.logs(ready)
				replacement.cluster.hasLast()
			})
		}
	}
}

func TestASessionThatMayBeTheOwnersIsNoReasonToGiveUp(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres)
	d := storeAt("", func(*broker) string { return db.DSN })
	own := d.config
	d.config = func(b *broker) string { return own(b) + "\nlame_duck_duration: \"30s\"" }
	startCluster(t, d, 1).brokers[0].Stop()
	must(t, db.Execute(t.Context(), "UPDATE trellis_store SET holder = 'process 1 on dead (AAAA)'")) // as 0.9 writes it
	session, err := pgx.Connect(t.Context(), db.DSN+" application_name=trellis")
	must(t, err)
	defer session.Close(context.Background())
	must(t, errorOf(session.Exec(t.Context(), "COMMIT")))

	second := launchSecond(t, d)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGUSR2} {
		second.logs(waitsForOwner)
		second.Signal(signal)
		if code := second.Wait(); code != 0 {
			t.Fatalf("exit code %d after %v:\n%s", code, signal, second.Stderr())
		}
		second.launch()
	}
	time.Sleep(time.Minute) // the length of its wait
	if second.becomesReady() || second.Wait() != 1 {
		t.Fatalf("want exit code 1:\n%s", second.Stderr())
	}
	second.launch()
	second.logs(waitsForOwner)
	must(t, session.Close(t.Context()))
	second.logs(ready)
}

func TestAnOwnerThatIsCutOffHandsOverToTheServerThatIsNot(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(*testing.T) string{
		"compiled in": func(*testing.T) string { return "" },
		"plugin":      func(t *testing.T) string { return server.Binary(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := testdb.Start(t, dbserver.Postgres)
			ways := map[string]*relay.Faulty{"n0": relayTo(t, db), "n1": relayTo(t, db), "n2": relayTo(t, db)}
			c := startWithoutTimeouts(t, storeAt(program(t), func(b *broker) string {
				return hostsOf(ways[b.name]) + " user=trellis dbname=postgres sslmode=disable"
			}), 3)
			owner := c.leader()
			others := slices.DeleteFunc(slices.Clone(c.brokers), func(b *broker) bool { return b == owner })
			ways[owner.name].Drop()
			ways[others[0].name].Drop()
			began := time.Now()
			others[1].logs("Storage opened store=main")
			t.Logf("handed over after %v", time.Since(began))
			c.recovers()
		})
	}
}

func TestAnOwnerThatCanWriteButNotConnectKeepsItsStore(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres)
	must(t, db.Execute(t.Context(), "CREATE USER n0 SUPERUSER", "CREATE USER n1 SUPERUSER", "CREATE USER n2 SUPERUSER"))
	c := startWithoutTimeouts(t, storeAt("", func(b *broker) string { return db.DSN + " user=" + b.name }), 3)
	owner := c.leader()
	const endReaders = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity " +
		"WHERE usename = '%s' AND query LIKE '%%trellis_migrations%%'" // the one that has last looked for a question
	must(t, db.Execute(t.Context(), "ALTER ROLE "+owner.name+" NOLOGIN"))
	c.eventually(func() error {
		must(t, db.Execute(t.Context(), fmt.Sprintf(endReaders, owner.name)))
		if n := strings.Count(owner.Stderr(), "answers again"); n < 3 {
			return fmt.Errorf("the owner's writes have ended %d silences", n)
		}
		return nil
	})
	if strings.Contains(owner.Stderr(), "leaving it to other servers") {
		t.Error(owner.Stderr())
	}
}

func TestAnOwnerReplacesConnectionsThatHaveDiedSilently(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "mysql", "postgres in a plugin"} {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", servers), func(t *testing.T) {
				t.Parallel()
				d := stores[name](t)
				c := startWithoutTimeouts(t, d, servers)
				owner := c.leader()
				client := owner.connect(nats.Name("publisher"))
				time.Sleep(3 * time.Second) // in which the idle store gets a connection for its watch
				d.Forget()
				began := time.Now()
				must(t, errorOf(client.Request("ORDERS", []byte("last"), recoveryLimit)))
				t.Logf("stored after %v", time.Since(began))
				c.hasLast()
			})
		}
	}
}
