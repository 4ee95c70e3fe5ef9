package cluster

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

const doctorMethod = "doctor"

// AskDoctor sends a request to the Membership.Doctor of another node.
func (n *Node) AskDoctor(ctx context.Context, id string, request []byte) ([]byte, error) {
	return n.transport.Call(ctx, id, doctorMethod, request)
}

// LastMembers returns the IDs of the cluster's nodes as this one last knew them. It needs no leader.
func (n *Node) LastMembers() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes == nil {
		return slices.Clone(n.options.Peers)
	}
	return slices.Clone(n.nodes)
}

// Health returns why the node's replica of the registry is not a working one, or nil.
func (n *Node) Health() error {
	r := n.registryReplica()
	if r == nil {
		return new(diagnosis.Wait("the other nodes", "waits for a cluster to form", "Start all its peers."))
	}
	switch status := r.Group().Status(); {
	case status.Err != nil:
		return status.Err
	case status.Leader == "":
		return new(diagnosis.Wait("a leader", "has no leader", "Start a majority of the nodes."))
	case !status.Current:
		from := "node " + status.Leader
		return &diagnosis.Condition{State: diagnosis.Healing, On: from, Summary: "heals from " + from}
	}
	return nil
}
