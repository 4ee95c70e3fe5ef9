package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
)

// This file has what a node needs if its replicas are in several stores, or move between them.

const (
	storeChangedMethod = "store_changed"
	inquiryMethod      = "inquiry"
)

var (
	errNodesMissing = errors.New("the nodes of NATS Streaming are not all online and current")
	errStillLeads   = errors.New("no other node has taken the leadership")
)

func (n *Node) incarnationOf(store string) uint64 {
	if n.options.IncarnationOf == nil {
		return n.self.Incarnation
	}
	return n.options.IncarnationOf(store)
}

// asFounder returns this node with the incarnation of the store that gets new channels.
func (n *Node) asFounder() registry.Node {
	return registry.Node{ID: n.self.ID, Incarnation: n.incarnationOf(n.options.Store.StoreName())}
}

// announceStore makes the other nodes ask for this one's incarnation, if new channels no longer go to the store that
// was last announced. It returns the present store.
func (n *Node) announceStore(last string) string {
	current := n.options.Store.StoreName()
	if current != last {
		for _, id := range n.transport.Peers() {
			n.transport.Notify(id, storeChangedMethod, nil) // a node that loses the link asks anyway
		}
	}
	return current
}

// registryStore returns the store that has the replica of the registry, or else the one for a new replica.
func (n *Node) registryStore(founding *registry.Channel) string {
	for _, stored := range n.options.Engine.Replicas() {
		if stored.ID == groupID(founding) {
			return stored.Store
		}
	}
	return n.options.Store.Store
}

// Controller returns the owner of the channels' replicas.
func (n *Node) Controller() *controller.Controller { return n.controller }

// Members returns the IDs of the cluster's nodes. It fails unless this node's list is current.
func (n *Node) Members() ([]string, error) {
	r := n.registryReplica()
	n.mu.Lock()
	nodes := slices.Clone(n.nodes)
	n.mu.Unlock()
	if r == nil || nodes == nil || !r.Group().Current() {
		return nil, errors.New("its node of NATS Streaming has no leader")
	}
	return nodes, nil
}

// Peers returns the IDs of the other nodes that are connected.
func (n *Node) Peers() []string { return n.transport.Peers() }

// Inquire sends a request to the Membership.Inquiry of another node.
func (n *Node) Inquire(ctx context.Context, id string, request []byte) ([]byte, error) {
	return n.transport.Call(ctx, id, inquiryMethod, request)
}

// handOver passes the leadership of the cluster on, if this node has it.
func (n *Node) handOver(ctx context.Context) {
	if r := n.registryReplica(); r != nil && r.Leading() {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_ = r.Transfer(ctx, "") // the caller tries again
	}
	n.poke()
}

// registryMove is a request to move the replica of the registry.
type registryMove struct {
	store  string
	result chan error
}

// MoveRegistry moves this node's replica of the registry to a store. It waits up to maxWait for the other nodes to be
// able to serve meanwhile.
func (n *Node) MoveRegistry(ctx context.Context, store string, maxWait time.Duration) error {
	for began := time.Now(); ; {
		err := n.yieldRegistry(ctx)
		if err == nil {
			break
		}
		if time.Since(began) > maxWait || !wait.Sleep(ctx, searchInterval) {
			return fmt.Errorf("%w: %w", controller.ErrBlocked, err)
		}
	}
	move := &registryMove{store: store, result: make(chan error, 1)}
	select {
	case n.registryMoves <- move:
		return <-move.result
	case <-ctx.Done():
		return ctx.Err()
	case <-n.ctx.Done():
		return n.ctx.Err()
	}
}

// yieldRegistry returns nil if the replica of the registry can be closed for a moment, and otherwise works towards it.
func (n *Node) yieldRegistry(ctx context.Context) error {
	r := n.registryReplica()
	if r == nil {
		return errNodesMissing
	}
	status := r.Group().Status()
	offline := func(m consensus.MemberStatus) bool { return !m.Online }
	switch {
	case !status.Current || slices.ContainsFunc(status.Members, offline):
		return errNodesMissing
	case status.Leading && len(status.Members) > 1:
		n.handOver(ctx)
		return errStillLeads
	}
	return nil
}

// moveRegistry carries out a request. It returns an error only if the registry cannot be opened again.
func (n *Node) moveRegistry(request *registryMove) (fatal error) {
	r, incarnation := n.registryReplica(), n.incarnationOf(request.store)
	if incarnation == 0 {
		request.result <- fmt.Errorf("store %q takes no replicas", request.store)
		return nil
	}
	move := r.NewMove(request.store)
	err := move.Copy(n.ctx)
	closes := err == nil
	if closes {
		err = r.FinishMove(n.ctx, move, incarnation)
	}
	err = errors.Join(err, move.Close(n.ctx))
	if closes {
		fatal = n.openRegistry(n.describe().Founding)
	}
	request.result <- errors.Join(err, fatal)
	return fatal
}
