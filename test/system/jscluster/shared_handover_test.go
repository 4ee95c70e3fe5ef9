//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectLeadershipChange sends a pull request to the consumer C of S, and expects its status after an action.
func (c *client) expectLeadershipChange(action func()) {
	c.t.Helper()
	inbox := c.subscribe(nats.NewInbox())
	check(c.t, c.nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", inbox.Subject, []byte("1")))
	c.awaitWaiting("S.C")
	action()
	if m := c.next(inbox); m.Header.Get("Status") != "409" {
		c.t.Fatalf("the request gets %v %q", m.Header, m.Data)
	}
}

func TestWaitingPullsAreToldOfTheHandoverOfASharedStore(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3, "storage { db "+startDatabase(t, "postgres")("a_")+" }").start()
	owner := c.sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, "")
	app.putDurable("C", "")
	app.expectLeadershipChange(owner.Stop)
	app.publish("S", 1, 1) // the stream is served by then
}

func TestWaitingPullsAreToldWhenTheLeaderOfTwoReplicasStops(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 2, "")
		leader := c.named(app.settled("S").Cluster.Leader)
		app = connect(t, c.except(leader.Name)[0], "app")
		app.putDurable("C", "")
		app.expectLeadershipChange(leader.Stop)
	})
}

// restartEmpty stops all servers, and starts them without their folders.
func (c *cluster) restartEmpty() {
	c.stopAll()
	for _, s := range c.Servers {
		_, rest, _ := strings.Cut(s.Settings.Config, `store_dir: "`)
		dir, _, _ := strings.Cut(rest, `"`)
		check(c.t, os.RemoveAll(dir))
	}
	c.startTogether()
}

// startTogether starts all servers at once, and does not wait for their health.
func (c *cluster) startTogether() {
	var starts sync.WaitGroup
	for _, s := range c.Servers {
		starts.Go(s.Start)
	}
	starts.Wait()
}

func TestADeployedTransformLastsAsLongAsTheSharedStore(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3, "storage { db "+startDatabase(t, "postgres")("a_")+" }", deploymentsBlock).start()
	c.sharedOwner()
	app := connect(t, c.Servers[0], "app")
	app.must("STREAM.CREATE.S", `{"name":"S","subjects":["secret"]}`, nil)
	check(t, app.deployMask(""))
	var want []string
	notForS := nats.Header{"Nats-Expected-Stream": {"other"}}
	publishEverywhere := func(stored string) {
		t.Helper()
		for _, s := range c.Servers {
			app = connect(t, s, "app")
			poll.Until(t, func() error {
				_, err := app.tryPublish("secret", fmt.Sprint("card", len(want)))
				return err
			})
			want = append(want, stored)
		}
		for i, payload := range app.storedPayloads("S") {
			if (payload == "masked") != (want[i] == "masked") {
				t.Fatalf("message %d is %q, want %s", i+1, payload, want[i])
			}
		}
	}
	c.restartEmpty()
	for _, s := range c.Servers { // the first message of each server's first client
		nc := connect(t, s, "app").nc
		echo, err := nc.SubscribeSync("secret")
		check(t, err)
		check(t, nc.PublishMsg(&nats.Msg{Subject: "secret", Data: []byte("card"), Header: notForS}))
		m, err := echo.NextMsgWithContext(t.Context())
		check(t, err)
		if string(m.Data) != "masked" {
			t.Fatalf("a subscriber on %s got %q", s.Name, m.Data)
		}
	}
	publishEverywhere("masked")
	app.removeMask()
	c.restartEmpty()
	publishEverywhere("clear")
}

