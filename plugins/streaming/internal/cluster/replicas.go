package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/store"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
)

// This file turns the registry's list of channels into the controller's assignments.

func (n *Node) startController() {
	o := &n.options
	n.controller = controller.New(n.ctx, controller.Options{
		Engine: o.Engine, Node: n.consensus, Catalog: catalog{}, Log: n.groupLog(), Kind: store.Kind,
		Owns: isChannel, AlwaysReplicated: true, Incarnation: n.incarnationOf, Transport: n.transport,
		NewService: func(local *controller.Copy) controller.Service {
			name := string(local.Assignment().Config)
			return &channelService{Frontend: o.Store.Frontend(), node: n, local: local, name: name}
		},
	})
	n.controller.SetTrust(controller.Unconfirmed) // a rescue needs the replicas even without a leader
}

func isChannel(name engine.Name) bool {
	return name.Kind == store.Kind && name.Account == store.ChannelName("").Account
}

// catalog is the registry as the controller sees it. It needs no reports, and the leader has confirmed each deletion.
type catalog struct{}

func (catalog) Current() bool                                     { return true }
func (catalog) Converged(context.Context, *meta.Assignment) error { return nil }
func (catalog) Release(meta.ID)                                   {}

// channelService is a channel as the controller sees it.
type channelService struct {
	engine.Frontend
	node         *Node
	local        *controller.Copy
	name         string
	leads        atomic.Bool
	transferring atomic.Bool
	opened       atomic.Pointer[replica.Replica] // the last one that Sync has seen
}

// Settings implements controller.Service. All founders must begin with equal settings, whatever their limits. The
// leader then applies its own.
func (c *channelService) Settings(*meta.Assignment, bool) (engine.Settings, error) {
	return c.node.options.Store.ReplicaSettings(), nil
}

// Maintain implements controller.Service.
func (*channelService) Maintain(context.Context) error { return nil }

// HandOver implements controller.Leader. The channels follow the leadership of the registry.
func (c *channelService) HandOver(ctx context.Context) { c.node.handOver(ctx) }

// Sync implements controller.Service.
func (c *channelService) Sync() {
	c.noteReplica()
	n, leads := c.node, c.local.Leads()
	led := c.leads.Swap(leads)
	if !leads || led {
		return
	}
	n.poke()
	if err := n.options.Store.ApplyLimits(n.ctx, c.name, c.local.Stream()); err != nil {
		n.options.Log.Debug(fmt.Sprintf("The limits of channel %q are left to its next leader: %v", c.name, err))
	}
	n.mu.Lock()
	close(n.changed)
	n.changed = make(chan struct{})
	n.mu.Unlock()
	n.options.OnChannelLead(c.name)
}

// noteReplica restarts the service to clients if the replica was opened again, as in another store. A node that leads
// would otherwise keep using the closed one.
func (c *channelService) noteReplica() {
	r := c.local.Replica()
	if r == nil {
		return
	}
	before := c.opened.Swap(r)
	if before != nil && before != r {
		c.node.leadership.stale.Store(true)
		c.node.poke()
	}
}

// channelReplica is this node's open replica of a channel.
type channelReplica struct {
	*replica.Replica
	*channelService
}

// replicaOf returns nil unless there is a copy, and that is an open replica.
func replicaOf(local *controller.Copy) *channelReplica {
	if local == nil {
		return nil
	}
	if r := local.Replica(); r != nil && !local.Assignment().Deleted {
		return &channelReplica{r, local.Service().(*channelService)}
	}
	return nil
}

func (n *Node) channelReplica(id consensus.GroupID) *channelReplica {
	return replicaOf(n.controller.Copy(meta.ID(id)))
}

func (n *Node) channelReplicas() (replicas []*channelReplica) {
	for _, local := range n.controller.Copies() {
		if c := replicaOf(local); c != nil {
			replicas = append(replicas, c)
		}
	}
	return replicas
}

