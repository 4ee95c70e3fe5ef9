package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// maintenanceInterval is the longest time between two comparisons of the replicas with the registry.
const maintenanceInterval = 500 * time.Millisecond

func (n *Node) poke() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// maintain keeps the node in line with the registry. It returns nil when the node was removed from the cluster.
func (n *Node) maintain() error {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	var reconciled uint64 // the registry's last sequence when there was nothing left to do
	var logged string
	announced := n.options.Store.Store
	for {
		announced = n.announceStore(announced)
		n.restartIfStale()
		n.transferChannels()
		if last := n.Registry().Stream().State().Last; last == 0 || last != reconciled || !n.confirmed() {
			err := n.followRegistry()
			switch {
			case err == nil:
				reconciled = last
			case !errors.Is(err, engine.ErrIncomplete) && !errors.Is(err, errNotLeader) && err.Error() != logged:
				logged = err.Error()
				n.options.Log.Debug("The registry was not applied yet: " + logged)
			}
		}
		if err := n.meetNodes(); err != nil {
			return err
		}
		if n.removed() {
			n.options.Log.Info("This node was removed from the cluster")
			return nil
		}
		select {
		case <-n.ctx.Done():
			return n.ctx.Err()
		case <-ticker.C:
		case <-n.wake:
		case move := <-n.registryMoves:
			if err := n.moveRegistry(move); err != nil {
				return err
			}
		}
	}
}

// meetNodes asks the nodes that have connected for their descriptions.
func (n *Node) meetNodes() error {
	for _, id := range n.transport.Peers() {
		n.mu.Lock()
		_, known := n.incarnations[id]
		n.mu.Unlock()
		if known {
			continue
		}
		_, err := n.ask(n.ctx, id)
		if _, rival := errors.AsType[*seedError](err); rival {
			return err
		}
	}
	return nil
}

func (n *Node) removed() bool {
	n.mu.Lock()
	wanted := n.nodes == nil || slices.Contains(n.nodes, n.self.ID)
	n.mu.Unlock()
	return !wanted && n.registryReplica().Group().Status().Removed &&
		!slices.ContainsFunc(n.channelReplicas(), func(c *channelReplica) bool { return !c.Group().Status().Removed })
}

// channelExists reports whether the committed registry lists a channel. It fails unless this node leads.
func (n *Node) channelExists(ctx context.Context, id consensus.GroupID) (bool, error) {
	r := n.Registry()
	if r == nil {
		return false, errNotLeader
	}
	if err := r.Sync(ctx); err != nil {
		return false, err
	}
	stored, err := r.Load(ctx, "channel.*")
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(stored.Channels, func(c *registry.Channel) bool { return groupID(c) == id }), nil
}

// transferChannels hands the channels that this node leads to the leader of the cluster.
func (n *Node) transferChannels() {
	leader := n.registryReplica().Group().Status().Leader
	if leader == "" || leader == n.self.ID {
		return
	}
	for _, c := range n.channelReplicas() {
		if !c.Leading() {
			continue
		}
		busy := c.transferring.Swap(true)
		if !busy {
			n.tasks.Go(func() {
				defer c.transferring.Store(false)
				ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
				defer cancel()
				_ = c.Transfer(ctx, leader) // the next round tries again
			})
		}
	}
}