func TestClientThatCreatesItsStreamsFindsThoseInTheSharedStoreOfANewCluster(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3, "storage { db "+startDatabase(t, "postgres")("a_")+" }").start()
	app := connect(t, c.sharedOwner(), "app")
	names := []string{"A", "B", "C", "D"}
	for _, name := range names {
		app.create(name, 1, "")
		app.publish(name, 1, 2)
	}
	c.restartEmpty()
	app = connect(t, c.Servers[0], "app")
	poll.Until(t, func() error { // a stream in memory would be created in another store
		refusal := app.call("STREAM.CREATE.D", streamConfig("D", 1, `,"storage":"memory"`), nil)
		if refusal == nil {
			t.Fatal("a new stream has taken the name of a stored one")
		}
		if !refusal.Is(api.ErrStreamNameExist) {
			return refusal
		}
		return nil
	})
	for _, name := range names {
		poll.Until(t, func() error {
			if refusal := app.call("STREAM.CREATE."+name, streamConfig(name, 1, ""), nil); refusal != nil {
				return refusal
			}
			return nil
		})
		app.awaitMessages(name, 2)
	}
}

func TestANewClusterServesItsOtherStoresWhileTheSharedOneIsDown(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("storage { db { driver: postgres, dsn: %q } }", "host="+shortdir.New(t))
	c := reserveCluster(t, 3, config, deploymentsBlock)
	c.startTogether()
	app := connect(t, c.Servers[0], "app")
	app.create("S", 1, `,"storage":"memory"`)
	app.publish("S", 1, 2)
}

func TestAnotherClusterDoesNotTakeASharedStore(t *testing.T) {
	t.Parallel()
	config := "storage { db " + startDatabase(t, "postgres")("a_") + " }"
	production := reserveCluster(t, 3, config).start()
	owner := production.sharedOwner()
	app := connect(t, owner, "app")
	app.create("S", 1, "")
	staging := reserveCluster(t, 3, config).start()
	for _, s := range staging.Servers {
		s.Log.Await("it belongs to a running server")
	}
	app.publish("S", 1, 3)
	if n := production.logged("taken over"); n > 0 {
		t.Errorf("the store was taken over %d times", n)
	}
	production.stopAll()
	time.Sleep(8 * time.Second) // in which a server that had only failed would try again
	if n := staging.logged("Storage opened store=db"); n > 0 {
		t.Fatal("the other cluster has taken the store during a restart")
	}
	staging.Servers[0].Reload()
	connect(t, staging.Servers[0], "app").awaitMessages("S", 3)
	staging.Servers[0].Stop() // the others were refused too, but the store is their cluster's now
	connect(t, staging.Servers[1], "app").awaitMessages("S", 3)
}

// A cluster that starts from copies of the disks has the same ID, server names and grants as the original.
func TestACopyOfTheDisksDoesNotTakeASharedStore(t *testing.T) {
	t.Parallel()
	config := "storage { db " + startDatabase(t, "postgres")("a_") + " }"
	production, staging := reserveCluster(t, 3, config).start(), reserveCluster(t, 3, config)
	connect(t, production.sharedOwner(), "app").create("S", 1, "")
	production.stopAll()
	for i, s := range production.Servers {
		check(t, os.CopyFS(directoryOf(staging.Servers[i]), os.DirFS(directoryOf(s))))
	}
	app := connect(t, production.start().Servers[0], "app")
	app.awaitMessages("S", 0)
	for _, s := range staging.Servers {
		s.Start()
	}
	for _, s := range staging.Servers {
		s.Log.Await("it belongs to a running server")
	}
	app.publish("S", 1, 3)
	if n := production.logged("taken over"); n > 0 {
		t.Errorf("the store was taken over %d times", n)
	}
	production.stopAll()
	time.Sleep(20 * time.Second) // in which a server that kept trying would find the owner silent
	if n := staging.logged("Storage opened store=db"); n > 0 {
		t.Error("the copy has taken the store while production was down")
	}
}

func (c *cluster) stopAll() {
	for _, s := range c.Servers {
		s.Stop()
	}
}

