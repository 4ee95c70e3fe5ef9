package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// Membership says how a node finds its cluster.
type Membership struct {
	NodeID         string   // used if the store has none; default: random
	Peers          []string // the founding nodes; this one is added if it is missing
	Bootstrap      bool     // found a cluster alone
	AllowAddRemove bool     // serve the requests that add and remove nodes
	Incarnation    uint64   // of the store

	// IncarnationOf, if set, replaces Incarnation on a server with several stores. It returns 0 for a store that takes
	// no replicas.
	IncarnationOf func(store string) uint64
	// Inquiry, if set, answers the calls of [Node.Inquire].
	Inquiry func(ctx context.Context, request []byte) ([]byte, error)
	// Doctor, if set, answers the calls of [Node.AskDoctor].
	Doctor func(ctx context.Context, request []byte) ([]byte, error)
}

// Options configures a [Node].
type Options struct {
	Membership
	ClusterID string
	Network   natsconn.Network
	Engine    *engine.Engine
	Store     store.Config
	Log       *slog.Logger
	Bridged   []string // the channels for which this node has a bridge entry

	// Serve is called when the node has become the leader. It serves clients until the context ends. After an error the
	// node hands its leadership over, or calls it again.
	Serve func(context.Context, *Node) error
	// OnChannelLead is called when a channel has become writable on this node.
	OnChannelLead func(channel string)
	// OnStop is called when the node cannot go on. The error is nil if it was removed from the cluster.
	OnStop func(error)
}

// Node is one node of a cluster. It is safe for concurrent use.
type Node struct {
	options   Options
	self      registry.Node
	local     *registry.Registry // not replicated
	imported  *store.Local       // the data that this node founds its cluster with, or nil
	conn      natsconn.Conn      // of the transport
	transport *transport.Transport
	consensus *consensus.Node
	calls     calls
	// controller keeps the replicas of the channels.
	controller *controller.Controller

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	wake   chan struct{} // asks for maintenance
	// registryMoves are carried out by the maintenance, which is the main user of a follower's registry.
	registryMoves chan *registryMove

	leadership leadership
	changing   wait.Mutex // held while the list of nodes is changed
	rescuing   wait.Mutex // held while a replica is rescued

	mu           sync.Mutex
	founding     *registry.Channel // of the registry's group; nil until the node has a cluster
	replica      *replica.Replica  // of the registry; nil until it is open
	registry     *registry.Registry
	nodes        []string
	incarnations map[string]uint64 // of the other nodes' stores, as last heard
	changed      chan struct{}     // closed and replaced when a channel has become writable
}

