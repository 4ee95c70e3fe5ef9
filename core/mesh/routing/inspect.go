package routing

import (
	"cmp"
	"net"
	"slices"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// Server describes another server of the cluster.
type Server struct {
	ID, Name, Version string
	JetStream         bool // it is a nats-server with JetStream
	Replicates        bool // it is a Trellis server with JetStream
	Domain            string
	LameDuck          bool
	GatewayURL        string // host:port, or empty
	// Missing names the built-in modules that its program lacks.
	Missing []string
	// Complete is set while all pool and dedicated connections to the server are up.
	Complete bool
}

// Route is a snapshot of one registered connection.
type Route struct {
	peer.Stats
	RemoteID, RemoteName string
	// Solicited is set if this server dials the remote one, and Configured if it does so for a configured URL.
	Solicited, Configured bool
	Account               string // of a dedicated connection
	Import, Export        *peerproto.Subjects
	// Interest is the remote server's subscriptions, if they were asked for.
	Interest []peer.Subscription
}

// Name returns the cluster name, and whether it is generated.
func (r *Router) Name() (name string, dynamic bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.name, r.dynamic
}

// Addr returns the address of the route listener, or nil before Listen and after Close.
func (r *Router) Addr() *net.TCPAddr {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.listener == nil || r.closed {
		return nil
	}
	return r.listener.Addr()
}

// Totals returns the statistics of all routes since the start.
func (r *Router) Totals() peer.Totals { return r.host.Totals() }

// Servers returns the servers to which there is a route, ordered by name.
func (r *Router) Servers() []Server {
	r.mu.Lock()
	defer r.mu.Unlock()
	servers := make([]Server, 0, len(r.remotes))
	for _, server := range r.remotes {
		servers = append(servers, r.describeLocked(server))
	}
	slices.SortFunc(servers, func(a, b Server) int { return cmp.Compare(a.Name, b.Name) })
	return servers
}

func (r *Router) describeLocked(server *remote) Server {
	i := server.info
	complete := len(r.missingLocked(server)) == 0 && len(server.retiring) == 0 && server.move == nil
	for rt := range server.routes() {
		complete = complete && rt.isReadyLocked()
	}
	return Server{
		ID: i.ID, Name: i.Name, Version: i.Version, JetStream: i.JetStream, Domain: i.Domain, LameDuck: i.LameDuck,
		Replicates: i.Replicates, Complete: complete, GatewayURL: i.GatewayURL, Missing: i.Missing,
	}
}

// Routes returns the registered connections, ordered by connection ID.
func (r *Router) Routes(withInterest bool) []Route {
	var routes []Route
	var conns []*route
	r.mu.Lock()
	for _, server := range r.remotes {
		solicited, configured := r.dialledLocked(server)
		for rt := range server.routes() {
			conns = append(conns, rt)
			routes = append(routes, Route{
				RemoteID: rt.info.ID, RemoteName: rt.info.Name, Solicited: solicited, Configured: configured,
				Account: rt.account, Import: rt.info.Import, Export: rt.info.Export,
				Compression: rt.compression,
			})
		}
	}
	r.mu.Unlock()
	for i, rt := range conns {
		stats := rt.conn.Stats()
		stats.Compression = cmp.Or(stats.Compression, routes[i].Compression)
		routes[i].Stats = stats
		if withInterest {
			routes[i].Interest = rt.conn.Subscriptions()
		}
	}
	slices.SortFunc(routes, func(a, b Route) int { return cmp.Compare(a.ID, b.ID) })
	return routes
}
