package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// callTimeout bounds a call to another node.
const callTimeout = 2 * time.Second

var errNotLeader = errors.New("node is not the leader")

// calls are the calls between nodes.
type calls struct {
	describe *transport.Method[bool, description]
	join     *transport.Method[string, bool]            // adds a node; for the leader
	open     *transport.Method[registry.Channel, bool]  // opens the replica of a new channel
	exists   *transport.Method[consensus.GroupID, bool] // of a channel; for the leader
	survey   *transport.Method[bool, []surveyed]
	rescue   *transport.Method[consensus.GroupID, bool]
}

// description is what a node tells others of itself.
type description struct {
	Node     registry.Node
	Seed     bool              // it was started with Bootstrap
	Founding *registry.Channel // nil if it has no cluster
	Nodes    int               // of its cluster
	Bridged  []string          // see Options
}

// call calls a method within callTimeout.
func call[Request, Response any](
	ctx context.Context, m *transport.Method[Request, Response], to string, request Request,
) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return m.Call(ctx, to, request)
}

func (n *Node) handleCalls() {
	describe := func(context.Context, bool) (description, error) { return n.describe(), nil }
	join := func(ctx context.Context, id string) (bool, error) { return true, n.addNode(ctx, id) }
	open := func(ctx context.Context, record registry.Channel) (bool, error) {
		_, err := n.openNew(ctx, &record)
		return true, err
	}
	survey := func(ctx context.Context, _ bool) ([]surveyed, error) { return n.surveyReplicas(ctx), nil }
	rescue := func(ctx context.Context, id consensus.GroupID) (bool, error) { return true, n.rescueReplica(ctx, id) }
	n.calls = calls{
		describe: transport.NewMethod(n.transport, "describe", transport.Gob, describe),
		join:     transport.NewMethod(n.transport, "join", transport.Gob, join),
		open:     transport.NewMethod(n.transport, "open", transport.Gob, open),
		exists:   transport.NewMethod(n.transport, "exists", transport.Gob, n.channelExists),
		survey:   transport.NewMethod(n.transport, "survey", transport.Gob, survey),
		rescue:   transport.NewMethod(n.transport, "rescue", transport.Gob, rescue),
	}
	n.calls.describe.Serve()
	n.calls.join.Serve()
	n.calls.open.Serve()
	n.calls.exists.Serve()
	n.calls.survey.Serve()
	n.calls.rescue.Serve()
	n.transport.Observe(func(id string, _ bool) { n.forgetIncarnation(id) }) // it may return with another store
	n.transport.OnNotify(storeChangedMethod, func(id string, _ []byte) { n.forgetIncarnation(id) })
	n.handle(inquiryMethod, n.options.Inquiry)
	n.handle(doctorMethod, n.options.Doctor)
}

// handle serves a method, unless answer is nil.
func (n *Node) handle(method string, answer func(context.Context, []byte) ([]byte, error)) {
	if answer != nil {
		n.transport.Handle(method, func(ctx context.Context, _ string, request []byte) ([]byte, error) {
			return answer(ctx, request)
		})
	}
}

func (n *Node) forgetIncarnation(id string) {
	n.mu.Lock()
	delete(n.incarnations, id)
	n.mu.Unlock()
	n.poke()
}

func (n *Node) describe() description {
	self := n.asFounder()
	n.mu.Lock()
	defer n.mu.Unlock()
	return description{
		Node: self, Seed: n.options.Bootstrap, Founding: n.founding, Nodes: len(n.nodes), Bridged: n.options.Bridged,
	}
}

// ask returns the description of another node. Its error is a seedError if that node and this one are rival seeds, and
// this one must give way.
func (n *Node) ask(ctx context.Context, id string) (description, error) {
	other, err := call(ctx, n.calls.describe, id, true)
	if err != nil {
		return other, err
	}
	n.mu.Lock()
	n.incarnations[id] = other.Node.Incarnation
	n.mu.Unlock()
	self := n.describe()
	together := self.Founding != nil && other.Founding != nil && self.Founding.StreamID == other.Founding.StreamID
	yields := self.Nodes < other.Nodes || self.Nodes == other.Nodes && n.self.ID > id
	if self.Seed && other.Seed && !together && yields {
		return other, &seedError{id}
	}
	return other, nil
}

// BridgedElsewhere returns the channels for which another node has a bridge entry. It fails if a node does not answer.
func (n *Node) BridgedElsewhere(ctx context.Context) ([]string, error) {
	var channels []string
	for _, id := range n.LastMembers() {
		if id == n.self.ID {
			continue
		}
		other, err := call(ctx, n.calls.describe, id, true)
		if err != nil {
			return nil, fmt.Errorf("node %q: %w", id, err)
		}
		channels = append(channels, other.Bridged...)
	}
	return channels, nil
}

// seedError reports a second node that founds a cluster with the same ID.
type seedError struct{ id string }

func (e *seedError) Error() string {
	return fmt.Sprintf("Server %s was also started with -cluster_bootstrap", e.id)
}
