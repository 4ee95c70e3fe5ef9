package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/nameindex"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// Options describe a [Cluster].
type Options struct {
	Transport *transport.Transport
	Node      *consensus.Node
	// Store holds this server's replica. It must sync every write, and outlive the cluster.
	Store *store.Store
	Self  ServerInfo
	// HasStreams is set if the server may hold streams. A cluster that it founds creates no stream before
	// [Cluster.Offered].
	HasStreams bool
	// SharedStores are those of the configuration. See [Cluster.StoresAreJoining].
	SharedStores []string
	// Topology is polled until the server has metadata.
	Topology func() Topology
	// Disconnected, if set, is polled for the accounts whose streams this server should not lead.
	Disconnected func() []string
	Log          *slog.Logger

	// Simulations set these. Level replaces FormatLevel, and Random, which is called concurrently, supplies the IDs.
	Level  int
	Random func() uint64
	// Restored names the copies that come from a backup.
	Restored RestoreNotes
}

// Cluster is one server's view of the meta group. It is safe for concurrent use.
type Cluster struct {
	// Open sets these, and they are never replaced.
	restored     RestoreNotes
	name         string // of this server
	network      *transport.Transport
	node         *consensus.Node
	log          *slog.Logger
	disconnected func() []string // lists the accounts whose streams this server should not lead; may be nil
	level        int             // the highest format that this server knows
	random       func() uint64   // supplies IDs; never nil, and called concurrently
	hasStreams   bool            // the server may hold streams, so a cluster that it founds awaits its offer

	// Once the server has a group, only MoveTo replaces these, under moving.
	store  *store.Store                    // holds the metadata
	reader *store.Session                  // of store; writes nothing
	writer *store.Session                  // the group's session of store; set with group
	group  atomic.Pointer[consensus.Group] // nil until the server has a cluster ID

	bootstrap bootstrap // finds the cluster ID, under its own lock

	// These are never replaced either, and are safe for concurrent use.
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // Close waits for them
	// wake starts a round of publishStatus, and work one of maintain.
	wake, work chan struct{}
	// consumersQueued starts a round of sendConsumers.
	consumersQueued chan struct{}
	// deciding is a lock that is held from a decision until its step is committed or has failed.
	deciding chan struct{}
	// rescuing is a lock that is held while a replica of this server restarts its group.
	rescuing chan struct{}
	// moving is held while store, reader, writer or group are replaced.
	moving wait.Mutex

	// mu guards the fields below. It is taken after the other locks.
	mu           sync.Mutex
	state        *state           // the metadata as this replica has applied it; never nil
	identity     identity         // as last stored
	peers        map[string]*peer // by name, this server included
	leading      bool             // this server is the meta leader
	leadingSince time.Time        // meaningful only while leading
	leader       string           // the meta leader's name, or empty if none is known
	current      bool             // there is a leader, and state is current and records this server
	removed      bool             // the cluster has removed this server; never reset
	joinedAt     uint64           // the revision at which this process was first known to be a member
	offering     bool             // the server may be awaited, and has not offered its streams since its start
	released     map[ID]uint64    // not yet reported to the leader
	usage        usageTable
	exchange     usageExchange
	watchers     map[*watcher]struct{} // the running ones
	changed      chan struct{}         // closed and replaced when the state changes

	ownSeries     series         // with the last stream ID that this process has proposed
	consumerQueue []queuedChange // changes of consumers that wait for sendConsumers, oldest first
	storeJoin     *storeJoin     // nil unless the server is new, and may wait for the contents of a shared store
}