// The owner keeps its store open for a while, and answers questions, as the plugin of a frozen server would.
func TestServersThatHaveJustRestartedReplaceALostOwnerWithoutAskingIt(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3, "storage { db "+startDatabase(t, "postgres")("a_")+" }")
	c.UseMemoryNetwork()
	owner := c.start().sharedOwner()
	for _, s := range c.except(owner.Name) {
		s.Stop()
		s.Start()
		c.AwaitMesh()
		c.awaitHealthy()
	}
	owner = c.sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, "")
	app.publish("S", 1, 3)
	c.isolate(owner)
	app.awaitOwner("S", owner.Name)
	app.publish("S", 4, 6)
	app.expectMessages("S", 6)
	for _, s := range c.except(owner.Name) {
		if s.Log.Count("Asking whether the owner") > 0 {
			t.Errorf("%s has waited for an answer", s.Name)
		}
	}
}

func TestTheNextOwnerKnowsAnOldDatabaseFromTheLatestOne(t *testing.T) {
	t.Parallel()
	latest, old := testdb.Start(t, dbserver.Postgres), testdb.Start(t, dbserver.Postgres)
	dsn := fmt.Sprintf("%s host=%s,%s", latest.DSN, socketFolder(latest), socketFolder(old))
	c := reserveCluster(t, 3, fmt.Sprintf("storage { db { driver: postgres, dsn: %q } }", dsn)).start()
	owner := c.sharedOwner()
	app := connect(t, owner, "app")
	app.create("S", 1, "")
	app.publish("S", 1, 3)
	before := owner.Replication().Meta.Owner("db")
	check(t, latest.Execute(t.Context(),
		"SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name = 'trellis'"))
	app.publish("S", 4, 6)
	poll.Until(t, func() error {
		return errorUnless(owner.Replication().Meta.Owner("db").Epoch > before.Epoch, "the new epoch is not recorded")
	})
	latest.Kill()
	for _, s := range c.except(owner.Name) {
		s.Log.Await("has an old state of the store")
	}
	check(t, latest.Run())
	app.awaitMessages("S", 6)
}

func socketFolder(db *dbserver.Server) string {
	return strings.TrimPrefix(strings.Fields(db.DSN)[0], "host=")
}

// cuttableLink is a way to a PostgreSQL server that can fall silent.
type cuttableLink struct {
	dsn string
	cut sync.RWMutex // locked while nothing passes
}

func (l *cuttableLink) forward(to, from net.Conn) {
	defer to.Close()
	_, _ = io.Copy(gatedWriter{to, &l.cut}, from) // the other direction ends with it
}

type gatedWriter struct {
	io.Writer
	gate *sync.RWMutex
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.Writer.Write(p)
}

func startCuttableLink(t *testing.T, db *dbserver.Server) *cuttableLink {
	const socket = ".s.PGSQL.5432"
	dir, target := shortdir.New(t), socketFolder(db)
	listener, err := net.Listen("unix", filepath.Join(dir, socket))
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	l := &cuttableLink{dsn: db.DSN + " host=" + dir}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("unix", filepath.Join(target, socket))
			if err != nil {
				client.Close()
				continue
			}
			go l.forward(server, client)
			go l.forward(client, server)
		}
	}()
	return l
}

func TestAnOwnerThatIsSilentlyCutOffFromItsDatabaseHandsOver(t *testing.T) {
	t.Parallel()
	db := testdb.Start(t, dbserver.Postgres)
	c := reserveCluster(t, 3)
	links := make(map[string]*cuttableLink)
	for _, s := range c.Servers {
		links[s.Name] = startCuttableLink(t, db)
		// The driver's own timeout would outlast the test.
		s.Settings.Config += fmt.Sprintf("\nstorage { db { driver: postgres, dsn: %q, timeout: 1h } }",
			links[s.Name].dsn)
	}
	owner := c.start().sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, "")
	app.publish("S", 1, 3)
	links[owner.Name].cut.Lock()
	defer links[owner.Name].cut.Unlock()
	check(t, app.nc.Publish("S.x", []byte("in doubt")))
	c.sharedOwner(owner.Name)
	owner.Log.Await("Storage closed")
	poll.Until(t, func() error {
		_, err := app.tryPublish("S.x", "after")
		return err
	})
}

