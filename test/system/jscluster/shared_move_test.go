//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// sharedOwner waits until a server has the store db open, and all servers know that. It must not be one of but.
func (c *cluster) sharedOwner(but ...string) (owner *testcluster.Server) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		others := c.except(but...)
		grant := others[0].Replication().Meta.Owner("db")
		differs := func(s *testcluster.Server) bool { return s.Replication().Meta.Owner("db") != grant }
		if grant.Confirmed == 0 || slices.Contains(but, grant.Owner) || slices.ContainsFunc(others, differs) {
			return fmt.Errorf("the store has the grant %+v", grant)
		}
		owner = c.named(grant.Owner)
		return nil
	})
	return owner
}

// copiesOf lists the stores that have messages of a stream, as "main" or "db", once for each server.
func (c *cluster) copiesOf(stream string) (stores []string, err error) {
	id := c.Servers[0].Replication().Meta.Lookup("APP", stream).ID
	sawDatabase := false
	for _, s := range c.Servers {
		for _, status := range s.Replication().Stores.Statuses() {
			opened := s.Replication().Stores.Store(status.Name)
			if opened == nil {
				continue
			}
			sawDatabase = sawDatabase || status.Name == "db"
			session, _ := opened.Session()
			found := false
			err := storage.EachLog(c.t.Context(), session, func(log *storage.LogInfo) error {
				found = found || slices.Equal(log.ID[:len(id)], id[:])
				return nil
			})
			_, _ = session.Close(c.t.Context()) // nothing was written
			if err != nil {
				return nil, err
			}
			if found {
				stores = append(stores, status.Name)
			}
		}
	}
	if !sawDatabase {
		return nil, fmt.Errorf("no server has the database open")
	}
	return stores, nil
}

// awaitCopies waits until a stream has stopped moving, and has data in exactly some stores.
func (c *cluster) awaitCopies(stream string, want ...string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		for _, s := range c.Servers {
			if a := s.Replication().Meta.Lookup("APP", stream); a == nil || a.StoreMove != nil || a.Change != nil {
				return fmt.Errorf("%s has the assignment %+v", s.Name, a)
			}
		}
		got, err := c.copiesOf(stream)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("%s is in the stores %q, want %q", stream, got, want)
		}
		return err
	})
}

// edit repeats an update of a stream with one replica until it is answered.
func (c *client) edit(stream, more string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if err := c.call("STREAM.UPDATE."+stream, streamConfig(stream, 1, more), nil); err != nil {
			return err
		}
		return nil
	})
}

// traffic is a publisher and a consumer of one stream, which repeat whatever fails.
type traffic struct {
	stream    string
	last      uint64          // the last acknowledged message
	confirmed map[uint64]bool // the messages whose acknowledgement by the consumer was confirmed
}

func (c *client) newTraffic(stream string) *traffic {
	c.t.Helper()
	c.publish(stream, 1, 10)
	_, err := c.CreateConsumer(c.ctx, stream, jetstream.ConsumerConfig{Durable: "C", AckWait: time.Second})
	check(c.t, err)
	tr := &traffic{stream: stream, last: 10, confirmed: make(map[uint64]bool)}
	tr.during(c, func() {})
	return tr
}

// during runs the traffic beside an action. Afterwards every message must be stored once and consumed, and none may
// have been delivered after its confirmed acknowledgement.
func (tr *traffic) during(c *client, action func()) {
	c.t.Helper()
	var consumer jetstream.Consumer
	poll.Until(c.t, func() (err error) {
		consumer, err = c.Consumer(c.ctx, tr.stream, "C")
		return err
	})
	var publisher, reader sync.WaitGroup
	defer reader.Wait()
	defer publisher.Wait()
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	acted := make(chan struct{})
	publisher.Go(func() { tr.publish(ctx, c, acted) })
	reader.Go(func() { tr.consume(ctx, c, consumer) })
	action()
	close(acted)
	publisher.Wait()
	poll.Until(c.t, func() error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		observer, err := c.Consumer(ctx, tr.stream, "C")
		if err == nil && observer.CachedInfo().AckFloor.Stream != tr.last {
			err = fmt.Errorf("the consumer is at %+v, want %d", observer.CachedInfo().AckFloor, tr.last)
		}
		return err
	})
	c.expectMessages(tr.stream, tr.last)
}

func (tr *traffic) publish(ctx context.Context, c *client, acted <-chan struct{}) {
	for answered := time.Now(); ctx.Err() == nil; {
		id := strconv.FormatUint(tr.last+1, 10)
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		ack, err := c.Publish(attempt, tr.stream+".x", []byte(id), jetstream.WithMsgID(id))
		cancel()
		if err == nil && ack.Sequence != tr.last+1 || time.Since(answered) > 2*testcluster.Patience {
			c.t.Errorf("message %s: %+v, %v", id, ack, err)
			return
		}
		if err == nil {
			tr.last++
			answered = time.Now()
		}
		select {
		case <-acted:
			if err == nil {
				return
			}
		default:
		}
		time.Sleep(20 * time.Millisecond) // the pace of the load
	}
}

