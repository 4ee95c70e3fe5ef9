package jetstream

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/nameindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// ACCOUNT.STREAM.LIST lists the streams of all accounts for the system account. nats-server does not have it. The
// server that receives it answers from its own copy of the assignments, so it needs no meta leader, and includes the
// streams whose servers are all offline.

type directoryRequest struct {
	Offset int `json:"offset"`
	Limit  int `json:"limit"`
	// Search is a part of the account's or the stream's name, in any letter case.
	Search string `json:"search"`
	// Account and Stream are whole names, and select one stream.
	Account string `json:"account"`
	Stream  string `json:"stream"`
	// Offline selects the streams that have an offline server.
	Offline bool `json:"offline"`
	// Server selects the streams that the server with this name should hold.
	Server string `json:"server"`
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
	// Store and Driver are those of the server that has described the stream.
	Store  string `json:"store,omitempty"`
	Driver string `json:"driver,omitempty"`
}

// directoryPage collects one page from the sorted streams of one account after the other.
type directoryPage[S any] struct {
	api.Page
	request directoryRequest
	streams []S
}

func newDirectoryPage[S any](r *request) (*directoryPage[S], error) {
	var body directoryRequest
	err := r.decodeOptional(&body)
	page := api.Page{Offset: max(body.Offset, 0), Limit: pageLimit(body.Limit, infosPerPage)}
	body.Search = strings.ToLower(body.Search)
	return &directoryPage[S]{Page: page, request: body}, err
}

// selects reports whether the request's Offline and Server select a stream that some servers should hold.
func (q *directoryRequest) selects(holders []string, online func(server string) bool) bool {
	if q.Server != "" && !slices.Contains(holders, q.Server) {
		return false
	}
	return !q.Offline || slices.ContainsFunc(holders, func(server string) bool { return !online(server) })
}

// add counts the streams that match, and keeps those on the page.
func (p *directoryPage[S]) add(account string, index *nameindex.Index[S], selects func(S) bool) {
	q := &p.request
	var streams []S
	switch {
	case q.Account != "" && q.Account != account:
	case q.Stream != "":
		streams = index.Named(q.Stream)
	case strings.Contains(strings.ToLower(account), q.Search):
		streams = index.Items()
	default:
		streams = index.Select("", q.Search)
	}
	if q.Offline || q.Server != "" {
		streams = slices.DeleteFunc(slices.Clone(streams), func(s S) bool { return !selects(s) })
	}
	from := min(max(p.Offset-p.Total, 0), len(streams))
	to := min(from+p.Limit-len(p.streams), len(streams))
	p.streams = append(p.streams, streams[from:to]...)
	p.Total += len(streams)
}

// listAllStreams handles ACCOUNT.STREAM.LIST on a single server.
func (r *request) listAllStreams(response *directoryResponse) error {
	page, err := newDirectoryPage[namedStream](r)
	if err != nil {
		return err
	}
	selected := page.request.selects([]string{r.js.Broker.Name()}, func(string) bool { return true })
	for _, a := range r.js.sortedAccounts() {
		page.add(a.name, a.nameIndex(), func(namedStream) bool { return selected })
	}
	response.Page = page.Page
	for _, named := range page.streams {
		s := named.stream
		store, driver := r.js.storeOf(s.engine)
		response.Streams = append(response.Streams, directoryEntry{
			Account: s.Account, Name: s.Name, Servers: []string{r.js.Broker.Name()}, Info: s.info(),
			Store: store, Driver: driver,
		})
	}
	return nil
}

// listAllAssigned handles ACCOUNT.STREAM.LIST in a cluster.
func (r *request) listAllAssigned(response *directoryResponse) error {
	page, err := newDirectoryPage[*meta.Assignment](r)
	if err != nil {
		return err
	}
	c := r.js.cluster
	selects := func(a *meta.Assignment) bool { return page.request.selects(a.Holders(), c.online) }
	for _, account := range c.Meta.Accounts() {
		page.add(account, c.Meta.Index(account), selects)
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
			Info: found[a.ID].Info, Offline: found[a.ID].Offline, Store: found[a.ID].Store, Driver: found[a.ID].Driver,
		})
	}
	return nil
}
