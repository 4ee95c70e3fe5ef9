package top

import (
	"maps"
	"slices"
	"strconv"
)

// route is an entry of /routez, or the sum of all entries for one server.
type route struct {
	Server        string `json:"remote_name"`
	Subscriptions int64  `json:"subscriptions"`
	Pending       int64  `json:"pending_size"`
	InMsgs        int64  `json:"in_msgs"`
	OutMsgs       int64  `json:"out_msgs"`
	InBytes       int64  `json:"in_bytes"`
	OutBytes      int64  `json:"out_bytes"`
	connections   int
}

// routeList is the response of /routez.
type routeList struct {
	Routes []route `json:"routes"`
}

func (r *route) add(other route) {
	r.connections++
	r.Subscriptions += other.Subscriptions
	r.Pending += other.Pending
	r.InMsgs += other.InMsgs
	r.OutMsgs += other.OutMsgs
	r.InBytes += other.InBytes
	r.OutBytes += other.OutBytes
}

var routeColumns = []string{"SERVER", "ROUTES", "SUBS", "PENDING", "MSGS_TO", "MSGS_FROM", "BYTES_TO", "BYTES_FROM"}

// cluster prints one row for each other server.
func (v *view) cluster(out *cellWriter, s *snapshot) {
	servers := make(map[string]route)
	for _, r := range s.routes.Routes {
		sum := servers[r.Server]
		sum.add(r)
		servers[r.Server] = sum
	}
	out.text("Cluster:", shown(s.server.Cluster.Name)+" ", "Peers:", strconv.Itoa(len(servers)))
	out.row(routeColumns)
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		r := servers[name]
		out.row([]string{
			shown(name), strconv.Itoa(r.connections), strconv.FormatInt(r.Subscriptions, 10), v.size(r.Pending),
			v.size(r.OutMsgs), v.size(r.InMsgs), v.size(r.OutBytes), v.size(r.InBytes),
		})
	}
}