// pluginLike is the driver postgres as a plugin shows it: without its own watch, and perhaps down.
type pluginLike struct {
	postgres.Driver
	down *atomic.Bool
}

func (d pluginLike) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Name = "pluginlike"
	return description
}

func (d pluginLike) Open(ctx context.Context, s *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	if d.down.Load() {
		return nil, storage.Opening{}, errors.New("the plugin is down")
	}
	opened, opening, err := d.Driver.Open(ctx, s, h)
	return pluginLikeStore{opened, d.down}, opening, err
}

type pluginLikeStore struct {
	storage.Store
	down *atomic.Bool
}

func (s pluginLikeStore) Documents(ctx context.Context, from, to []byte, n int) ([]storage.Document, error) {
	if s.down.Load() { // a call waits for the plugin's restart
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Store.Documents(ctx, from, to, n)
}

func (s pluginLikeStore) Submit(batch *storage.Batch, done func(error)) error {
	if s.down.Load() {
		return storage.ErrStopped
	}
	return s.Store.Submit(batch, done)
}

func (s pluginLikeStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.down.Load() {
		<-ctx.Done()
		return storage.Opening{}, ctx.Err()
	}
	return s.Store.Reopen(ctx)
}

func TestAnIdleOwnerAnswersThroughItsPlugin(t *testing.T) {
	t.Parallel()
	config := fmt.Sprintf("storage { db { driver: pluginlike, dsn: %q } }", testdb.Start(t, dbserver.Postgres).DSN)
	production, staging := reserveCluster(t, 3, config), reserveCluster(t, 3, config)
	for _, s := range slices.Concat(production.Servers, staging.Servers) {
		s.Drivers = new(testcluster.Drivers(pluginLike{down: new(atomic.Bool)}))
	}
	production.start().sharedOwner()
	for _, s := range staging.start().Servers {
		s.Log.Await("it belongs to a running server")
	}
}

func TestAnOwnerWhosePluginIsDownHandsOver(t *testing.T) {
	t.Parallel()
	dsn := testdb.Start(t, dbserver.Postgres).DSN
	c := reserveCluster(t, 3, fmt.Sprintf("storage { db { driver: pluginlike, dsn: %q } }", dsn))
	down := make(map[string]*atomic.Bool)
	for _, s := range c.Servers {
		down[s.Name] = new(atomic.Bool)
		s.Drivers = new(testcluster.Drivers(pluginLike{down: down[s.Name]}))
	}
	owner := c.start().sharedOwner()
	app := connect(t, c.except(owner.Name)[0], "app")
	app.create("S", 1, "")
	app.publish("S", 1, 3)
	down[owner.Name].Store(true)
	app.awaitOwner("S", owner.Name)
	app.publish("S", 4, 6)
	app.expectMessages("S", 6)
}

func TestADeployedTransformLastsAsLongAsTheSecondStoreOfASingleServer(t *testing.T) {
	t.Parallel()
	files := t.TempDir()
	c := reserveStandalones(t, 1, fmt.Sprintf("storage { default: files, files { driver: file, dir: %q }, db %s }",
		files, startDatabase(t, "postgres")("a_"))+deploymentsBlock)
	s := c.Servers[0]
	defer s.Stop() // before its files are removed
	s.Start()
	app := connect(t, s, "app")
	app.must("STREAM.CREATE.S", `{"name":"S","subjects":["secret"],"metadata":{"trellis.store":"db"}}`, nil)
	check(t, app.deployMask(""))
	publishAfterLoss := func(id string) {
		t.Helper()
		s.Stop()
		check(t, os.RemoveAll(files))
		c.restartEmpty()
		app = connect(t, s, "app")
		_, err := app.Publish(app.ctx, "secret", []byte(id))
		check(t, err)
	}
	publishAfterLoss("first")
	app.removeMask()
	publishAfterLoss("second")
	app.awaitPayloads("S", "masked", "second")
}
