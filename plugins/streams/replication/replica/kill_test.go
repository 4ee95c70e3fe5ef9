package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/store"
	sdkhost "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// killed is what `kill -9` leaves of a host.
type killed struct {
	during    string
	catalogue string
	disks     map[string]*faulty.Disk
	messages  uint64 // that the stream must have
}

// host is a server with a catalogue and two stores. It records what a kill would leave after each write to the
// catalogue, and around each batch that changes what the catalogue lists.
type host struct {
	*server
	dir    string
	disks  map[string]*faulty.Disk
	stores *store.Stores
	broken atomic.Bool // no further session can be opened

	mu     sync.Mutex
	now    killed // without catalogue and disks; nothing is recorded while during is empty
	kills  []killed
	digest string // of the last kill
}

func (c *cluster) startHost(k killed) *host {
	c.t.Helper()
	h := &host{server: &server{cluster: c}, dir: c.t.TempDir(), disks: k.disks}
	h.alive.Store(true)
	path, log := filepath.Join(h.dir, "server.conf"), slog.New(slog.DiscardHandler)
	const sizes = "driver: file, journal_size: 128KB, segment_size: 32KB, reserve: 0"
	text := fmt.Sprintf("store_dir: %q\nstorage { default: x, x { dir: x, %s }, y { dir: y, %[2]s } }", h.dir, sizes)
	c.check(os.WriteFile(path, []byte(text), 0o600))
	c.check(os.WriteFile(h.cataloguePath(), []byte(k.catalogue), 0o600))
	catalogue, err := store.OpenCatalogue(h.dir) // a first start is killed when it has rewritten the file
	c.check(err)
	c.check(catalogue.Close())
	options, report, err := config.Load(path, os.LookupEnv)
	c.check(err)
	c.check(report.Err())
	h.stores = store.NewStores(h, clock.System(), log)
	change, err := h.stores.Prepare(c.t.Context(), nil, options)
	if err != nil {
		c.t.Fatalf("killed %s: %v", k.during, err)
	}
	change.Commit()
	h.engine, err = engine.Open(c.t.Context(), engine.Options{Stores: h, Log: log, ReplicasAsStreams: k.messages > 0})
	if err != nil {
		c.t.Fatalf("killed %s: %v", k.during, err)
	}
	return h
}

func (c *cluster) newHost() *host {
	return c.startHost(killed{disks: map[string]*faulty.Disk{"x": faulty.New(), "y": faulty.New()}})
}

func (h *host) stop() {
	h.begin("", 0)
	h.cluster.check(h.engine.Close(context.Background()))
	h.stores.Close(context.Background())
}

func (h *host) cataloguePath() string { return filepath.Join(h.dir, "trellis.catalogue") }

// begin names the next change, and says how many messages must survive a kill during it.
func (h *host) begin(change string, messages uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now = killed{during: change, messages: messages}
}

func (h *host) record() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for previous := ""; h.now.during != ""; { // until two copies are equal, and so of one moment
		k := h.now
		text, _ := os.ReadFile(h.cataloguePath())
		k.catalogue = string(text)
		k.disks = copyDisks(h.disks)
		digest := fmt.Sprint(k.catalogue, k.disks["x"].Digest(), k.disks["y"].Digest())
		if digest == h.digest {
			return
		}
		if digest == previous {
			h.kills = append(h.kills, k)
			h.digest = digest
			return
		}
		previous = digest
	}
}

func copyDisks(disks map[string]*faulty.Disk) map[string]*faulty.Disk {
	all := faulty.LoseNothing()
	return map[string]*faulty.Disk{"x": disks["x"].Crash(all), "y": disks["y"].Crash(all)}
}

func (h *host) Storage(_ *config.Place, name string, _ *option.Report) (storage.Driver, string) {
	if name == "memory" {
		return memory.Driver{}, ""
	}
	return recordedDriver{file.Driver{Disk: h.disks[name]}, h}, ""
}

type recordedDriver struct {
	storage.Driver
	host *host
}

func (d recordedDriver) Open(
	ctx context.Context, settings *option.Settings, h sdkhost.Host,
) (storage.Store, storage.Opening, error) {
	opened, opening, err := d.Driver.Open(ctx, settings, h)
	return recordedStore{opened, d.host}, opening, err
}

type recordedStore struct {
	storage.Store
	host *host
}

func (s recordedStore) Submit(b *storage.Batch, done func(error)) error {
	listed := func(op storage.Op) bool {
		return op.Kind == storage.Create || op.Kind == storage.Drop || op.Kind == storage.Delete ||
			op.Kind == storage.Put && op.Document.Key[0] != 'g'
	}
	if !slices.ContainsFunc(b.Ops, listed) {
		return s.Store.Submit(b, done)
	}
	s.host.record()
	return s.Store.Submit(b, func(err error) {
		s.host.record()
		done(err)
		s.host.record()
	})
}

func (h *host) Names() []string { return []string{"x", "y"} }

func (h *host) Open(_ context.Context, name string) (engine.Session, error) {
	if h.broken.Load() {
		return engine.Session{}, storage.ErrClosed
	}
	session, opening := h.stores.Store(name).Session()
	return engine.Session{Store: session, Opening: opening, Description: h.stores.Store(name).Description()}, nil
}

func (h *host) Place(id storage.LogID, store, label string) error {
	h.record()
	defer h.record()
	return h.stores.Catalogue().Place(id, store, label)
}

