package cluster

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/replication/consensus"
	"github.com/trellismq/trellis/internal/streaming/registry"
)

// callTimeout bounds a call to another node.
const callTimeout = 2 * time.Second

var errNotLeader = errors.New("node is not the leader")

// method is a call between nodes.
type method[Request, Response any] string

const (
	callDescribe method[bool, description]       = "describe"
	callJoin     method[string, bool]            = "join"   // adds a node; for the leader
	callOpen     method[registry.Channel, bool]  = "open"   // opens the replica of a new channel
	callExists   method[consensus.GroupID, bool] = "exists" // of a channel; for the leader
	callSurvey   method[bool, []surveyed]        = "survey"
	callRescue   method[consensus.GroupID, bool] = "rescue"
)

// description is what a node tells others of itself.
type description struct {
	Node     registry.Node
	Seed     bool              // it was started with Bootstrap
	Founding *registry.Channel // nil if it has no cluster
	Nodes    int               // of its cluster
}

func (m method[Request, Response]) call(ctx context.Context, n *Node, to string, r Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return m.callWithin(ctx, n, to, r)
}

// callWithin is call with only the context's deadline.
func (m method[Request, Response]) callWithin(ctx context.Context, n *Node, to string, r Request) (Response, error) {
	var response Response
	var request bytes.Buffer
	if err := gob.NewEncoder(&request).Encode(r); err != nil {
		return response, err
	}
	data, err := n.transport.Call(ctx, to, string(m), request.Bytes())
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&response)
	}
	return response, err
}

func (m method[Request, Response]) handle(n *Node, f func(context.Context, Request) (Response, error)) {
	n.transport.Handle(string(m), func(ctx context.Context, _ string, data []byte) ([]byte, error) {
		var request Request
		if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&request); err != nil {
			return nil, err
		}
		response, err := f(ctx, request)
		if err != nil {
			return nil, err
		}
		var encoded bytes.Buffer
		err = gob.NewEncoder(&encoded).Encode(response)
		return encoded.Bytes(), err
	})
}

func (n *Node) handleCalls() {
	callDescribe.handle(n, func(context.Context, bool) (description, error) { return n.describe(), nil })
	callJoin.handle(n, func(ctx context.Context, id string) (bool, error) { return true, n.addNode(ctx, id) })
	callOpen.handle(n, func(_ context.Context, c registry.Channel) (bool, error) {
		_, err := n.openChannel(&c)
		return true, err
	})
	callExists.handle(n, n.channelExists)
	callSurvey.handle(n, func(ctx context.Context, _ bool) ([]surveyed, error) { return n.surveyReplicas(ctx), nil })
	callRescue.handle(n, func(ctx context.Context, id consensus.GroupID) (bool, error) {
		return true, n.rescueReplica(ctx, id)
	})
	n.transport.Observe(func(id string, _ bool) { // it may return with another store
		n.mu.Lock()
		delete(n.incarnations, id)
		n.mu.Unlock()
		n.poke()
	})
}

func (n *Node) describe() description {
	n.mu.Lock()
	defer n.mu.Unlock()
	return description{Node: n.self, Seed: n.options.Bootstrap, Founding: n.founding, Nodes: len(n.nodes)}
}

// ask returns the description of another node. Its error is a seedError if that node and this one are rival seeds, and
// this one must give way.
func (n *Node) ask(ctx context.Context, id string) (description, error) {
	other, err := callDescribe.call(ctx, n, id, true)
	if err != nil {
		return other, err
	}
	n.mu.Lock()
	n.incarnations[id] = other.Node.Incarnation
	n.mu.Unlock()
	self := n.describe()
	together := self.Founding != nil && other.Founding != nil && self.Founding.StreamID == other.Founding.StreamID
	if self.Seed && other.Seed && !together && (self.Nodes < other.Nodes || self.Nodes == other.Nodes && n.self.ID > id) {
		return other, &seedError{id}
	}
	return other, nil
}

// seedError reports a second node that founds a cluster with the same ID.
type seedError struct{ id string }

func (e *seedError) Error() string {
	return fmt.Sprintf("Server %s was also started with -cluster_bootstrap", e.id)
}
