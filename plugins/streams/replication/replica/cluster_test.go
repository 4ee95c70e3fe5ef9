package replica_test

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/simkit"
)

var (
	streamID   = consensus.GroupID{1, 2, 3}
	streamName = engine.Name{Kind: "test", Account: "A", Stream: "S"}
)

// cluster is a set of servers with one stream, on the real engine and file driver, faulty disks and a network in
// memory. Each server is named by one letter.
type cluster struct {
	simkit.Journal
	t       *testing.T
	net     *memnet.Net
	elected chan struct{} // signals that a server has begun to lead
	chance  *rand.Rand    // for latencies, the clients and the seeds of the nodes; safe for concurrent use

	// Set before the servers start.
	founders []consensus.Member
	settings engine.Settings
	logBytes int64
	lineage  uint64
	inMemory string                    // the servers that use the memory driver
	limits   map[string]storage.Limits // of the servers whose driver takes less than usual
	sealed   string                    // those that encrypt their stores, each with its own key

	wrapStores func(engine.Stores) engine.Stores // of the servers that start next

	mu           sync.Mutex
	servers      map[string]*server // those that run
	disks        map[string]*faulty.Disk
	incarnations map[string]uint64 // small numbers, so that the founders can be named in advance
	stores       map[string]uint64 // the incarnation that each store last reported
	wanted       []string
	holders      []string
}

// inCluster runs a test in virtual time. The founders are not started yet.
func inCluster(t *testing.T, founders string, test func(*testing.T, *cluster)) {
	t.Helper()
	inSeededCluster(t, founders, 0, test)
}

func (c *cluster) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.chance.Int64N(int64(limit)))
}

func inSeededCluster(t *testing.T, founders string, seed uint64, test func(*testing.T, *cluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{
			t: t, net: memnet.New(), wanted: strings.Split(founders, ""), holders: strings.Split(founders, ""),
			servers: map[string]*server{}, disks: map[string]*faulty.Disk{}, incarnations: map[string]uint64{},
			stores:   map[string]uint64{},
			settings: engine.Settings{Duplicates: time.Hour}, elected: make(chan struct{}, 1),
			chance: simkit.Random(seed, 23),
		}
		c.net.SetLatency(func() time.Duration { return 100*time.Microsecond + c.upTo(400*time.Microsecond) })
		for _, name := range c.wanted {
			c.founders = append(c.founders, consensus.Member{Server: name, Incarnation: 1})
		}
		defer c.close()
		test(t, c)
	})
}

func (c *cluster) close() {
	c.crash(c.runningNames(), faulty.LoseNothing())
	c.net.Close()
	time.Sleep(time.Minute) // for the Raft library's timers
	for _, v := range c.Violations() {
		c.t.Error(v)
	}
	if c.t.Failed() {
		c.t.Log("\n" + c.Journal.String())
	}
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// await waits for a condition, for two virtual minutes at most.
func (c *cluster) await(what string, condition func() bool) {
	c.t.Helper()
	for start, pause := time.Now(), time.Millisecond; !condition(); pause = min(2*pause, 100*time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			for _, s := range c.running() {
				c.Logf("%s: %+v %+v", s.name, s.replica.Group().Status(), s.stream().State())
			}
			c.t.Fatalf("timed out waiting for %s", what)
		}
		time.Sleep(pause)
	}
}

func (c *cluster) server(name string) *server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.servers[name]
}

func (c *cluster) running() []*server {
	c.mu.Lock()
	defer c.mu.Unlock()
	byName := func(a, b *server) int { return strings.Compare(a.name, b.name) }
	return slices.SortedFunc(maps.Values(c.servers), byName)
}

func (c *cluster) runningNames() (names string) {
	for _, s := range c.running() {
		names += s.name
	}
	return names
}

// leaders returns the servers that believe they lead.
func (c *cluster) leaders() []*server {
	return slices.DeleteFunc(c.running(), func(s *server) bool { return !s.serving.Load() })
}