func (h *host) Forget(id storage.LogID) error {
	h.record()
	defer h.record()
	return h.stores.Catalogue().Forget(id)
}

func (h *host) Where(id storage.LogID) string {
	where, _ := h.stores.Catalogue().Where(id)
	return where
}

func (h *host) Placed(visit func(storage.LogID, string, string)) { h.stores.Catalogue().Each(visit) }

// lead opens the stream as the only replica of its group.
func (h *host) lead(store string, lineage uint64) {
	c := h.cluster
	var err error
	h.replica, err = replica.Open(c.t.Context(), replica.Options{
		Engine: h.engine, Node: h.node, ID: streamID, Name: streamName, Settings: engine.Settings{Store: store},
		Frontend: h.server, Incarnation: 1, Bootstrap: c.founders, Lineage: lineage,
	})
	c.check(err)
	h.replica.Start()
	c.await("a leader", h.replica.Leading)
}

func (h *host) create(store string) *engine.Stream {
	plain, err := h.engine.Create(context.Background(), streamName, engine.Settings{Store: store}, nil, h.server)
	h.cluster.check(err)
	return plain
}

func (h *host) move(plain *engine.Stream, store string) {
	h.cluster.check(plain.MoveTo(context.Background(), store))
	h.cluster.await("the move", func() bool { return !plain.MoveStatus().Running })
}

// changeEverything takes streams through each kind of change to the catalogue.
func (h *host) changeEverything() {
	const messages = 3000 // enough for a checkpoint log
	c, ctx := h.cluster, context.Background()
	h.begin("while a store gets its first replica", 0)
	h.lead("x", 0)
	h.fill(messages, 1)
	time.Sleep(time.Minute)
	h.begin("while a replica moves", messages)
	move := h.replica.NewMove("y")
	c.check(move.Copy(ctx))
	c.check(h.replica.FinishMove(ctx, move, 1))
	c.check(move.Close(ctx))
	h.lead("y", 0)
	h.begin("during a scale-down", messages)
	plain, err := h.replica.Localize(ctx)
	c.check(err)
	plain.Adopt(h.server)
	h.begin("while a stream moves", messages)
	h.move(plain, "x")
	h.begin("during a scale-up", messages)
	h.lead("x", 1)
	h.begin("while a replica leaves", 0)
	c.check(h.replica.Leave(ctx))
	h.begin("while a replica returns", 0)
	h.lead("x", 2)
	h.begin("while a replica is deleted during a move", 0)
	move = h.replica.NewMove("y")
	c.check(move.Copy(ctx))
	c.check(h.replica.Delete(ctx))
	h.begin("while a stream is created beside a stale copy", 0)
	plain = h.create("y")
	c.check(move.Close(ctx))
	h.begin("while a stream is deleted", 0)
	c.check(plain.Delete(ctx))
}

func (h *host) messages() (count uint64) {
	for _, s := range h.engine.Recovered() {
		count += s.State().Messages
	}
	return count
}

func TestServerStartsAfterAKillAtEveryWriteOfTheCatalogue(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *cluster) {
		h := c.newHost()
		h.node = consensus.NewNode(consensus.Options{Server: "a", Network: c.net.Join("a")})
		h.changeEverything()
		h.node.Close()
		h.stop()
		if len(h.kills) < 60 {
			t.Fatalf("only %d writes were seen", len(h.kills))
		}
		for i := 0; i < len(h.kills); i += testsize.ForRace(1, 5) {
			k := h.kills[i]
			again := c.startHost(k)
			if got := again.messages(); got != k.messages {
				t.Errorf("killed %s: %d of %d messages are left", k.during, got, k.messages)
			}
			again.stop()
		}
	})
}

func TestOutdatedCatalogueDoesNotDeleteTheNewerCopyOfAMovedStream(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *cluster) {
		h := c.newHost()
		plain := h.create("x")
		time.Sleep(time.Second)
		h.begin("before the move", 0)
		h.record()
		h.move(plain, "y")
		answer := make(chan engine.Outcome, 1)
		plain.Append(&engine.Batch{Messages: []engine.Message{{Subject: []byte("a"), Tag: answer}}})
		c.check((<-answer).Err)
		h.stop()
		old := h.kills[0]
		old.disks["y"] = h.disks["y"]
		for range 2 {
			again := c.startHost(old)
			if got := again.messages(); got != 1 {
				t.Errorf("the stream has %d messages", got)
			}
			again.stop()
			text, err := os.ReadFile(again.cataloguePath())
			c.check(err)
			old.catalogue = string(text)
		}
	})
}

func TestStreamThatFailsToLoadAfterAScaleDownIsNotForgotten(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *cluster) {
		h := c.newHost()
		defer h.stop()
		h.node = consensus.NewNode(consensus.Options{Server: "a", Network: c.net.Join("a")})
		defer h.node.Close()
		h.lead("x", 0)
		h.fill(10, 1)
		h.broken.Store(true)
		if _, err := h.replica.Localize(t.Context()); err == nil {
			t.Fatal("the stream was loaded")
		}
		h.broken.Store(false)
		if listed := h.engine.Replicas(); len(listed) != 1 {
			t.Fatalf("the engine lists %v, so an empty stream would be created", listed)
		}
		h.lead("x", 1)
		plain, err := h.replica.Localize(t.Context())
		c.check(err)
		if got := plain.State().Messages; got != 10 || len(h.engine.Replicas()) != 0 {
			t.Errorf("%d messages, and the replicas %v", got, h.engine.Replicas())
		}
	})
}
