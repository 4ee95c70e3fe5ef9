package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// This file collects the reports of `trellis store move`. JetStream servers and the nodes of NATS Streaming are asked
// over their own transports, which reach beyond the routes and need no system account.

const (
	storeMoveMethod = "store.move"
	// storeMoveTimeout is how long a server waits for the report of another.
	storeMoveTimeout = 10 * time.Second

	olderRelease = "does not know the request: it runs an older release, which must be upgraded first, or is starting"
)

// trellisVerb is a request that every release of Trellis serves, and nats-server does not.
var trellisVerb = observe.Reload.Name()

// askServer sends an encoded request to one server, and returns its encoded reports.
type askServer func(ctx context.Context, request []byte) ([]byte, error)

// storeMovePeer is another server, with what is known of it before it answers.
type storeMovePeer struct {
	known storemove.Report
	ask   askServer
}

// answerPeer serves the request of another server.
func (s *storeMoveService) answerPeer(ctx context.Context, request []byte) ([]byte, error) {
	var q storemove.Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	return json.Marshal([]storemove.Report{s.report(ctx, q)})
}

// gather returns the reports of all servers that can be reached, ordered by name. Those reports name the others.
func (s *storeMoveService) gather(q storemove.Request) ([]storemove.Report, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(s.Context, storeMoveTimeout)
	defer cancel()
	var peers []storeMovePeer
	if !q.Alone {
		peers = s.peers()
	}
	q.Alone = true
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	reports := make([]storemove.Report, len(peers)+1)
	var asking sync.WaitGroup
	for i, peer := range peers {
		asking.Go(func() { reports[i+1] = peer.report(ctx, request) })
	}
	reports[0] = s.report(ctx, q)
	asking.Wait()
	return mergeReports(reports), nil
}

// mergeReports leaves one report of each server, although it may have been asked in several ways.
func mergeReports(reports []storemove.Report) (merged []storemove.Report) {
	slices.SortStableFunc(reports, func(a, b storemove.Report) int { return cmp.Compare(a.Error, b.Error) })
	for _, r := range reports {
		same := func(kept storemove.Report) bool {
			if r.ID != "" {
				return kept.ID == r.ID
			}
			return r.Server != "" && kept.Server == r.Server || r.Node != "" && kept.Node == r.Node
		}
		if !slices.ContainsFunc(merged, same) {
			merged = append(merged, r)
		}
	}
	slices.SortFunc(merged, func(a, b storemove.Report) int {
		return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID))
	})
	return merged
}

func (p storeMovePeer) report(ctx context.Context, request []byte) storemove.Report {
	var reports []storemove.Report
	response, err := p.ask(ctx, request)
	if err == nil {
		err = json.Unmarshal(response, &reports)
	}
	switch {
	case errors.Is(err, transport.ErrNotSent):
		p.known.Error = olderRelease
	case err != nil:
		p.known.Error = "does not answer: " + err.Error()
	case len(reports) != 1:
		p.known.Error = "has sent no report"
	default:
		return reports[0]
	}
	return p.known
}

// peers returns the other servers that are connected.
func (s *storeMoveService) peers() (peers []storeMovePeer) {
	members := make(map[string]bool)
	if r := s.Replication(); r != nil {
		for _, member := range r.Meta.Servers() {
			members[member.Name] = true
			ask := func(ctx context.Context, request []byte) ([]byte, error) {
				return r.Transport.Call(ctx, member.Name, storeMoveMethod, request)
			}
			if member.Name != r.Meta.Name() && r.Transport.Up(member.Name) {
				peers = append(peers, storeMovePeer{storemove.Report{Server: member.Name}, ask})
			}
		}
	}
	if node := s.StreamingNode(); node != nil {
		for _, id := range node.Peers() {
			ask := func(ctx context.Context, request []byte) ([]byte, error) { return node.Inquire(ctx, id, request) }
			peers = append(peers, storeMovePeer{storemove.Report{Node: id}, ask})
		}
	}
	account := s.Broker().SystemAccount()
	for id, name := range s.RoutedServers() {
		ask := func(ctx context.Context, request []byte) ([]byte, error) {
			return askRouted(ctx, s.Host, id, storemove.Move.Name(), request)
		}
		if !members[name] && !lacksStores(s.Host, id) && (account == "" || s.Serves(id, trellisVerb)) {
			peers = append(peers, storeMovePeer{storemove.Report{Server: name, ID: id}, ask})
		}
	}
	return peers
}

// lacksStores reports whether a routed server was built without this module.
func lacksStores(s streamhost.Host, id string) bool {
	return slices.ContainsFunc(s.Router().Servers(), func(server routing.Server) bool {
		return server.ID == id && slices.Contains(server.Missing, "streams")
	})
}

// askRouted asks a server without JetStream, in the system account.
func askRouted(ctx context.Context, s streamhost.Host, id, verb string, request []byte) ([]byte, error) {
	if s.Broker().SystemAccount() == "" {
		return nil, errors.New("there is no system account")
	}
	if !s.Serves(id, verb) {
		return nil, transport.ErrNotSent
	}
	body, err := s.Ask(ctx, id, verb, request)
	if err != nil {
		return nil, err
	}
	var response struct{ Data json.RawMessage }
	err = json.Unmarshal(body, &response)
	return response.Data, err
}
