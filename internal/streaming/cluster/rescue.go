package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/replication/consensus"
)

// Rescue describes a group that has lost its majority.
type Rescue struct {
	Channel string   // empty for the registry
	From    string   // the node with the most recent replica, or "" if none is online
	Offline []string // the nodes that are given up
	Done    bool
	Err     error

	id consensus.GroupID
}

// surveyed is the state of one replica on one node.
type surveyed struct {
	ID      consensus.GroupID
	Channel string
	State   consensus.ReplicaState
}

// Rescue finds the groups that have lost their majority. If apply is set, it restarts each from the most recent replica
// that is online. What only the missing nodes had is then lost, even if they return.
func (n *Node) Rescue(ctx context.Context, apply bool) ([]Rescue, error) {
	lost, err := n.findLost(ctx)
	if err != nil || !apply || len(lost) == 0 {
		return lost, err
	}
	n.rescueAll(ctx, lost)
	// The rescue of the registry commits its whole log, which may list further channels.
	late, err := n.findLost(ctx)
	late = slices.DeleteFunc(late, func(r Rescue) bool {
		return slices.ContainsFunc(lost, func(tried Rescue) bool { return tried.id == r.id })
	})
	n.rescueAll(ctx, late)
	return append(lost, late...), err
}

// findLost returns the groups that cannot elect a leader. The registry comes last, so that its next leader finds all
// channels writable.
func (n *Node) findLost(ctx context.Context) (lost []Rescue, err error) {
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
			names[r.ID], replicas[r.ID] = r.Channel, append(replicas[r.ID], r.State)
		}
	}
	add(own)
	for _, id := range n.transport.Peers() {
		node, err := callSurvey.callWithin(ctx, n, id, true)
		if err != nil && ctx.Err() == nil && !n.transport.Up(id) {
			return n.findLost(ctx) // the earlier answers may name it as their leader
		} else if err != nil {
			return nil, fmt.Errorf("asking node %q for its replicas: %w", id, err)
		}
		add(node)
	}
	byName := func(a, b consensus.GroupID) int { return cmp.Compare(names[a], names[b]) }
	ids := slices.SortedFunc(maps.Keys(names), byName)
	for _, id := range append(ids[1:], ids[0]) { // the registry has no name, so it sorts first
		if from, offline, isLost := consensus.PlanRescue(replicas[id]); isLost {
			lost = append(lost, Rescue{Channel: names[id], From: from, Offline: offline, id: id})
		}
	}
	return lost, nil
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

// rescueAll restarts the groups in order, and records each outcome.
func (n *Node) rescueAll(ctx context.Context, groups []Rescue) {
	for i := range groups {
		switch r := &groups[i]; r.From {
		case "":
			r.Err = errors.New("no node that is online has a replica")
		case n.self.ID:
			r.Err = n.rescueReplica(ctx, r.id)
		default:
			_, r.Err = callRescue.callWithin(ctx, n, r.From, r.id)
		}
		groups[i].Done = groups[i].Err == nil
	}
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
		if !sleep(ctx, searchInterval) {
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
