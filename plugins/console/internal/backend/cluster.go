package backend

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxSorted is the number of connections that a sorted list covers. Each server sends that many for its last page.
const maxSorted = 1000

// listAllStreams lists the streams of all accounts in the JetStream domain.
func listAllStreams(r *request) (any, error) {
	request := map[string]any{"offset": r.offset(), "limit": rowsPerPage, "search": r.text("search")}
	if !r.identity.System { // nobody would respond
		r.note(errNotSystem)
	}
	if r.problem != nil {
		return nil, r.problem
	}
	var response struct {
		api.Response
		api.Page
		Streams []json.RawMessage `json:"streams"`
	}
	err := r.conn.JetStream(r, "ACCOUNT.STREAM.LIST", request, &response)
	return list[json.RawMessage]{Total: response.Total, Rows: cut(response.Streams, 0, rowsPerPage)}, err
}

// connection is the part of a row of CONNZ that the console shows. It leaves out the user's JWT.
type connection struct {
	Server        string `json:"server"`
	ID            uint64 `json:"cid"`
	Type          string `json:"type,omitempty"`
	Name          string `json:"name,omitempty"`
	MQTTClient    string `json:"mqtt_client,omitempty"`
	Lang          string `json:"lang,omitempty"`
	Version       string `json:"version,omitempty"`
	IP            string `json:"ip"`
	Port          int    `json:"port"`
	Account       string `json:"account,omitempty"`
	User          string `json:"authorized_user,omitempty"`
	Uptime        string `json:"uptime"`
	Pending       int64  `json:"pending_bytes"`
	Subscriptions int64  `json:"subscriptions"`
	In            int64  `json:"in_msgs"`
	Out           int64  `json:"out_msgs"`
}

type connz struct {
	Total       int          `json:"total"`
	Connections []connection `json:"connections"`
}

type connzOptions struct {
	Auth   bool   `json:"auth"`
	Search string `json:"search,omitempty"`
	Sort   string `json:"sort,omitempty"`
	Offset int    `json:"offset"`
	Limit  int    `json:"limit"`
}

// connectionOrders has the figure of each descending order of CONNZ.
var connectionOrders = map[string]func(connection) int64{
	"pending":   func(c connection) int64 { return c.Pending },
	"subs":      func(c connection) int64 { return c.Subscriptions },
	"msgs_from": func(c connection) int64 { return c.In },
	"msgs_to":   func(c connection) int64 { return c.Out },
}

// listConnections lists the connections of all servers, by server unless an order is given.
func listConnections(r *request) (any, error) {
	offset, options := r.offset(), connzOptions{Auth: true, Search: r.text("search"), Sort: r.text("sort")}
	if options.Sort != "" && connectionOrders[options.Sort] == nil {
		r.note(invalid("sort is pending, subs, msgs_from or msgs_to, not %.40q", options.Sort))
	}
	if r.problem != nil {
		return nil, r.problem
	}
	servers, err := r.servers(rosterLifetime)
	if err != nil {
		return nil, err
	}
	if options.Sort == "" {
		return connectionsByServer(r, servers, options, offset), nil
	}
	options.Limit = min(offset+rowsPerPage, maxSorted)
	page := joinConnections(askServers[connz](r, servers, "CONNZ", func(int) any { return options }))
	figure := connectionOrders[options.Sort]
	slices.SortStableFunc(page.Rows, func(a, b connection) int { return cmp.Compare(figure(b), figure(a)) })
	page.Rows = cut(cut(page.Rows, 0, maxSorted), offset, rowsPerPage)
	page.Total = min(page.Total, maxSorted)
	return page, nil
}

// connectionsByServer first asks each server for its number of connections, and then for its share of the page.
func connectionsByServer(r *request, servers []serverRow, options connzOptions, offset int) list[connection] {
	options.Limit = 1
	counts := askServers[connz](r, servers, "CONNZ", func(int) any { return options })
	shares := make([]any, len(servers))
	total := 0
	for i, count := range counts {
		share := options
		share.Offset = max(offset-total, 0)
		share.Limit = min(offset+rowsPerPage-total, count.data.Total) - share.Offset
		if share.Limit > 0 {
			shares[i] = share
		}
		total += count.data.Total
	}
	page := joinConnections(askServers[connz](r, servers, "CONNZ", func(i int) any { return shares[i] }))
	page.Total = total
	page.Warnings = slices.Compact(slices.Sorted(slices.Values(append(page.Warnings, warningsOf(counts)...))))
	return page
}

func joinConnections(reports []report[connz]) list[connection] {
	page := list[connection]{Rows: []connection{}, Warnings: warningsOf(reports)}
	for _, r := range reports {
		page.Total += r.data.Total
		for _, c := range r.data.Connections {
			c.Server = r.server.Server.Name
			page.Rows = append(page.Rows, c)
		}
	}
	return page
}
