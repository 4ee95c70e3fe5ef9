package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

const (
	searchInterval = 50 * time.Millisecond
	// seedWait is how long a seed looks for its cluster before it founds one. It may have lost its store.
	seedWait = time.Second
	// joinWait is how long a node without peers looks for a leader.
	joinWait = 5 * time.Second
	// waitingLogInterval is the time between log lines about missing peers.
	waitingLogInterval = 10 * time.Second
)

// findCluster returns the founding of the node's cluster. A node that has none adopts that of another node, or founds a
// cluster.
func (n *Node) findCluster() (*registry.Channel, error) {
	founding := n.describe().Founding
	if founding != nil {
		return founding, nil
	}
	o, began := &n.options, time.Now()
	peers := slices.Compact(slices.Sorted(slices.Values(append([]string{n.self.ID}, o.Peers...))))
	for nextLog := began.Add(waitingLogInterval); founding == nil; {
		others, err := n.survey()
		if err != nil {
			return nil, err
		}
		founded := slices.IndexFunc(others, func(d description) bool { return d.Founding != nil })
		listed := len(o.Peers) > 0 && n.imported == nil
		switch waited := time.Since(began); {
		case founded >= 0 && n.imported != nil:
			return nil, fmt.Errorf("stan: imported data cannot join the existing cluster of node %q",
				others[founded].Node.ID)
		case founded >= 0 && (listed || n.join(others)):
			founding = others[founded].Founding
		case listed && peers[0] == n.self.ID:
			founding = n.foundWith(peers, others)
		case listed:
		case o.Bootstrap && founded < 0 && waited >= seedWait:
			founding, err = n.foundAlone(peers)
			if err != nil {
				return nil, err
			}
		case waited >= joinWait:
			return nil, fmt.Errorf("failed to join Raft group %s", o.ClusterID)
		}
		if founding == nil && time.Now().After(nextLog) {
			o.Log.Warn(fmt.Sprintf("A new cluster needs all of the nodes %q; this one reaches %q",
				peers, n.transport.Peers()))
			nextLog = nextLog.Add(waitingLogInterval)
		}
		if founding == nil && !wait.Sleep(n.ctx, searchInterval) {
			return nil, n.ctx.Err()
		}
	}
	if err := n.local.Write(n.ctx, founding); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.founding = founding
	return founding, nil
}

// survey returns the descriptions of the nodes that answer.
func (n *Node) survey() (others []description, err error) {
	for _, id := range n.transport.Peers() {
		d, err := n.ask(n.ctx, id)
		if _, rival := errors.AsType[*seedError](err); rival {
			return nil, err
		} else if err == nil {
			others = append(others, d)
		}
	}
	return others, nil
}

// join reports whether one of the nodes leads, and has added this one.
func (n *Node) join(others []description) bool {
	return slices.ContainsFunc(others, func(d description) bool {
		_, err := call(n.ctx, n.calls.join, d.Node.ID, n.self.ID)
		return err == nil
	})
}

// foundWith returns a founding with all peers, or nil unless they have all answered. Only the first peer founds, and
// only when none has a cluster, so a node that has lost its store never founds a second one.
func (n *Node) foundWith(peers []string, others []description) *registry.Channel {
	founders := []registry.Node{n.self}
	for _, id := range peers[1:] {
		i := slices.IndexFunc(others, func(d description) bool { return d.Node.ID == id })
		if i < 0 {
			return nil
		}
		founders = append(founders, others[i].Node)
	}
	return newGroup("", founders)
}

// foundAlone returns a founding with only this node. Imported streams keep their IDs, and so become its replicas.
func (n *Node) foundAlone(peers []string) (*registry.Channel, error) {
	if n.imported == nil {
		return newGroup("", []registry.Node{n.self}), nil
	}
	adopt := func(name string, s *engine.Stream) *registry.Channel {
		id := s.ID()
		return &registry.Channel{
			Name: name, StreamID: string(id[:]), Created: uint64(s.Created().UnixNano()),
			Founders: []registry.Node{n.self},
		}
	}
	records := []registry.Record{&registry.Nodes{IDs: peers}}
	for name, s := range n.imported.Streams() {
		records = append(records, adopt(name, s))
	}
	r := n.imported.Registry()
	defer r.Abandon()
	return adopt("", r.Stream()), r.Write(n.ctx, records...)
}

// newGroup describes a replication group with a new ID. The first founder is its first leader.
func newGroup(channel string, founders []registry.Node) *registry.Channel {
	var id consensus.GroupID
	_, _ = rand.Read(id[:]) // it never fails
	return &registry.Channel{
		Name: channel, StreamID: string(id[:]), Created: uint64(time.Now().UnixNano()), Founders: founders,
	}
}