// assignmentOf places a channel on all nodes. A node that is not listed keeps its replica until its group removes it.
func (n *Node) assignmentOf(record *registry.Channel) *meta.Assignment {
	name := store.ChannelName(record.Name)
	a := &meta.Assignment{
		Account: name.Account, Name: name.Stream, Config: []byte(record.Name),
		ID: meta.ID(groupID(record)), Created: createdOf(record), Founders: foundersOf(record),
	}
	n.mu.Lock()
	a.Members = n.nodes
	n.mu.Unlock()
	if !slices.Contains(a.Members, n.self.ID) {
		a.Leaving = []string{n.self.ID}
	}
	return a
}

// openNew opens this node's replica of a channel that is being created.
func (n *Node) openNew(ctx context.Context, record *registry.Channel) (*channelReplica, error) {
	local := n.controller.AssignNew(n.assignmentOf(record))
	if err := local.Reconcile(ctx); err != nil {
		return nil, err
	}
	if c := replicaOf(local); c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("channel %q was deleted", record.Name)
}

// followRegistry opens and deletes replicas, so that they match the registry.
func (n *Node) followRegistry() error {
	current := n.registryReplica().Group().Current()
	listed, err := n.assignListed(n.ctx)
	if err != nil {
		return err
	}
	if current {
		n.controller.SetTrust(controller.Confirmed)
	}
	return n.discardUnlisted(listed)
}

func (n *Node) confirmed() bool { return n.controller.Trust() == controller.Confirmed }

// assignListed applies the registry's lists of nodes and channels, and returns the channels.
func (n *Node) assignListed(ctx context.Context) ([]*registry.Channel, error) {
	n.changing.Lock()
	defer n.changing.Unlock()
	stored, err := n.Registry().Load(ctx, "nodes", "channel.*")
	if err != nil {
		return nil, err
	}
	n.setNodes(stored.Nodes)
	for _, record := range stored.Channels {
		a := n.assignmentOf(record)
		switch local := n.controller.Copy(a.ID); {
		case local == nil && n.imported != nil: // this node has just founded the cluster
			n.controller.AssignNew(a)
		case local == nil || !local.Assignment().Deleted && !slices.Equal(local.Assignment().Members, a.Members):
			n.controller.Assign(a)
		}
	}
	return stored.Channels, nil
}

// openListed is assignListed, but also waits until the replicas are open.
func (n *Node) openListed(ctx context.Context) ([]*registry.Channel, error) {
	listed, err := n.assignListed(ctx)
	for _, record := range listed {
		local := n.controller.Copy(meta.ID(groupID(record)))
		if local == nil || local.Replica() != nil {
			continue
		}
		if opening := local.Reconcile(ctx); opening != nil {
			err = fmt.Errorf("opening channel %q: %w", record.Name, opening)
		}
	}
	return listed, err
}

// discardUnlisted deletes the replicas of deleted channels. This node's registry may be behind, so it asks the leader.
func (n *Node) discardUnlisted(listed []*registry.Channel) error {
	ids := make(map[consensus.GroupID]bool, len(listed))
	for _, c := range listed {
		ids[groupID(c)] = true
	}
	for _, stored := range n.options.Engine.Replicas() {
		if !isChannel(stored.Name) || ids[stored.ID] {
			continue
		}
		exists, err := call(n.ctx, n.calls.exists, n.registryReplica().Group().Status().Leader, stored.ID)
		if err != nil {
			return err
		}
		if exists {
			return errors.New("the registry is behind")
		}
		if err := n.keepIfForked(stored); err != nil {
			return err
		}
		n.controller.Discard(stored.ID, nil)
	}
	return nil
}

// keepIfForked saves the messages of an unlisted channel while this node has a stray of the registry. The channel may
// then have been created in another history, and never deleted.
func (n *Node) keepIfForked(channel engine.StoredReplica) error {
	e := n.options.Engine
	ofRegistry := func(s *engine.Stream) bool { return s.Name().Account == store.RegistryName.Account }
	if !slices.ContainsFunc(e.StreamsOfKind(fork.StrayKind(store.Kind)), ofRegistry) {
		return nil
	}
	local := fork.Copy{ID: channel.ID, Name: channel.Name, Store: channel.Store}
	local.Logged = consensus.UnappliedOf(n.ctx, channel.ID)
	return fork.ServiceOf(e).Keep(n.ctx, local, fork.Survivor{})
}
