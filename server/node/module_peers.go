package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/module"
)

// askMembers implements module.Host.AskPeers.
func (n *Node) askMembers(ctx context.Context, endpoint string, request any) ([]module.PeerAnswer, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	ids := make(map[string]string)
	for id, name := range n.routedServers() {
		ids[name] = id
	}
	names, err := n.otherMembers(slices.Collect(maps.Keys(ids)))
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	answers := make([]module.PeerAnswer, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() {
			data, err := n.askMember(ctx, ids[name], endpoint, body)
			answers[i] = module.PeerAnswer{Server: name, Data: data, Err: err}
		})
	}
	asking.Wait()
	return answers, nil
}

// otherMembers returns the other servers of the cluster that run JetStream, given those that this one has routes to.
func (n *Node) otherMembers(routed []string) ([]string, error) {
	o, self := n.Options(), n.broker.Name()
	members := n.metaGroup().Members()
	switch {
	case !configured.Routes(o):
		return nil, nil
	case slices.Contains(members, self):
		return slices.DeleteFunc(members, func(name string) bool { return name == self }), nil
	case !configured.MayExtend(o):
		return nil, errors.New("this server is not a member of a JetStream cluster")
	}
	// Servers that extend the cluster of a hub are only its observers, so the routes must say who they are.
	router := n.Router()
	if router == nil {
		return nil, errors.New("this server has no routes yet")
	}
	if _, unanswered := router.Configured(); unanswered > 0 {
		return nil, fmt.Errorf("%d of this server's routes do not answer", unanswered)
	}
	return routed, nil
}

// askMember sends a request to the server with an ID, which is empty if there is no route to it.
func (n *Node) askMember(ctx context.Context, id, endpoint string, body []byte) (json.RawMessage, error) {
	c := control{n}
	if id == "" {
		return nil, errors.New("is offline")
	}
	if !c.Serves(id, endpoint) {
		return nil, errors.New("is starting, or lacks the module")
	}
	reply, err := c.Ask(ctx, id, endpoint, body)
	if err != nil {
		return nil, fmt.Errorf("does not answer: %w", err)
	}
	var response struct {
		Data  json.RawMessage
		Error *struct{ Description string }
	}
	if err := json.Unmarshal(reply, &response); err != nil {
		return nil, fmt.Errorf("has sent an invalid response: %w", err)
	}
	if response.Error != nil {
		return nil, fmt.Errorf("answers: %s", response.Error.Description)
	}
	return response.Data, nil
}
