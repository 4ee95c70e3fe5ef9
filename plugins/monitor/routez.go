package monitor

import (
	"maps"
	"slices"
	"time"
)

// RoutezOptions select the details of a [Routez].
type RoutezOptions struct {
	Subscriptions       bool `json:"subscriptions"`
	SubscriptionsDetail bool `json:"subscriptions_detail"`
}

// Routez lists the route connections.
type Routez struct {
	ServerID   string        `json:"server_id"`
	ServerName string        `json:"server_name"`
	Now        time.Time     `json:"now"`
	Import     *SubjectRules `json:"import,omitempty"`
	Export     *SubjectRules `json:"export,omitempty"`
	NumRoutes  int           `json:"num_routes"`
	Routes     []RouteInfo   `json:"routes"`
}

// SubjectRules are the route permissions of one direction.
type SubjectRules struct {
	Allow []string `json:"allow,omitempty"`
	Deny  []string `json:"deny,omitempty"`
}

// RouteInfo is one route connection. There are usually several to each server.
type RouteInfo struct {
	ID           uint64    `json:"rid"`
	RemoteID     string    `json:"remote_id"`
	RemoteName   string    `json:"remote_name"`
	Solicited    bool      `json:"did_solicit"`
	Configured   bool      `json:"is_configured"`
	IP           string    `json:"ip"`
	Port         int       `json:"port"`
	Start        time.Time `json:"start"`
	LastActivity time.Time `json:"last_activity"`
	RTT          RoundTrip `json:"rtt,omitempty"`
	Uptime       Uptime    `json:"uptime"`
	Idle         Uptime    `json:"idle"`
	// Import and Export are the remote server's permissions.
	Import   *SubjectRules `json:"import,omitempty"`
	Export   *SubjectRules `json:"export,omitempty"`
	Pending  int64         `json:"pending_size"`
	InMsgs   int64         `json:"in_msgs"`
	OutMsgs  int64         `json:"out_msgs"`
	InBytes  int64         `json:"in_bytes"`
	OutBytes int64         `json:"out_bytes"`
	NumSubs  int           `json:"subscriptions"`
	// RouteInterest is nil unless it was asked for.
	*RouteInterest
	Account     string `json:"account,omitempty"` // of a dedicated connection
	Compression string `json:"compression,omitempty"`
}

// RouteInterest is the remote server's subscriptions, in one of two forms.
type RouteInterest struct {
	Subs       []string    `json:"subscriptions_list,omitempty"`
	SubsDetail []SubDetail `json:"subscriptions_list_detail,omitempty"`
}

func answerRoutez(m *Monitor, q *query) (any, error) {
	var o RoutezOptions
	o.Subscriptions, o.SubscriptionsDetail = q.detail("subs")
	if q.err != nil {
		return nil, q.err
	}
	return m.RoutezWith(o), nil
}

// Routez lists the route connections without their subscriptions.
func (m *Monitor) Routez() *Routez { return m.RoutezWith(RoutezOptions{}) }

// RoutezWith lists the route connections.
func (m *Monitor) RoutezWith(o RoutezOptions) *Routez {
	c := m.source.cluster(o)
	e := m.envelope()
	z := &Routez{ServerID: e.ServerID, ServerName: m.source.Broker.Name(), Now: e.Now, Routes: []RouteInfo{}}
	if c == nil {
		return z
	}
	z.Import = c.Import
	z.Export = c.Export
	z.NumRoutes = len(c.Routes)
	for _, r := range c.Routes {
		r.Uptime, r.Idle = Uptime(e.Now.Sub(r.Start)), Uptime(e.Now.Sub(r.LastActivity))
		z.Routes = append(z.Routes, r)
	}
	return z
}

// routesByServer groups routes by the name of the remote server, in the order of the names.
func routesByServer(routes []RouteInfo) (groups [][]RouteInfo) {
	byName := make(map[string][]RouteInfo)
	for _, r := range routes {
		byName[r.RemoteName] = append(byName[r.RemoteName], r)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		groups = append(groups, byName[name])
	}
	return groups
}

// peerMetrics describe all routes to one server. The traffic counters restart when a connection is replaced.
var peerMetrics = []metric[[]RouteInfo]{
	{"connections", "Route connections to the server.", gauge, sumOf(func(*RouteInfo) int64 { return 1 })},
	{"subscriptions", "Remote subscriptions.", gauge, sumOf(func(r *RouteInfo) int64 { return int64(r.NumSubs) })},
	{"pending_bytes", "Pending output bytes.", gauge, sumOf(func(r *RouteInfo) int64 { return r.Pending })},
	{"in_msgs", "Messages received from the server.", counter, sumOf(func(r *RouteInfo) int64 { return r.InMsgs })},
	{"in_bytes", "Bytes received from the server.", counter, sumOf(func(r *RouteInfo) int64 { return r.InBytes })},
	{"out_msgs", "Messages sent to the server.", counter, sumOf(func(r *RouteInfo) int64 { return r.OutMsgs })},
	{"out_bytes", "Bytes sent to the server.", counter, sumOf(func(r *RouteInfo) int64 { return r.OutBytes })},
	{"rtt_seconds", "Highest round-trip time of the connections.", gauge, func(routes []RouteInfo) float64 {
		var rtt RoundTrip
		for _, r := range routes {
			rtt = max(rtt, r.RTT)
		}
		return time.Duration(rtt).Seconds()
	}},
}

func sumOf(field func(*RouteInfo) int64) func([]RouteInfo) float64 {
	return func(routes []RouteInfo) (sum float64) {
		for i := range routes {
			sum += float64(field(&routes[i]))
		}
		return sum
	}
}
