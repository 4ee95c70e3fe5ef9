//go:build unix

package dependencies

import (
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // for sql.Open
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// These tests stop servers while a store is silent or slow.

// beyondSilence is longer than a shutdown waits for a silent store.
const beyondSilence = 8 * time.Second

var stores = map[string]func(*testing.T) *dependency{
	"postgres": postgresStore, "mysql": mysqlStore, "postgres in a plugin": postgresStoreInAPlugin,
	"process": storePlugin.asProcess, "remote": storePlugin.asRemote,
}

// startWithoutTimeouts starts servers whose drivers never give up, so that only the shutdown can end their wait.
func startWithoutTimeouts(t *testing.T, d *dependency, servers int) *cluster {
	c := newCluster(t, d, servers)
	for _, b := range c.brokers {
		b.timeout = time.Hour
	}
	c.start()
	return c
}

// publishLast publishes a message, and waits only until the server has it. Without a reply subject it is a plain one.
func (b *broker) publishLast(reply string) {
	must(b.cluster.t, b.with(func(nc *nats.Conn) error {
		return errors.Join(nc.PublishMsg(&nats.Msg{Subject: "ORDERS", Reply: reply, Data: []byte("last")}), nc.Flush())
	}))
}

// leader returns the server that serves the stream.
func (c *cluster) leader() *broker {
	var info *nats.StreamInfo
	must(c.t, c.brokers[0].withJetStream(func(js nats.JetStreamContext) (err error) {
		info, err = js.StreamInfo("ORDERS")
		return err
	}))
	for _, b := range c.brokers {
		if info.Cluster != nil && info.Cluster.Leader == b.name {
			return b
		}
	}
	return c.brokers[0]
}

// keepsItsStore waits for the exit, and fails the test if the server has given its store up. The stored data alone
// would not show that, because a relay delivers a whole transaction also after its sender has gone.
func (b *broker) keepsItsStore() {
	b.Wait()
	if strings.Contains(b.Stderr(), "no longer waits") {
		b.cluster.t.Errorf("%s has given its store up:\n%s", b.name, b.Stderr())
	}
}

// storeAnAcknowledgement has a consumer acknowledge a message, first without a reply subject, and then with one.
func (c *cluster) storeAnAcknowledgement() {
	must(c.t, c.brokers[0].with(func(nc *nats.Conn) error {
		m, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.hook", nil, recoveryLimit)
		if err != nil {
			return err
		}
		if err := nc.Publish(m.Reply, nil); err != nil {
			return err
		}
		_, err = nc.Request(m.Reply, nil, recoveryLimit)
		return err
	}))
}

// restart starts the servers again, and checks that they have all acknowledged messages.
func (c *cluster) restart() {
	for _, b := range c.brokers {
		b.Wait()
		b.timeout = timeout
		c.eventually(func() error { // a remote plugin may still hold the store for the earlier connection
			b.launch()
			if !b.becomesReady() {
				return fmt.Errorf("exit code %d", b.Wait())
			}
			return nil
		})
	}
	c.recovers()
}

// hasLast fails the test unless the stream has the message of publishLast.
func (c *cluster) hasLast() {
	must(c.t, c.brokers[0].withJetStream(func(js nats.JetStreamContext) error {
		for sequence := uint64(1); ; sequence++ {
			m, err := js.GetMsg("ORDERS", sequence)
			if err != nil {
				return fmt.Errorf("looking for the last publish before the shutdown: %w", err)
			}
			if string(m.Data) == "last" {
				return nil
			}
		}
	}))
}

func TestStopDoesNotWaitForASilentStore(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, start := range stores {
		for _, servers := range []int{1, 3} {
			for load, signal := range map[string]syscall.Signal{
				"idle": syscall.SIGTERM, "publishing": syscall.SIGTERM, "lame duck": syscall.SIGUSR2,
			} {
				isReplicated := servers > 1 && (name == "process" || name == "remote")
				if isReplicated && signal == syscall.SIGUSR2 {
					continue // its handover may use all of lame_duck_duration
				}
				t.Run(fmt.Sprint(name, "/", servers, "/", load), func(t *testing.T) {
					t.Parallel()
					d := start(t)
					own := d.config
					d.config = func(b *broker) string { return own(b) + "\nlame_duck_grace_period: \"1s\"" }
					c := startWithoutTimeouts(t, d, servers)
					leader := c.leader()
					c.storeAnAcknowledgement()
					d.Drop()
					if load != "idle" {
						leader.publishLast("reply")
					}
					began := time.Now()
					c.signal(signal)
					c.stopsInTime()
					t.Logf("stopped after %v", time.Since(began))
					d.Restore()
					c.restart()
				})
			}
		}
	}
}

// An owner gives its shared store up when it enters lame duck mode, and the other servers stay.
func TestOwnerOfASilentStoreStopsWhileItLosesTheStore(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	d := postgresStore(t)
	c := startWithoutTimeouts(t, d, 3)
	owner := c.leader()
	owner.connect(nats.Name("keeps the owner in lame duck mode"))
	d.Drop()
	owner.publishLast("reply")
	owner.Signal(syscall.SIGUSR2)
	owner.WaitFor("Entering lame duck mode")
	time.Sleep(time.Second) // in which it begins to release the store, before that counts as unreachable
	owner.Signal(syscall.SIGINT)
	owner.stopsInTime()
}

func TestStopOfStreamingDoesNotWaitForASilentStore(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	d := postgresStore(t)
	own := d.config
	d.stream = false
	d.config = func(b *broker) string { return own(b) + "\nstore_dir: state\nstreaming {}" }
	c := newCluster(t, d, 1)
	c.brokers[0].timeout = time.Hour
	c.brokers[0].start()
	d.Drop()
	c.signal(syscall.SIGTERM)
	c.stopsInTime()
}

// The publisher of a plain publish never learns of a failure, so the shutdown uses all its time for that message.
func TestStopStoresAPlainPublishIfTheStoreReturnsLate(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	test := func(name string, start func(*testing.T) *dependency, servers int, fail func(outages)) {
		t.Run(fmt.Sprint(name, "/", servers), func(t *testing.T) {
			t.Parallel()
			d := start(t)
			c := startWithoutTimeouts(t, d, servers)
			leader := c.leader()
			fail(d.outages)
			leader.publishLast("")
			c.signal(syscall.SIGTERM)
			time.Sleep(beyondSilence)
			d.Restore()
			leader.keepsItsStore()
			c.restart()
			c.hasLast()
		})
	}
	for name, start := range stores {
		test(name, start, 1, outages.Drop)
	}
	test("dead remote", storePlugin.asRemote, 1, outages.Refuse)
	test("postgres", postgresStore, 3, outages.Drop)
	test("remote", storePlugin.asRemote, 3, outages.Drop)
}

func TestStopWaitsForADatabaseThatIsOnlySlow(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			db := testdb.Start(t, dbserver.Postgres)
			d := asStore(new(dependency), func() string { return fmt.Sprintf("driver: postgres, dsn: %q", db.DSN) })
			c := startWithoutTimeouts(t, d, servers)
			leader := c.leader()
			must(t, db.Execute(t.Context(), fmt.Sprintf(`CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS
				'BEGIN PERFORM pg_sleep(%v); RETURN NEW; END'`, beyondSilence.Seconds()),
				`CREATE TRIGGER slow BEFORE INSERT ON trellis_records FOR EACH ROW WHEN (NEW.payload = 'last')
				EXECUTE FUNCTION delay()`))
			leader.publishLast("reply")
			c.signal(syscall.SIGTERM)
			leader.keepsItsStore()
			c.restart()
			c.hasLast()
		})
	}
}

