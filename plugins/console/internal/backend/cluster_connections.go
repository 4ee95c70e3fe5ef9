package backend

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/console/internal/history"
)

// maxSorted is the number of rows that a sorted list of several servers covers. Each sends that many for the last page.
const maxSorted = 1000

// connection is the part of a row of CONNZ that the console shows. It leaves out the user's JWT.
type connection struct {
	Server        string    `json:"server"`
	ServerID      string    `json:"server_id"`
	Now           time.Time `json:"now"` // on that server
	ID            uint64    `json:"cid"`
	Type          string    `json:"type,omitempty"`
	Name          string    `json:"name,omitempty"`
	MQTTClient    string    `json:"mqtt_client,omitempty"`
	Lang          string    `json:"lang,omitempty"`
	Version       string    `json:"version,omitempty"`
	IP            string    `json:"ip"`
	Port          int       `json:"port"`
	Account       string    `json:"account,omitempty"`
	User          string    `json:"authorized_user,omitempty"`
	Start         time.Time `json:"start"`
	LastActivity  time.Time `json:"last_activity"`
	Stop          time.Time `json:"stop,omitzero"`
	Reason        string    `json:"reason,omitempty"` // of a closed connection
	Uptime        string    `json:"uptime"`
	Idle          string    `json:"idle"`
	RTT           string    `json:"rtt,omitempty"`
	Pending       int64     `json:"pending_bytes"`
	Subscriptions int64     `json:"subscriptions"`
	history.Traffic

	Denied          int64     `json:"denied,omitempty"`
	DeniedOperation string    `json:"denied_operation,omitempty"`
	DeniedSubject   string    `json:"denied_subject,omitempty"`
	DeniedTime      time.Time `json:"denied_time,omitzero"`
}

// locate says where and when a row was made.
func (c *connection) locate(server serverRow, now time.Time) {
	c.Server = server.Server.Name
	c.ServerID = server.Server.ID
	c.Now = now
}

type connz struct {
	Now         time.Time    `json:"now"`
	Total       int          `json:"total"`
	Connections []connection `json:"connections"`
}

// The values of connzOptions.State.
const (
	closedConnections = 1
	allConnections    = 2
)

type connzOptions struct {
	Auth   bool   `json:"auth"`
	State  int    `json:"state"`
	Search string `json:"search,omitempty"`
	Type   string `json:"type,omitempty"`
	Slow   bool   `json:"slow,omitempty"`
	Sort   string `json:"sort,omitempty"`
	Offset int    `json:"offset"`
	Limit  int    `json:"limit"`
}

// connectionOrders has the figure of each descending order of CONNZ.
var connectionOrders = map[string]func(connection) int64{
	"pending":   func(c connection) int64 { return c.Pending },
	"subs":      func(c connection) int64 { return c.Subscriptions },
	"msgs_from": func(c connection) int64 { return c.InMsgs },
	"msgs_to":   func(c connection) int64 { return c.OutMsgs },
	"idle":      func(c connection) int64 { return int64(c.Now.Sub(c.LastActivity)) },
	"stop":      func(c connection) int64 { return c.Stop.UnixMicro() },
	"rtt": func(c connection) int64 {
		rtt, _ := time.ParseDuration(c.RTT) // it is empty until it has been measured
		return int64(rtt)
	},
}

func (p *params) connzOptions() connzOptions {
	o := connzOptions{
		Auth: true, Search: p.text("search"), Sort: p.text("sort"), Type: p.text("type"), Slow: p.number("slow") > 0,
	}
	if o.Sort != "" && connectionOrders[o.Sort] == nil {
		p.note(invalid("sort is pending, subs, msgs_from, msgs_to, idle, stop or rtt, not %.40q", o.Sort))
	}
	if !slices.Contains([]string{"", "nats", "websocket", "mqtt", "leafnode"}, o.Type) {
		p.note(invalid("type is nats, websocket, mqtt or leafnode, not %.40q", o.Type))
	}
	switch state := p.text("state"); state {
	case "", "open":
	case "closed":
		o.State = closedConnections
	default:
		p.note(invalid("state is open or closed, not %.40q", state))
	}
	return o
}

// listConnections lists the connections of the chosen server or of all, by server unless an order is given.
func listConnections(r *request) (any, error) {
	offset, options := r.offset(), r.connzOptions()
	servers, err := serversInScope(r)
	if err != nil {
		return nil, err
	}
	if options.Sort == "" || len(servers) == 1 {
		return connectionsByServer(r, servers, options, offset), nil
	}
	options.Limit = min(offset+rowsPerPage, maxSorted)
	page := joinConnections(askConnz(r, servers, func(int) *connzOptions { return &options }))
	figure := connectionOrders[options.Sort]
	slices.SortStableFunc(page.Rows, func(a, b connection) int { return cmp.Compare(figure(b), figure(a)) })
	page.Rows = cut(cut(page.Rows, 0, maxSorted), offset, rowsPerPage)
	if page.Total > maxSorted {
		page.Warnings = append(page.Warnings, "A sorted list of all servers has its first 1,000 connections")
		page.Total = maxSorted
	}
	return page, nil
}

// connectionsByServer first asks each server for its number of connections, and then for its share of the page.
func connectionsByServer(r *request, servers []serverRow, options connzOptions, offset int) list[connection] {
	options.Limit = 1
	counts := askConnz(r, servers, func(int) *connzOptions { return &options })
	shares := make([]*connzOptions, len(servers))
	total := 0
	for i, count := range counts {
		share := options
		share.Offset = max(offset-total, 0)
		share.Limit = min(offset+rowsPerPage-total, count.data.Total) - share.Offset
		if share.Limit > 0 {
			shares[i] = &share
		}
		total += count.data.Total
	}
	page := joinConnections(askConnz(r, servers, func(i int) *connzOptions { return shares[i] }))
	page.Total = total
	page.Warnings = append(page.Warnings, joinConnections(counts).Warnings...)
	page.Warnings = slices.Compact(slices.Sorted(slices.Values(page.Warnings)))
	return page
}

// askConnz asks each server for the connections that options selects by the server's index. Nil skips the server.
func askConnz(r *request, servers []serverRow, options func(i int) *connzOptions) []report[connz] {
	return askOnline(servers, func(i int, id string) (connz, error) {
		o := options(i)
		if o == nil {
			return connz{}, nil
		}
		return askServer[connz](r, id, "CONNZ", o)
	})
}

func joinConnections(reports []report[connz]) list[connection] {
	page := list[connection]{Rows: []connection{}, Warnings: warningsOf(reports)}
	for _, r := range reports {
		page.Total += r.data.Total
		for _, c := range r.data.Connections {
			c.locate(r.server, r.data.Now)
			page.Rows = append(page.Rows, c)
		}
	}
	return page
}

// closeConnection disconnects a client. The request names the server by its ID, because the numbers of connections
// begin again after a restart.
func closeConnection(r *request, a *actionRequest) (string, error) {
	if !r.identity.System { // nobody would respond
		return "", errNotSystem
	}
	if err := checkName("server", a.ServerID); err != nil {
		return "", err
	}
	_, err := askServer[struct{}](r, a.ServerID, "KICK", map[string]uint64{"cid": a.CID})
	if errors.Is(err, errUnserved) {
		return "", failure(http.StatusNotFound, "that server has stopped or restarted, or cannot be reached")
	}
	return fmt.Sprintf("Closed connection %d.", a.CID), err
}
