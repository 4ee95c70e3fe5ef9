package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
)

const (
	maxNodeID = 255
	maxNodes  = 64
)

// setNodes records which nodes the groups should have. Without a stored list those are the founders.
func (n *Node) setNodes(stored *registry.Nodes) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var nodes []string
	if stored != nil {
		nodes = stored.IDs
	} else {
		for _, founder := range n.founding.Founders {
			nodes = append(nodes, founder.ID)
		}
	}
	if slices.Equal(nodes, n.nodes) {
		return
	}
	n.nodes = nodes
	n.replica.Group().SetMembers(nodes)
}

func (n *Node) addNode(ctx context.Context, id string) error {
	return n.changeNodes(ctx, id, func(nodes []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(append(nodes, id))))
	})
}

func (n *Node) removeNode(ctx context.Context, id string) error {
	return n.changeNodes(ctx, id, func(nodes []string) []string {
		return slices.DeleteFunc(nodes, func(other string) bool { return other == id })
	})
}

// changeNodes stores a new list of nodes. The groups then change their members one at a time.
func (n *Node) changeNodes(ctx context.Context, id string, change func([]string) []string) error {
	if id == "" || len(id) > maxNodeID {
		return errors.New("invalid node ID")
	}
	if r := n.registryReplica(); r == nil || !r.Leading() {
		return errNotLeader
	}
	n.changing.Lock()
	defer n.changing.Unlock()
	stored, err := n.Registry().Load(ctx, "nodes")
	if err != nil {
		return err
	}
	n.setNodes(stored.Nodes)
	n.mu.Lock()
	next := &registry.Nodes{IDs: change(slices.Clone(n.nodes))}
	n.mu.Unlock()
	if len(next.IDs) == 0 || len(next.IDs) > maxNodes {
		return fmt.Errorf("a cluster has 1 to %d nodes", maxNodes)
	}
	if err := n.Registry().Write(ctx, next); err != nil {
		n.Registry().Forget(next)
		return err
	}
	n.poke()
	return nil
}

// serveAdministration answers the requests that add and remove nodes, until the connection is closed.
func (n *Node) serveAdministration(ctx context.Context) (natsconn.Conn, error) {
	add, remove := n.subject("node.add"), n.subject("node.remove")
	handle := func(m *natsconn.Message) {
		id := string(m.Data)
		verb := "adding"
		change := n.addNode
		if string(m.Subject) == remove {
			verb = "removing"
			change = n.removeNode
		}
		response := "+OK"
		if err := change(ctx, id); err != nil {
			response = fmt.Sprintf("-ERR %s node %q: %v", verb, id[:min(len(id), maxNodeID)], err)
		}
		if len(m.Reply) > 0 { // on the connection that outlives the leadership, which a removal may end
			_, _ = natsconn.Publish(n.conn, string(m.Reply), "", []byte(response))
		}
	}
	conn, err := n.options.Network.Connect("_NSS-"+n.options.ClusterID+"-nodes", natsconn.Handler{Handle: handle})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(conn.Subscribe(add), conn.Subscribe(remove), conn.Flush()); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