// Open loads the server's replica, and begins to look for the cluster. It does not wait for other servers.
func Open(ctx context.Context, o Options) (*Cluster, error) {
	incarnation, err := o.Store.Incarnation(ctx)
	if err != nil {
		return nil, err
	}
	c := &Cluster{
		restored: o.Restored,
		name:     o.Transport.Name(), network: o.Transport, node: o.Node, store: o.Store,
		log:  cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		wake: make(chan struct{}, 1), work: make(chan struct{}, 1), deciding: make(chan struct{}, 1),
		rescuing: make(chan struct{}, 1), released: make(map[ID]uint64), watchers: make(map[*watcher]struct{}),
		changed: make(chan struct{}), disconnected: o.Disconnected, level: cmp.Or(o.Level, FormatLevel),
		random: o.Random, consumersQueued: make(chan struct{}, 1), hasStreams: o.HasStreams,
	}
	c.state = newState(c.level)
	if c.random == nil {
		c.random = rand.Uint64
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.reader, _ = o.Store.Session()
	c.bootstrap = bootstrap{Cluster: c, topology: o.Topology, started: time.Now()}
	o.Self.Name = c.name
	o.Self.Level = c.level
	o.Self.Incarnation = incarnation
	self := status{Info: o.Self.normalized(), Release: buildinfo.ComingVersion, StreamUsage: true}
	c.peers = map[string]*peer{c.name: {status: self, known: true}}
	c.peers[c.name].Start = rand.Uint64() | 1
	c.peers[c.name].Key = fmt.Sprint("process ", c.peers[c.name].Start)
	if err = c.loadIdentity(ctx); err == nil {
		c.setOffering(o.HasStreams && c.identity.mayBringStreams())
		err = c.openGroup(ctx)
	}
	if err != nil {
		c.Close(ctx)
		return nil, err
	}
	if c.ID() == (ID{}) {
		c.storeJoin = newStoreJoin(o.SharedStores)
		c.tasks.Go(c.followStoreJoin)
	}
	c.network.Handle(requestMethod, c.handleRequest)
	c.network.Handle(promiseMethod, c.bootstrap.handlePromise)
	c.network.Handle(proposalMethod, c.bootstrap.handleProposal)
	c.network.Handle(surveyMethod, c.handleSurvey)
	c.network.Handle(rescueMethod, c.handleRescue)
	c.network.Observe(c.linkChanged)
	c.network.OnNotify(statusMethod, c.receiveStatus)
	c.network.OnNotify(usageMethod, c.receiveUsage)
	c.tasks.Go(c.publishStatus)
	c.tasks.Go(c.maintain)
	c.tasks.Go(c.sendConsumers)
	return c, nil
}

// openGroup starts the replica, if the server has a cluster ID and has not done so yet.
func (c *Cluster) openGroup(ctx context.Context) error {
	if c.ID() == (ID{}) || c.group.Load() != nil {
		return nil
	}
	return c.startGroup(ctx)
}

// startGroup loads the replica from its store, and starts it.
func (c *Cluster) startGroup(ctx context.Context) error {
	c.mu.Lock()
	id, incarnation := c.identity, c.peers[c.name].Info.Incarnation
	c.mu.Unlock()
	damage := (*machine)(c).Reload(ctx)
	if errors.As(damage, new(levelError)) || ctx.Err() != nil {
		return cmp.Or(damage, ctx.Err())
	}
	session, opening := c.store.Session()
	group, err := c.node.OpenGroup(ctx, consensus.GroupOptions{
		ID: consensus.GroupID(id.Cluster), Name: "meta", Store: session, StoreEpoch: opening.Epoch,
		StoreName: c.store.Name(), DoctorName: "metadata", AlwaysReading: true,
		Incarnation: incarnation, Bootstrap: id.Founders, Machine: (*machine)(c), LogBytes: metaLogBytes,
		OnChange: func(consensus.Status) { signal(c.wake) },
	})
	if err != nil {
		_, _ = session.Close(ctx) // the first error says more
		return fmt.Errorf("opening the meta group: %w", err)
	}
	c.writer = session
	c.group.Store(group)
	if damage != nil {
		c.log.Error("The cluster metadata is damaged, and will be copied from another server", "error", damage)
		group.Resync()
	}
	group.Start()
	signal(c.wake)
	return nil
}

// metaLogBytes is how much of the meta group's log is kept. A server that misses more gets a copy, which is small.
const metaLogBytes = 4 << 20

// Close stops the replica. The transport, the node and the store stay open.
func (c *Cluster) Close(ctx context.Context) {
	c.cancel()
	c.tasks.Wait()
	c.moving.Lock()
	defer c.moving.Unlock()
	var err error
	if group := c.group.Load(); group != nil {
		err = group.Close(ctx)
		_, closing := c.writer.Close(ctx)
		err = errors.Join(err, closing)
	}
	if _, closing := c.reader.Close(ctx); err != nil || closing != nil {
		c.log.Warn("The meta group was not closed properly", "error", errors.Join(err, closing))
	}
}

// UpdateSelf changes what this server says of itself. change must replace slices, not modify them.
func (c *Cluster) UpdateSelf(change func(*ServerInfo)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	self := c.peers[c.name]
	change(&self.Info)
	self.Info.Observer = c.identity.Observer
	self.Info = self.Info.normalized()
	signal(c.wake)
}

func (c *Cluster) setLeading(leading bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leading = leading
	c.leadingSince = time.Now()
	if leading {
		c.leader = c.name
	} else if c.leader == c.name {
		c.leader = ""
	}
	c.changedLocked()
}

// Name returns the name of this server.
func (c *Cluster) Name() string { return c.name }

// ID returns the cluster ID, which is zero until the server has bootstrapped or joined.
func (c *Cluster) ID() ID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity.Cluster
}

