package jetstream

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// ACCOUNT.STREAM.LIST lists the streams of all accounts for the system account. nats-server does not have it. The
// server that receives it answers from its own copy of the assignments, so it needs no meta leader, and includes the
// streams whose servers are all offline.

type directoryRequest struct {
	Offset int `json:"offset"`
	Limit  int `json:"limit"`
	// Search is a part of the account's or the stream's name, in any letter case.
	Search string `json:"search"`
}

// directoryResponse is one page, ordered by account and name.
type directoryResponse struct {
	api.Response
	api.Page
	Streams api.List[directoryEntry] `json:"streams"`
}

type directoryEntry struct {
	Account string `json:"account"`
	Name    string `json:"name"`
	// Servers should hold the stream, and OfflineServers are those of them that are not connected.
	Servers        []string `json:"servers"`
	OfflineServers []string `json:"offline_servers,omitempty"`
	// Info is nil if no server has described the stream. Offline may then say why.
	Info    *api.StreamInfo `json:"info,omitempty"`
	Offline string          `json:"offline,omitempty"`
}

// directoryPage collects one page from the sorted streams of one account after the other.
type directoryPage[S any] struct {
	api.Page
	search  string
	name    func(S) string
	streams []S
}

func newDirectoryPage[S any](r *request, name func(S) string) (*directoryPage[S], error) {
	var body directoryRequest
	err := r.decodeOptional(&body)
	page := api.Page{Offset: max(body.Offset, 0), Limit: pageLimit(body.Limit, infosPerPage)}
	return &directoryPage[S]{Page: page, search: body.Search, name: name}, err
}

// add counts the streams that match, and keeps those on the page. It may modify the slice.
func (p *directoryPage[S]) add(account string, streams []S) {
	if !p.matches(account) {
		streams = slices.DeleteFunc(streams, func(s S) bool { return !p.matches(p.name(s)) })
	}
	from := min(max(p.Offset-p.Total, 0), len(streams))
	to := min(from+p.Limit-len(p.streams), len(streams))
	p.streams = append(p.streams, streams[from:to]...)
	p.Total += len(streams)
}

// matches allocates nothing, because a search calls it for every stream.
func (p *directoryPage[S]) matches(name string) bool {
	for ; len(name) >= len(p.search); name = name[1:] {
		if strings.EqualFold(name[:len(p.search)], p.search) {
			return true
		}
	}
	return false
}

// namedStream keeps the name beside the stream, so that a search need not load the stream's memory.
type namedStream struct {
	name   string
	stream *stream
}

func (a *account) namedStreams() []namedStream {
	a.mu.RLock()
	defer a.mu.RUnlock()
	all := make([]namedStream, 0, a.streams.byName.Len())
	a.streams.byName.Scan(func(name string, s *stream) bool {
		all = append(all, namedStream{name, s})
		return true
	})
	return all
}

// listAllStreams handles ACCOUNT.STREAM.LIST on a single server.
func (r *request) listAllStreams(response *directoryResponse) error {
	page, err := newDirectoryPage(r, func(s namedStream) string { return s.name })
	if err != nil {
		return err
	}
	for _, a := range r.js.sortedAccounts() {
		page.add(a.name, a.namedStreams())
	}
	response.Page = page.Page
	for _, named := range page.streams {
		s := named.stream
		response.Streams = append(response.Streams, directoryEntry{
			Account: s.Account, Name: s.Name, Servers: []string{r.js.Broker.Name()}, Info: s.info(),
		})
	}
	return nil
}

// listAllAssigned handles ACCOUNT.STREAM.LIST in a cluster.
func (r *request) listAllAssigned(response *directoryResponse) error {
	page, err := newDirectoryPage(r, func(a *meta.Assignment) string { return a.Name })
	if err != nil {
		return err
	}
	c := r.js.cluster
	for _, account := range c.Meta.Accounts() {
		page.add(account, c.Meta.List(account))
	}
	ctx, cancel := context.WithTimeout(r, listTimeout)
	defer cancel()
	found := c.gatherStreams(ctx, page.streams)
	response.Page = page.Page
	for _, a := range page.streams {
		online := c.onlineOf(a.Holders())
		offline := slices.DeleteFunc(a.Holders(), func(server string) bool { return slices.Contains(online, server) })
		response.Streams = append(response.Streams, directoryEntry{
			Account: a.Account, Name: a.Name, Servers: a.Holders(), OfflineServers: offline,
			Info: found[a.ID].Info, Offline: found[a.ID].Offline,
		})
	}
	return nil
}