// leader waits until exactly one server leads.
func (c *cluster) leader() *server {
	c.t.Helper()
	var leaders []*server
	c.await("a leader", func() bool {
		leaders = c.leaders()
		return len(leaders) == 1
	})
	return leaders[0]
}

// follower returns a running server that does not lead.
func (c *cluster) follower() *server {
	c.t.Helper()
	leader := c.leader()
	return slices.DeleteFunc(c.running(), func(s *server) bool { return s == leader })[0]
}

// setMembers changes the wanted servers, as the meta group would.
func (c *cluster) setMembers(names string) {
	c.Logf("MEMBERS %s", names)
	wanted := strings.Split(names, "")
	c.mu.Lock()
	c.wanted, c.holders = wanted, slices.Compact(slices.Sorted(slices.Values(append(c.holders, wanted...))))
	holders := c.holders
	c.mu.Unlock()
	for _, s := range c.running() {
		s.replica.Group().SetMembers(wanted)
		s.replica.Group().SetHolders(holders)
	}
}

// converge waits until all wanted servers are voters with the leader's state, and returns the leader.
func (c *cluster) converge() (leader *server) {
	c.t.Helper()
	c.await("equal replicas", func() bool {
		leader = c.leader()
		status := leader.replica.Group().Status()
		if !status.Settled || leader.barrier() != nil {
			return false
		}
		digest, state := leader.stream().Digest(), leader.stream().State()
		for _, m := range status.Members {
			s := c.server(m.Server)
			if s == nil || s.replica.Group().Status().Self != m.Member || !s.replica.Group().Current() ||
				s.stream().State() != state || s.stream().Digest() != digest {
				return false
			}
		}
		return true
	})
	return leader
}

// server is one run of a server, from its start to its crash.
type server struct {
	cluster *cluster
	name    string
	disk    *faulty.Disk // nil with the memory driver
	store   *store.Store
	engine  *engine.Engine
	node    *consensus.Node
	replica *replica.Replica
	logger  *slog.Logger

	alive   atomic.Bool  // false from the moment of a crash
	serving atomic.Bool  // between OnLead and OnResign
	stalled atomic.Bool  // its disk does not complete durable writes
	size    atomic.Int64 // as last reported to the frontend
	changes atomic.Int64 // calls of OnChange
	events  chan engine.Event

	unreadable atomic.Bool // see outageStores
}

func (s *server) stream() *engine.Stream { return s.replica.Stream() }

// start starts servers with their replicas.
func (c *cluster) start(names string) {
	c.t.Helper()
	for name := range strings.SplitSeq(names, "") {
		s, err := c.boot(name)
		c.check(err)
		c.check(s.openReplica())
	}
}

// boot starts a server without a replica.
func (c *cluster) boot(name string) (*server, error) {
	c.Logf("START %s", name)
	s := &server{cluster: c, name: name, events: make(chan engine.Event, 1000)}
	s.logger = c.Logger(name)
	var driver storage.Driver = memory.Driver{}
	text := "{}"
	if c.disks[name] == nil {
		c.incarnations[name]++
		delete(c.stores, name)
	}
	if !strings.Contains(c.inMemory, name) {
		if c.disks[name] == nil {
			c.disks[name] = faulty.New()
		}
		s.disk = c.disks[name]
		driver = file.Driver{Disk: s.disk}
		text = `{"dir": "x", "journal_size": 131072, "segment_size": 32768, "reserve": 0}`
	}
	if limits, ok := c.limits[name]; ok {
		driver = limitedDriver{driver, limits}
	}
	settings, err := conformance.Settings(c.t, driver.Describe().Options, text)
	c.check(err)
	o := store.Options{Name: name, Driver: driver, Settings: settings, Host: new(conformance.Host), Log: s.logger}
	if strings.Contains(c.sealed, name) {
		o.Master = &seal.Master{Key: []byte("key of " + name), Cipher: seal.ChaCha}
	}
	ctx := context.Background()
	if s.store, err = store.Open(ctx, o); err != nil {
		return nil, err
	}
	incarnation, err := s.store.Incarnation(ctx)
	if err != nil {
		_, _ = s.store.Close(ctx)
		return nil, err
	}
	if before, ok := c.stores[name]; ok && incarnation != before {
		c.incarnations[name]++ // it may have lost what it has promised
	}
	c.stores[name] = incarnation
	stores := simkit.SlowStores{Stores: enginetest.Shelf{s.storeName(): {Store: s.store}}, Delay: s.sync}
	if c.wrapStores != nil {
		stores.Stores = c.wrapStores(stores.Stores)
	}
	if s.engine, err = engine.Open(ctx, engine.Options{Stores: outageStores{stores, s}, Log: s.logger}); err != nil {
		_, _ = s.store.Close(ctx)
		return nil, err
	}
	s.node = consensus.NewNode(consensus.Options{
		Server: name, Network: c.net.Join(name), Logger: s.logger, Seed: c.chance.Uint64(),
	})
	s.alive.Store(true)
	return s, nil
}