// Start starts a node. It finds or founds its cluster in the background.
func Start(ctx context.Context, o Options) (*Node, error) {
	n := &Node{
		options: o, wake: make(chan struct{}, 1), changed: make(chan struct{}),
		incarnations: make(map[string]uint64), registryMoves: make(chan *registryMove),
	}
	if err := n.loadIdentity(ctx); err != nil {
		return nil, err
	}
	if err := n.connect(); err != nil {
		return nil, err
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.consensus = consensus.NewNode(consensus.Options{Server: n.self.ID, Network: n.transport, Logger: n.groupLog()})
	replica.ExpectStored(n.consensus, o.Engine)
	n.startController()
	n.handleCalls()
	o.Log.Info(fmt.Sprintf("Cluster Node ID: %q", n.self.ID))
	n.tasks.Go(func() {
		if err := n.run(); n.ctx.Err() == nil {
			o.OnStop(err)
		}
	})
	return n, nil
}

// loadIdentity reads the node's ID and founding, and stores a new ID at the first start.
func (n *Node) loadIdentity(ctx context.Context) (err error) {
	o := &n.options
	if store.FindRegistry(o.Engine, store.NodeName) == nil {
		if err := n.checkUnclusteredData(ctx); err != nil {
			return err
		}
	}
	n.local, err = store.OpenRegistry(ctx, o.Engine, store.NodeName, o.Store)
	if err != nil {
		return err
	}
	stored, err := n.local.Load(ctx)
	if err != nil {
		return err
	}
	if stored.Info != nil && stored.Info.ClusterID != o.ClusterID {
		return fmt.Errorf("cluster ID %q does not match recovered value of %q", o.ClusterID, stored.Info.ClusterID)
	}
	n.self = registry.Node{ID: cmp.Or(o.NodeID, nuid.Next()), Incarnation: o.Incarnation}
	if stored.Node != nil {
		n.self.ID = stored.Node.ID
	}
	if len(stored.Channels) > 0 {
		n.founding = stored.Channels[0]
		return nil
	}
	if err := n.checkUnclusteredData(ctx); err != nil {
		return err
	}
	info := &registry.Info{ClusterID: o.ClusterID}
	if r := store.FindRegistry(o.Engine, store.RegistryName); r != nil {
		n.imported, err = store.OpenLocal(ctx, o.Engine, o.Store)
		if err != nil {
			return err
		}
		stored, err = r.Load(ctx, "info")
		if err != nil {
			return err
		}
		info = stored.Info
	}
	return n.local.Write(ctx, &n.self, info)
}

// checkUnclusteredData refuses the store of a standalone server. An imported one may found a cluster.
func (n *Node) checkUnclusteredData(ctx context.Context) error {
	r := store.FindRegistry(n.options.Engine, store.RegistryName)
	if r == nil {
		return nil
	}
	stored, err := r.Load(ctx, "info")
	switch {
	case err != nil:
		return err
	case stored.Info == nil || stored.Info.Source == "":
		return errors.New("stan: cannot restart server in clustered mode if it was not previously clustered")
	case stored.Info.ClusterID != n.options.ClusterID:
		return fmt.Errorf("cluster ID %q does not match recovered value of %q",
			n.options.ClusterID, stored.Info.ClusterID)
	case !n.options.Bootstrap:
		return errors.New("stan: imported data can only found a cluster: start this node with bootstrap, " +
			"and the others with empty stores")
	}
	return nil
}

func (n *Node) connect() (err error) {
	var receive atomic.Pointer[func([]byte)]
	n.conn, err = n.options.Network.Connect("_NSS-"+n.options.ClusterID+"-raft", natsconn.Handler{
		Handle: func(m *natsconn.Message) { (*receive.Load())(m.Data) }, // nothing arrives before it is set
	})
	if err != nil {
		return err
	}
	n.transport, err = transport.New(transport.Options{
		Name: n.self.ID, Prefix: n.subject("link."), MaxPayload: n.conn.MaxPayload(), Log: n.groupLog(),
		Connect: func(f func([]byte)) (transport.Endpoint, error) {
			receive.Store(&f)
			return n.conn, nil
		},
	})
	if err != nil {
		n.conn.Close()
		return fmt.Errorf("stan: node %q: %w", n.self.ID, err)
	}
	return nil
}

func (n *Node) subject(suffix string) string {
	return "_STAN.raft." + n.options.ClusterID + "." + suffix
}

func (n *Node) groupLog() *slog.Logger { return n.options.Log.With("node", n.self.ID) }

// run returns when the node is closed, has failed, or was removed.
func (n *Node) run() error {
	founding, err := n.findCluster()
	if err != nil {
		return err
	}
	if err := n.openRegistry(founding); err != nil {
		return err
	}
	return n.maintain()
}

func (n *Node) openRegistry(founding *registry.Channel) error {
	home := n.registryStore(founding)
	r, err := replica.Open(n.ctx, replica.Options{
		Engine: n.options.Engine, Node: n.consensus, Logger: n.groupLog(), ID: groupID(founding),
		Name: store.RegistryName, Created: createdOf(founding), Settings: registry.Settings(home),
		Incarnation: n.incarnationOf(home), Bootstrap: foundersOf(founding), Frontend: n.options.Store.Frontend(),
		OnLead:   func(*replica.Replica) { n.beginLeading() },
		OnResign: func(*replica.Replica) { n.endLeading() },
		OnChange: func(*replica.Replica) { n.poke() },
	})
	if err != nil {
		return fmt.Errorf("stan: opening the registry: %w", err)
	}
	n.mu.Lock()
	n.replica = r
	n.registry = n.options.Store.NewRegistry(r.Stream())
	if n.nodes != nil { // it is opened again
		r.Group().SetMembers(n.nodes)
	}
	n.mu.Unlock()
	r.Start()
	return nil
}

func createdOf(c *registry.Channel) time.Time { return time.Unix(0, int64(c.Created)).UTC() }

func foundersOf(c *registry.Channel) (founders []consensus.Member) {
	for _, founder := range c.Founders {
		founders = append(founders, consensus.Member{Server: founder.ID, Incarnation: founder.Incarnation})
	}
	return founders
}

func groupID(c *registry.Channel) (id consensus.GroupID) {
	copy(id[:], c.StreamID)
	return id
}

// ID returns the node's ID.
func (n *Node) ID() string { return n.self.ID }

// Role returns Leader, Follower, Candidate or Shutdown.
func (n *Node) Role() string {
	r := n.registryReplica()
	switch {
	case n.ctx.Err() != nil:
		return "Shutdown"
	case r == nil:
	case r.Leading():
		return "Leader"
	case r.Group().Status().State == "CANDIDATE":
		return "Candidate"
	}
	return "Follower"
}

func (n *Node) registryReplica() *replica.Replica {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.replica
}

// Registry returns the replicated registry, or nil while the node has no cluster.
func (n *Node) Registry() *registry.Registry {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.registry
}

// Close stops serving, and closes the replicas. If this node leads, another one takes over at once.
func (n *Node) Close(ctx context.Context) (err error) {
	n.cancel()
	n.endLeading()
	n.tasks.Wait()
	if r := n.registryReplica(); r != nil {
		err = r.Close(ctx)
	}
	n.controller.Close(ctx)
	n.consensus.Close()
	_ = n.conn.Flush() // without the farewell the others wait for a timeout
	n.transport.Close()
	n.local.Abandon()
	return err
}