func (tr *traffic) consume(ctx context.Context, c *client, consumer jetstream.Consumer) {
	for ctx.Err() == nil {
		m, err := consumer.Next(jetstream.FetchMaxWait(200 * time.Millisecond))
		if err != nil {
			time.Sleep(20 * time.Millisecond)
			continue
		}
		n, _ := strconv.ParseUint(string(m.Data()), 10, 64) // expectMessages checks the contents
		if tr.confirmed[n] {
			c.t.Errorf("message %d was delivered after its acknowledgement", n)
		}
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		reply, err := c.nc.RequestWithContext(attempt, m.Reply(), []byte("+ACK"))
		cancel()
		tr.confirmed[n] = err == nil && len(reply.Data) == 0
	}
}

func TestMovesBetweenLocalAndSharedStores(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"postgres", "mysql"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			block := startDatabase(t, driver)
			t.Run("by metadata", func(t *testing.T) { t.Parallel(); testSharedMoveByMetadata(t, block("a_")) })
			t.Run("by command", func(t *testing.T) { t.Parallel(); testSharedMoveByCommand(t, block("b_")) })
			t.Run("by move_from", func(t *testing.T) { t.Parallel(); testSharedMoveByOption(t, block("o_")) })
		})
	}
}

func testSharedMoveByMetadata(t *testing.T, block string) {
	c := startSwapCluster(t, 3, mainBlock+"db "+block+", default: main")
	owner := c.sharedOwner()
	other := c.except(owner.Name)[0]
	app := connect(t, other, "app")
	app.create("R", 3, "")
	app.refused("STREAM.UPDATE.R", streamConfig("R", 3, inStore("db")), 10069, "a stream in a shared store has one "+
		`replica, on the server that owns the store; to move it to "db", set its replicas to 1`)
	app.create("S", 1, on(other.Name))
	load := app.newTraffic("S")

	load.during(app, func() {
		app.edit("S", inStore("db"))
		c.awaitCopies("S", "db")
	})
	app.refused("STREAM.UPDATE.S", streamConfig("S", 1, inStore("missing")), 10069, "")
	t.Log("the stream fails over with the store, and leaves it")
	load.during(app, func() {
		owner.Stop()
		app.awaitOwner("S", owner.Name)
		owner.Start()
		c.awaitHealthy()
		app.edit("S", inStore(""))
		c.awaitCopies("S", "main")
	})
	app.moveTo("S", 3, inStore(""))
	app.expectMessages("S", load.last)
}

func testSharedMoveByCommand(t *testing.T, block string) {
	c := startSwapCluster(t, 3, mainBlock)
	app := connect(t, c.Servers[0], "app")
	var single []string
	for i, s := range c.Servers {
		single = append(single, fmt.Sprint("S", i))
		app.create(single[i], 1, on(s.Name))
	}
	app.create("NAMED", 1, inStore("main"))
	app.publish("NAMED", 1, 3)
	app.create("R", 3, "")
	app.publish("R", 1, 3)
	load := app.newTraffic("S1")

	c.reload(mainBlock + "db " + block + ", default: db")
	c.Servers[0].Log.Await(`new streams with several replicas go to store "main"`)
	c.sharedOwner()
	toDatabase := storemove.Selection{From: "main", To: "db"}
	moveAllButR := func() {
		result, err := c.moveStore(toDatabase)
		check(t, err)
		const advice = "`nats stream edit R --replicas 1`"
		if result.Incomplete || len(result.Staying) != 1 || !strings.Contains(result.Staying[0], advice) {
			t.Fatalf("got %+v", result)
		}
		if !strings.Contains(strings.Join(result.Notes, "\n"), `go to store "main" until you remove it`) {
			t.Fatalf("got the notes %q", result.Notes)
		}
	}
	load.during(app, moveAllButR)
	moveAllButR()
	for _, name := range append(single, "NAMED") {
		c.awaitCopies(name, "db")
	}
	app.must("STREAM.UPDATE.NAMED", streamConfig("NAMED", 1, inStore("main")), nil) // as it was created
	c.awaitCopies("NAMED", "db")

	t.Log("the advice works")
	app.must("STREAM.UPDATE.R", streamConfig("R", 1, ""), nil)
	c.awaitCopies("R", "main")
	c.expectHolders(toDatabase)
	c.awaitCopies("R", "db")
	app.create("NEW", 3, "")
	c.awaitCopies("NEW", "main", "main", "main")

	t.Log("everything goes back")
	c.reload(mainBlock + "db " + block + ", default: main")
	load.during(app, func() { c.expectHolders(storemove.Selection{From: "db", To: "main"}) })
	for _, name := range append(single, "NAMED", "R") {
		c.awaitCopies(name, "main")
	}
	c.reload(mainBlock)
	app.expectMessages("NAMED", 3)
	app.expectMessages("R", 3)
	load.during(app, func() {})
}

func TestMoveIntoASharedStoreWaitsForItsDatabase(t *testing.T) {
	t.Parallel()
	database := testdb.Start(t, dbserver.Postgres)
	c := startCrashCluster(t, fmt.Sprintf("{ driver: postgres, dsn: %q }", database.DSN))
	owner := c.sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, on(owner.Name))
	load := app.newTraffic("S")
	load.during(app, func() {
		reached := c.faults[owner.Name].at(moveStep{store: "db", kind: storage.Append}, database.Kill)
		app.edit("S", inStore("db"))
		c.await(reached)
		owner.Log.Await("Failed to move stream")
	})
	app.awaitInfo("S", "a move that waits", func(info *api.StreamInfo) bool {
		return info.Cluster.Group != nil && info.Cluster.Desired != nil
	})
	load.during(app, func() {
		check(t, database.Run())
		c.awaitCopies("S", "db")
	})
}
