package streams

import (
	"fmt"

	"github.com/trellismq/trellis/core/mesh/peer"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

// addRoutes describes the routes that are missing.
func (s *doctorService) addRoutes(r *doctor.Report) {
	router := s.Router()
	if router == nil {
		return
	}
	if r.Node == "" {
		_, r.UnansweredRoutes = router.Configured()
	}
	for _, f := range router.Refusals() {
		r.Refusals = append(r.Refusals, doctor.RouteRefusal{
			Incoming: f.Incoming, Address: f.Address, Server: f.Server, Cause: f.Text, Advice: refusalAdvice(f.Reason),
		})
	}
	for _, name := range duplicateNames(router.Servers()) {
		// Two such servers refuse each other, but stop trying if they know each other only through this one.
		r.Findings = append(r.Findings, s.aboutServer(diagnosis.Warn(
			fmt.Sprintf("has routes to two servers with the name %q", name),
			refusalAdvice(peer.DuplicateServerName)+" If that server has just restarted, this passes.")))
	}
}

func refusalAdvice(reason peer.Reason) string {
	switch reason {
	case peer.ClusterNameConflict:
		return "Give all servers the same `cluster.name`."
	case peer.DuplicateServerName:
		return "Give each server its own `server_name`."
	case peer.AuthFailure:
		return "Give all servers the same `cluster.authorization`, and put its user and password into the URLs of " +
			"their `routes`."
	case peer.TLSHandshake:
		return "Give all servers a `cluster.tls` block, with a certificate that the others trust."
	}
	return "Check that the URL in `routes` names the other server's cluster port, and read that server's log."
}

// duplicateNames returns the names that several servers have.
func duplicateNames(servers []routing.Server) (names []string) {
	count := make(map[string]int)
	for _, server := range servers {
		count[server.Name]++
		if count[server.Name] == 2 {
			names = append(names, server.Name)
		}
	}
	return names
}
