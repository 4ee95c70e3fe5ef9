package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// surveyed is the state of one replica on one node.
type surveyed struct {
	ID      consensus.GroupID
	Channel string
	State   consensus.ReplicaState
}

// Rescue finds the groups that have lost their majority. If apply is set, it restarts each from the most recent replica
// that is online. What only the missing nodes had is then lost, even if they return.
func (n *Node) Rescue(ctx context.Context, apply bool) ([]meta.Rescue, error) {
	groups, err := n.surveyGroups(ctx)
	if err != nil || !apply {
		return meta.RescueLost(ctx, groups, nil), err
	}
	found := meta.RescueLost(ctx, groups, n.restart)
	if len(found) == 0 {
		return nil, nil
	}
	// The rescue of the registry commits its whole log, which may list further channels.
	groups, err = n.surveyGroups(ctx)
	groups = slices.DeleteFunc(groups, func(g meta.Surveyed) bool {
		return slices.ContainsFunc(found, func(tried meta.Rescue) bool { return tried.Stream == g.Stream })
	})
	return append(found, meta.RescueLost(ctx, groups, n.restart)...), err
}

// restart implements meta.Restarter.
func (n *Node) restart(ctx context.Context, node string, id meta.ID) error {
	_, err := n.calls.rescue.Call(ctx, node, consensus.GroupID(id))
	return err
}

// surveyGroups returns the replicas of all groups. The registry comes last, so that after a rescue its next leader
// finds all channels writable.
func (n *Node) surveyGroups(ctx context.Context) (groups []meta.Surveyed, err error) {
	own := n.surveyReplicas(ctx)
	if len(own) == 0 {
		return nil, errors.New("this node has not joined a cluster")
	}
	names, replicas := make(map[consensus.GroupID]string), make(map[consensus.GroupID][]consensus.ReplicaState)
	add := func(node []surveyed) {
		if len(node) == 0 || node[0].ID != own[0].ID { // it belongs to no cluster, or to another
			return
		}
		for _, r := range node {
			names[r.ID] = r.Channel
			replicas[r.ID] = append(replicas[r.ID], r.State)
		}
	}
	add(own)
	for _, id := range n.transport.Peers() {
		node, err := n.calls.survey.Call(ctx, id, true)
		if err != nil && ctx.Err() == nil && !n.transport.Up(id) {
			return n.surveyGroups(ctx) // the earlier answers may name it as their leader
		} else if err != nil {
			return nil, fmt.Errorf("asking node %q for its replicas: %w", id, err)
		}
		add(node)
	}
	byName := func(a, b consensus.GroupID) int { return cmp.Compare(names[a], names[b]) }
	ids := slices.SortedFunc(maps.Keys(names), byName)
	for _, id := range append(ids[1:], ids[0]) { // the registry has no name, so it sorts first
		groups = append(groups, meta.Surveyed{ID: meta.ID(id), Stream: names[id], Replicas: replicas[id]})
	}
	return groups, nil
}

// surveyReplicas returns the state of this node's replicas, the registry first.
func (n *Node) surveyReplicas(ctx context.Context) []surveyed {
	r := n.registryReplica()
	if r == nil {
		return nil
	}
	_, _ = n.openListed(ctx) // a channel that cannot be opened has no replica here
	all := []surveyed{{ID: r.Group().ID(), State: r.Group().ReplicaState(n.transport.Up)}}
	for _, c := range n.channelReplicas() {
		all = append(all, surveyed{c.Group().ID(), c.name, c.Group().ReplicaState(n.transport.Up)})
	}
	return all
}

// rescueReplica restarts a group from this node's replica.
func (n *Node) rescueReplica(ctx context.Context, id consensus.GroupID) error {
	n.rescuing.Lock()
	defer n.rescuing.Unlock()
	if c := n.channelReplica(id); c != nil {
		return c.Group().RescueLeaderless(ctx, n.transport.Up)
	}
	r := n.registryReplica()
	if r == nil || r.Group().ID() != id {
		return errors.New("the replica is gone")
	}
	err := r.Group().RescueLeaderless(ctx, n.transport.Up)
	for err == nil && r.Group().Status().Leader == n.self.ID && !r.Leading() { // until it has applied its log
		if !wait.Sleep(ctx, searchInterval) {
			err = ctx.Err()
		}
	}
	return err
}

// skipLostSequences advances each rescued channel to the position of its furthest subscription. The registry may have
// survived with deliveries of messages that the channel has lost, and those subscriptions would skip new messages.
func (n *Node) skipLostSequences(ctx context.Context, channels []*channelReplica) error {
	rescued := make(map[string]*channelReplica)
	for _, c := range channels {
		if c.Leading() && c.Group().Status().Generation > 0 {
			rescued[c.name] = c
		}
	}
	if len(rescued) == 0 {
		return nil
	}
	stored, err := n.Registry().Load(ctx, "group.*")
	if err != nil {
		return err
	}
	for _, g := range stored.Groups {
		if c := rescued[g.Channel]; c != nil {
			if err := c.Stream().Skip(ctx, g.LastSent); err != nil {
				return fmt.Errorf("channel %q: %w", c.name, err)
			}
		}
	}
	return nil
}