// Leader returns the name of the meta leader, or "" if none is known.
func (c *Cluster) Leader() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// IsLeader reports whether this server leads the meta group.
func (c *Cluster) IsLeader() bool { return c.Leader() == c.name }

// Current reports whether this server has a leader, has applied what that has committed, and is recorded as it is now.
func (c *Cluster) Current() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// Removed reports whether this server was removed from the cluster.
func (c *Cluster) Removed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.removed
}

// Level returns the format level that leaders may write.
func (c *Cluster) Level() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(c.state.cluster.Level, baseLevel)
}

// Status returns the state of this server's replica. Before the server has a cluster ID, only Self and State are set.
func (c *Cluster) Status() consensus.Status {
	if group := c.group.Load(); group != nil {
		return group.Status()
	}
	return consensus.Status{Self: consensus.Member{Server: c.name}, State: "FOLLOWER"}
}

// Generation rises when the meta group is rescued, which may undo changes.
func (c *Cluster) Generation() uint64 { return c.Status().Generation }

// Servers returns the members of the cluster, ordered by name.
func (c *Cluster) Servers() []Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.serversLocked()
}

func (c *Cluster) serversLocked() (servers []Server) {
	for _, name := range slices.Sorted(maps.Keys(c.state.servers)) {
		if record := c.state.member(name); record != nil {
			s := Server{ServerInfo: record.ServerInfo}
			if p := c.peers[name]; p != nil {
				s.Online = p.member
				s.LastSeen = p.lastSeen
			}
			servers = append(servers, s)
		}
	}
	return servers
}

// Owner returns who has a shared store. The owner is "" if nobody has had it yet.
func (c *Cluster) Owner(store string) Ownership {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.stores[store]
}

// SharedOwner returns the owner of the shared store in which a server would put a stream, or "" if that is no shared
// one.
func (c *Cluster) SharedOwner(spec Spec, server *ServerInfo) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.stores[c.state.sharedStore(&spec, server)].Owner
}

// Lookup returns the assignment of a stream, or nil. It never returns a tombstone.
func (c *Cluster) Lookup(account, name string) *Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.accounts[account][name]
}

// Get returns an assignment or a tombstone, or nil.
func (c *Cluster) Get(id ID) *Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.streams[id]
}

// List returns the assignments of an account, ordered by name.
func (c *Cluster) List(account string) []*Assignment { return slices.Clone(c.Index(account).Items()) }

// Unsorted is List in no order, and so costs less right after a change.
func (c *Cluster) Unsorted(account string) []*Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.state.accounts[account]))
}

// Index is List without the copy. It is nil if the account has no streams.
func (c *Cluster) Index(account string) *nameindex.Index[*Assignment] {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.state
	if s.sorted[account] == nil && s.accounts[account] != nil {
		byName := func(a, b *Assignment) int { return cmp.Compare(a.Name, b.Name) }
		sorted := slices.SortedFunc(maps.Values(s.accounts[account]), byName)
		s.sorted[account] = nameindex.New(sorted, func(a *Assignment) string { return a.Name })
	}
	return s.sorted[account]
}

// Accounts returns the accounts that have streams, sorted.
func (c *Cluster) Accounts() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.state.accounts))
}

// All returns all assignments and tombstones, ordered by revision.
func (c *Cluster) All() []*Assignment {
	c.mu.Lock()
	list := slices.Collect(maps.Values(c.state.streams))
	c.mu.Unlock()
	slices.SortFunc(list, func(a, b *Assignment) int { return cmp.Compare(a.Revision, b.Revision) })
	return list
}

// Release reports that this server has deleted its obsolete copy of a stream. It does not block; the report is repeated
// until the leader has it.
func (c *Cluster) Release(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := c.state.streams[id]; a != nil && a.Role(c.name) == Obsolete {
		c.released[id] = a.Obsolete[c.name]
		signal(c.work)
	}
}