type limitedDriver struct {
	storage.Driver
	limits storage.Limits
}

func (d limitedDriver) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Limits = d.limits
	return description
}

// sync takes the time of a durable write.
func (s *server) sync() {
	time.Sleep(200*time.Microsecond + s.cluster.upTo(2*time.Millisecond))
	for s.alive.Load() && s.stalled.Load() {
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *server) storeName() string { return "store of " + s.name }

func (s *server) openReplica() error { return s.openReplicaWithin(context.Background()) }

func (s *server) openReplicaWithin(ctx context.Context) (err error) {
	c := s.cluster
	settings := c.settings
	settings.Store = s.storeName()
	s.replica, err = replica.Open(ctx, replica.Options{
		Engine: s.engine, Node: s.node, Logger: s.logger, ID: streamID, Name: streamName, Created: time.Unix(1, 0),
		Settings: settings, Config: []byte("config"), Frontend: s, CheckInterval: time.Second,
		Incarnation: c.incarnations[s.name], Bootstrap: c.founders, Lineage: c.lineage, LogBytes: c.logBytes,
		OnLead:   func(*replica.Replica) { s.setServing(true) },
		OnResign: func(*replica.Replica) { s.setServing(false) },
		OnChange: func(*replica.Replica) { s.changes.Add(1) },
	})
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.servers[s.name] = s
	s.replica.Group().SetMembers(c.wanted)
	s.replica.Group().SetHolders(c.holders)
	c.mu.Unlock()
	s.replica.Start()
	return nil
}

func (s *server) setServing(serving bool) {
	s.cluster.Logf("%s leads: %v", s.name, serving)
	if s.serving.Swap(serving) == serving {
		s.cluster.Violate("%s: OnLead and OnResign do not alternate", s.name)
	}
	if serving {
		select {
		case s.cluster.elected <- struct{}{}:
		default:
		}
	}
}

// crash stops servers at the same moment. Their disks keep what the loss leaves.
func (c *cluster) crash(names string, loss faulty.Loss) {
	c.Logf("CRASH %s: %v", names, loss)
	var victims []*server
	c.mu.Lock()
	for name := range strings.SplitSeq(names, "") {
		if s := c.servers[name]; s != nil {
			victims = append(victims, s)
			delete(c.servers, name)
		}
	}
	c.mu.Unlock()
	for _, s := range victims {
		s.alive.Store(false)
		c.net.Leave(s.name)
	}
	for _, s := range victims {
		if s.disk != nil {
			c.disks[s.name] = s.disk.Crash(loss)
		}
	}
	for _, s := range victims {
		s.shutDown()
	}
}

// shutDown releases a server whose disk no longer counts.
func (s *server) shutDown() {
	ctx := context.Background()
	s.alive.Store(false)
	if s.replica != nil {
		_ = s.replica.Close(ctx) // the store may have failed
	}
	s.node.Close()
	_ = s.engine.Close(ctx)
	_, _ = s.store.Close(ctx)
	if s.serving.Load() {
		s.cluster.Violate("%s: OnResign was not called", s.name)
	}
}

// wipe crashes a server and replaces its disk.
func (c *cluster) wipe(name string) {
	c.crash(name, faulty.LoseNothing())
	delete(c.disks, name)
}
