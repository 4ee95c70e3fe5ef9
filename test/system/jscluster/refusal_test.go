//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// responsesTo sends a message, and returns a subscription with all its responses. It sets the start of m.Reply.
func (c *client) responsesTo(m nats.Msg) *nats.Subscription {
	c.t.Helper()
	m.Reply = nats.NewInbox() + m.Reply
	responses := c.subscribe(m.Reply)
	check(c.t, c.nc.PublishMsg(&m))
	return responses
}

func expectNoResponse(t *testing.T, what string, responses *nats.Subscription) {
	t.Helper()
	m, err := responses.NextMsg(5 * time.Second)
	if err == nil {
		t.Errorf("%s got %s", what, m.Data)
	} else if !errors.Is(err, nats.ErrTimeout) {
		t.Errorf("%s got %v", what, err)
	}
}

func TestAFormerLeaderDoesNotRefuseWhatItsSuccessorStores(t *testing.T) {
	vnet.Test(t, testAFormerLeaderDoesNotRefuseWhatItsSuccessorStores)
}

func testAFormerLeaderDoesNotRefuseWhatItsSuccessorStores(t *testing.T) {
	c, disks := startWithFreezingStores(t)
	app := connect(t, c.Servers[0], "app")
	app.must("STREAM.CREATE.S",
		`{"name":"S","subjects":["S.>","$O.S.>"],"num_replicas":3,"allow_atomic":true,"allow_batched":true}`, nil)
	former := c.named(app.settled("S").Cluster.Leader)
	app = connect(t, c.except(former.Name)[0], "app")

	disks[former.Name].Lock() // it cannot resign, and so listens, until its write has ended
	thaw := sync.OnceFunc(disks[former.Name].Unlock)
	defer thaw()
	check(t, app.nc.Publish("S.first", nil))
	time.Sleep(50 * time.Millisecond)
	heal := c.isolate(former)
	app.awaitOwner("S", former.Name)
	heal()
	c.AwaitMesh()
	app.awaitSubscriptionsOf(former)

	responses := make(map[string]*nats.Subscription)
	for name, m := range map[string]nats.Msg{
		"a plain publish":     {Subject: "S.x"},
		"a conditional one":   {Subject: "S.new", Header: nats.Header{jetstream.ExpectedLastSubjSeqHeader: {"0"}}},
		"a chunk":             {Subject: "$O.S.C.x"},
		"a fast batch of one": {Subject: "S.x", Reply: ".10.fail.1.2.$FI"},
		"an atomic batch": {Subject: "S.x", Header: nats.Header{
			"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"},
		}},
	} {
		responses[name] = app.responsesTo(m)
		if ack := string(app.next(responses[name]).Data); strings.Contains(ack, "error") {
			t.Errorf("%s got %s", name, ack)
		}
	}
	thaw()
	app.awaitMessages("S", uint64(1+len(responses)))
	for name, further := range responses {
		expectNoResponse(t, name, further)
	}
}

func TestAStepDownRefusesWhatItLeavesInTheInbox(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		h := startSlowHandover(t)
		h.brake.delay.Store(int64(2800 * time.Millisecond)) // the step-down waits for 2.5 seconds
		responses := h.app.responsesTo(nats.Msg{Subject: "S.slow"})
		h.app.send("STREAM.LEADER.STEPDOWN.S", "")
		if m, err := responses.NextMsg(3 * time.Second); !errors.Is(err, nats.ErrNoResponders) {
			t.Fatalf("got %v, %v, want no responders", m, err)
		}
		h.awaitOutcome(0)
	})
}

// database is the driver of one store that all servers share. Opening it fences the last owner.
type database struct {
	memory.Driver
	store  storage.Store
	down   atomic.Bool
	writes atomic.Int64
}

var errDatabaseDown = errors.New("the database is down")

func (d *database) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Name = "database"
	description.Capabilities = storage.Persistent
	return description
}

func (d *database) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (_ storage.Store, opening storage.Opening, err error) {
	if d.store == nil {
		d.store, _, err = d.Driver.Open(ctx, settings, h)
	}
	connection := databaseConnection{d.store, d}
	if err == nil {
		opening, err = connection.Reopen(ctx)
	}
	return connection, opening, err
}

type databaseConnection struct {
	storage.Store
	database *database
}

func (c databaseConnection) Submit(b *storage.Batch, done func(error)) error {
	if c.database.down.Load() {
		return fmt.Errorf("%w: %w", storage.ErrStopped, errDatabaseDown)
	}
	c.database.writes.Add(1)
	return c.Store.Submit(b, done)
}

func (c databaseConnection) Reopen(ctx context.Context) (storage.Opening, error) {
	if c.database.down.Load() {
		return storage.Opening{}, errDatabaseDown
	}
	return c.Store.Reopen(ctx)
}

func (databaseConnection) Close(context.Context) (storage.State, error) { return storage.State{}, nil }

// startWithDatabase starts a cluster whose shared store has the stream S with two messages.
func startWithDatabase(t *testing.T) (c *cluster, db *database, owner *testcluster.Server) {
	c = reserveCluster(t, 3, "storage { db { driver: database } }")
	db = new(database)
	for _, s := range c.Servers {
		s.Drivers.Storage = append(s.Drivers.Storage, db)
	}
	owner = c.start().sharedOwner()
	app := connect(t, owner, "app")
	app.create("S", 1, `,"allow_atomic":true`)
	app.publish("S", 1, 2)
	return c, db, owner
}

func TestAFormerOwnerOfASharedStoreRefusesNothing(t *testing.T) {
	for name, header := range map[string]nats.Header{
		"a plain publish":           nil,
		"the right last sequence":   {jetstream.ExpectedLastSeqHeader: {"3"}},
		"the right last message ID": {jetstream.ExpectedLastMsgIDHeader: {"3"}},
		"the rest of a batch":       {"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"2"}},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, _, former := startWithDatabase(t)
				c.isolate(former)
				connect(t, c.sharedOwner(former.Name), "app").publish("S", 3, 3)
				stale := connect(t, former, "app")
				expectNoResponse(t, name, stale.responsesTo(nats.Msg{Subject: "S.x", Header: header}))
			})
		})
	}
}

func TestTheOwnerOfASharedStoreRefusesAtOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, db, owner := startWithDatabase(t)
		app, began, writes := connect(t, owner, "app"), time.Now(), db.writes.Load()
		app.request("S.x", "", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1")
		if db.writes.Load() != writes {
			t.Error("staging a message has cost a write")
		}
		if got := app.request("S.x", "", jetstream.ExpectedLastSeqHeader, "1"); !strings.Contains(got, "10071") {
			t.Errorf("a wrong last sequence got %s", got)
		}
		db.down.Store(true)
		if got := app.request("S.x", ""); !strings.Contains(got, "10077") {
			t.Errorf("without the database, a publish got %s", got)
		}
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("the responses took %v", took)
		}
	})
}
