//go:build unix

package dependencies

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

var bob = nats.UserInfo("bob", "bob-password")

var firstDatabase sync.Once

// startWithBob starts a database that has the user bob. All are copies of one template, and so one system.
func startWithBob(t *testing.T) *dbserver.Server {
	firstDatabase.Do(func() { testdb.Start(t, dbserver.Postgres).Kill() }) // which leaves the template
	db := testdb.Start(t, dbserver.Postgres, "fsync=off")
	must(t, db.Execute(t.Context(), createUsers, addAlice, "INSERT INTO users VALUES ('bob', 'bob-password')"))
	return db
}

// startStandby starts a standby that has the user bob, and never learns that he was deleted.
func startStandby(t *testing.T) *dbserver.Server {
	db := startWithBob(t)
	must(t, db.Execute(t.Context(), fmt.Sprintf("COPY (SELECT) TO '%s/data/standby.signal'", postgresFolder(db)),
		"CHECKPOINT"))
	db.Kill()
	must(t, db.Run())
	return db
}

func startLogins(t *testing.T, parameters string, relays ...*relay.Faulty) (*cluster, *broker) {
	dsn := hostsOf(relays...) + " user=trellis dbname=postgres sslmode=disable " + parameters
	c := startCluster(t, asLogins(new(dependency), "postgres", func() string { return dsn }), 1)
	return c, c.brokers[0]
}

// doctorNotes returns nil if doctor succeeds, and mentions a text.
func (b *broker) doctorNotes(text string) error {
	t := b.cluster.t
	doctor := server.Command(t, server.Binary(t), "doctor", "-c", "server.conf")
	doctor.Dir = b.dir
	out, err := doctor.Output()
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), text) {
		return fmt.Errorf("doctor does not succeed with the note %q: %v\n%s", text, err, out)
	}
	return nil
}

// connect returns a connection that stays open until the server closes it.
func (b *broker) connect(as nats.Option) (nc *nats.Conn) {
	b.cluster.eventually(func() (err error) {
		nc, err = nats.Connect("nats://"+b.address, as, nats.NoReconnect(), nats.Timeout(attempt),
			nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		return err
	})
	b.cluster.t.Cleanup(nc.Close)
	return nc
}

func (c *cluster) closes(nc *nats.Conn) {
	c.t.Helper()
	c.eventually(func() error {
		if !nc.IsClosed() {
			return errors.New("the removed user is still connected")
		}
		return nil
	})
}

func TestLoginsUseAStandbyOnlyWhileNoPrimaryAnswers(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres, "fsync=off")
	must(t, db.Execute(t.Context(), createUsers, addAlice))
	primary, standby := relayTo(t, db), relayTo(t, startStandby(t))

	_, b := startLogins(t, "", standby)
	must(t, b.logIn(bob))
	_, b = startLogins(t, "target_session_attrs=prefer-standby", primary, standby)
	must(t, b.logIn(bob))

	c, b := startLogins(t, "", standby, primary)
	must(t, b.refuses("the deleted user", bob))
	for _, fail := range []func(){primary.Refuse, primary.Drop} {
		fail()
		admitted := b.connect(bob)
		c.eventually(func() error { return b.doctorNotes("uses the standby " + standby.Addr) })
		primary.Restore()
		c.closes(admitted)
		for range 10 {
			must(t, b.refuses("the deleted user", bob))
		}
		if b.doctorNotes("standby") == nil {
			t.Error("doctor still mentions the standby")
		}
	}
	if !strings.Contains(b.Stderr(), "uses the standby "+standby.Addr) {
		t.Errorf("the log does not mention the standby:\n%s", b.Stderr())
	}

	must(t, db.Execute(t.Context(), "ALTER ROLE trellis NOLOGIN"))
	c.reloads() // which closes the connections
	c.reportsOutage()
	if b.logIn(bob) == nil {
		t.Error("a primary that refuses the server counts as absent")
	}
}

func TestReloadKeepsTheChoiceOfHost(t *testing.T) {
	t.Parallel()
	primary, standby := relayTo(t, startWithBob(t)), relayTo(t, startStandby(t))
	primary.Drop()
	c, b := startLogins(t, "connect_timeout=10", primary, standby) // far longer than a login may take
	for range 3 {
		c.reloads()
		must(t, b.logIn(bob))
	}
}

func TestLoginsNeverReturnToAFormerPrimary(t *testing.T) {
	t.Parallel()
	promoted := startStandby(t)
	former, successor := relayTo(t, startWithBob(t)), relayTo(t, promoted)
	c, b := startLogins(t, "", former, successor)
	admitted := b.connect(bob)
	refusesBob := func() error { return b.refuses("the user whom the new primary has deleted", bob) }

	must(t, promoted.Execute(t.Context(), "SELECT pg_promote()", "DELETE FROM users WHERE name = 'bob'"))
	former.Drop()
	c.recovers()
	former.Restore()
	c.reloads()
	c.eventually(refusesBob)
	c.closes(admitted)
	c.eventually(func() error { return b.doctorNotes(former.Addr + ", a former primary") })

	successor.Refuse()
	c.reloads()
	if b.logIn(bob) == nil {
		t.Fatal("the former primary stands in for its successor")
	}
	c.eventually(func() error {
		_ = b.logIn(bob) // doctor quotes the latest failure
		return b.doctorNames("former primary")
	})
	successor.Restore()
	c.recovers()

	b.Signal(syscall.SIGTERM)
	b.Wait()
	b.start()
	c.recovers()
	c.eventually(func() error { return b.doctorNotes("a former primary") })
	c.eventually(refusesBob)
}

func TestLoginsFollowAPromotionWhileTheFormerPrimaryAnswers(t *testing.T) {
	t.Parallel()
	promoted := startStandby(t)
	c, b := startLogins(t, "", relayTo(t, startWithBob(t)), relayTo(t, promoted))
	admitted := b.connect(bob)
	must(t, promoted.Execute(t.Context(), "SELECT pg_promote()", "DELETE FROM users WHERE name = 'bob'"))
	c.closes(admitted)
	c.eventually(func() error { return b.refuses("the deleted user", bob) })
}

func TestReloadKeepsTheChoiceOfLDAPReplica(t *testing.T) {
	t.Parallel()
	d := directoryLogins(t)
	d.addSecond()
	c := startCluster(t, d, 1)
	d.Drop()
	c.recovers()
	attempts := d.Accepted()
	c.reloads()
	c.recovers()
	if d.Accepted() != attempts {
		t.Error("a login has tried the silent replica again")
	}
}
