package routing

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/peerproto"
)

// A transform runs on the server of the client. So a server with deployed transforms has no route to one that is not in
// its JetStream cluster, and cannot get them: a nats-server, or a server without JetStream. Both sides check that, if
// they can. A member of the JetStream cluster keeps its routes even if its program cannot run them: it needs the routes
// to learn from the meta group whether it may serve, and the others may need its vote.

// deploymentModules are those with which a program runs the deployed transforms of a cluster.
var deploymentModules = []string{"deployments", "jetstream"}

// LacksForDeployments returns a module among missing that deployed transforms need, or "".
func LacksForDeployments(missing []string) string {
	for _, name := range deploymentModules {
		if slices.Contains(missing, name) {
			return name
		}
	}
	return ""
}

// SetDeployed tells the other servers whether this one has deployed transforms, and closes the routes that bypass them.
func (r *Router) SetDeployed(d peerproto.Deployed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d == r.deployed {
		return
	}
	r.deployed = d
	for _, server := range r.remotes {
		for rt := range server.routes() { // each must carry it before it is closed
			r.announceDeployedLocked(rt)
		}
		r.recheckDeployedLocked(server)
	}
}

func (r *Router) announceDeployedLocked(rt *route) {
	if rt.info.Extensions != (peerproto.Extensions{}) { // a nats-server has no use for it
		rt.conn.Send(r.infoLocked().Line())
	}
}

// deploymentSideLocked returns the fields of this server's INFO that decide whether a route bypasses a transform.
func (r *Router) deploymentSideLocked() *peerproto.Info {
	s := r.settings.Load()
	return &peerproto.Info{
		Name: r.config.ServerName, Replicates: s.JetStream, Domain: s.Domain,
		Missing: r.config.Missing, Deployed: r.deployed,
	}
}

// bypasses reports whether the clients of other would get around the deployed transforms of holder. Another JetStream
// domain has its own.
func bypasses(other, holder *peerproto.Info) bool {
	otherDomain := other.JetStream && other.Domain != holder.Domain
	return holder.Deployed.Transform != "" && holder.Replicates && !other.Replicates && !otherDomain
}

// deployedConflictLocked returns why there must be no route to a server, or "". It also reports that server's
// deployed transform to Config.OnDeployed, unless that is unconfirmed and another server of its cluster has none.
func (r *Router) deployedConflictLocked(info *peerproto.Info) string {
	own := r.deploymentSideLocked()
	other, holder := info, own
	if bypasses(own, info) {
		other, holder = own, info
	}
	if !bypasses(other, holder) {
		return ""
	}
	module, deployed := LacksForDeployments(other.Missing), holder.Deployed
	if other == own && (deployed.Confirmed || !r.contradictsLocked(holder)) && r.config.OnDeployed != nil {
		r.notifyLocked(func() { r.config.OnDeployed(deployed.Transform, module) })
	}
	const rejecting = "Rejecting route: server %q %s, so its clients would bypass " +
		"the deployed transform %q of server %q"
	if module != "" {
		lack := fmt.Sprintf("was built without module %q", module)
		return fmt.Sprintf(rejecting, other.Name, lack, deployed.Transform, holder.Name)
	}
	return fmt.Sprintf(rejecting, other.Name, "lacks the JetStream of Trellis", deployed.Transform, holder.Name) +
		". Run Trellis with JetStream there, or connect it as a leaf node"
}

// contradictsLocked reports whether a routed server of the holder's JetStream cluster has no deployed transform.
func (r *Router) contradictsLocked(holder *peerproto.Info) bool {
	for _, server := range r.remotes {
		i := server.info
		if i.Replicates && i.Domain == holder.Domain && i.Deployed.Transform == "" {
			return true
		}
	}
	return false
}

// checkDeployedLocked closes a route in its handshake if it would bypass a deployed transform.
func (rt *route) checkDeployedLocked(info *peerproto.Info) bool {
	text := rt.router.deployedConflictLocked(info)
	if text == "" {
		return true
	}
	if rt.dialer != nil { // the other side has not had an INFO, and must come to the same result
		rt.sendInfoLocked(rt.compression)
	}
	rt.conn.Fail(peer.MissingModule, text)
	return false
}

// recheckDeployedLocked closes the registered routes of a server if they bypass a deployed transform.
func (r *Router) recheckDeployedLocked(server *remote) {
	if text := r.deployedConflictLocked(server.info); text != "" {
		for rt := range server.routes() {
			rt.conn.Fail(peer.MissingModule, text)
		}
	}
}