func TestStopWaitsForADatabaseWhoseTablesAreLocked(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres)
	d := asStore(new(dependency), func() string { return fmt.Sprintf("driver: postgres, dsn: %q", db.DSN) })
	c := startWithoutTimeouts(t, d, 1)
	locker, err := pgx.Connect(t.Context(), db.DSN)
	must(t, err)
	_, err = locker.Exec(t.Context(), "BEGIN; LOCK TABLE trellis_store, trellis_records, trellis_documents")
	must(t, err)
	c.brokers[0].publishLast("reply")
	c.signal(syscall.SIGTERM)
	time.Sleep(beyondSilence)
	must(t, locker.Close(t.Context()))
	c.restart()
	c.hasLast()
}

func TestStopStoresAPlainAcknowledgementIfTheStoreReturnsLate(t *testing.T) {
	t.Parallel()
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			t.Parallel()
			d := postgresStore(t)
			c := startWithoutTimeouts(t, d, servers)
			leader := c.leader()
			nc := leader.connect(nats.Name("consumer"))
			m, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.hook", nil, recoveryLimit)
			must(t, err)
			d.Drop()
			for range 50_000 { // so that the acknowledgement is still in the stream's inbox when the signal comes
				must(t, m.InProgress())
			}
			must(t, errors.Join(m.Ack(), nc.Flush()))
			c.signal(syscall.SIGTERM)
			time.Sleep(beyondSilence)
			d.Restore()
			leader.keepsItsStore()
			c.restart()
			must(t, c.brokers[0].withJetStream(func(js nats.JetStreamContext) error {
				info, err := js.ConsumerInfo("ORDERS", "hook")
				if err == nil && info.AckFloor.Stream == 0 {
					return errors.New("the acknowledgement is lost")
				}
				return err
			}))
		})
	}
}

// The scrubber begins a second after the start. The lock keeps its query open until the database is silent.
func TestStopDoesNotWaitForTheScrubberOfASilentStore(t *testing.T) {
	t.Parallel()
	d, dsn := startMySQL(t)
	asStore(d, func() string { return fmt.Sprintf("driver: mysql, dsn: %q", dsn()) })
	locker, err := sql.Open("mysql", dsn())
	must(t, err)
	defer locker.Close()
	c := newCluster(t, d, 1)
	c.brokers[0].timeout = time.Hour
	c.brokers[0].start()
	_, err = locker.ExecContext(t.Context(), "LOCK TABLES trellis_documents WRITE")
	must(t, err)
	time.Sleep(3 * time.Second)
	d.Drop()
	c.signal(syscall.SIGTERM)
	c.stopsInTime()
}
