package rollout

import (
	"cmp"
	"context"
	"slices"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// IsNew reports whether the server is in a cluster that it did not know when it started, as after a wipe.
func (m *Manager) IsNew() bool { return m.Cluster != nil && !m.returning }

// Discover reports whether a server at one of the configured routes has a deployed transform. It is for a new server
// whose configuration does not say that the cluster has deployments. That server may be the first of its cluster, so
// Discover tries each route only once, and waits for at most discoveryTime.
func (m *Manager) Discover(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, discoveryTime)
	defer cancel()
	replies := make(map[string]reply)
	isSilent := func(server string) bool { return replies[server] == noReply }
	for {
		dialing := m.Cluster.Dialing() // before the topology, which then has every server that was reached
		peers := m.Cluster.Topology().Peers
		if m.askForDeployed(ctx, replies) != "" {
			return true
		}
		if !dialing && !slices.ContainsFunc(peers, isSilent) {
			return false
		}
		if !wait.Sleep(ctx, pollInterval) {
			return false
		}
	}
}

// askForDeployed asks the servers that have not answered yet, and returns the key of a transform that one of them has,
// or "". It applies nothing.
func (m *Manager) askForDeployed(ctx context.Context, replies map[string]reply) (key string) {
	for _, server := range m.Cluster.Transport.Peers() {
		if replies[server] >= offered {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, 2*barrierTimeout)
		answer, lost, _ := m.call(limited, server, stepRequest{Step: stepRecords}) // one without deployments refuses
		switch {
		case !lost:
			replies[server] = offered
			key = cmp.Or(key, firstDeployed(m.withoutOutdated(answer.Records)))
		case limited.Err() == nil:
			replies[server] = refused
		}
		cancel()
	}
	return key
}

// withoutOutdated removes the records of other clusters, and those that this server knows a later revision of.
func (m *Manager) withoutOutdated(records []*committed) []*committed {
	group := m.Cluster.Meta
	id, own := group.ID(), group.Deployments()
	return slices.DeleteFunc(records, func(c *committed) bool {
		known := own[c.Key()]
		return id != meta.ID{} && c.Cluster != id || known != nil && known.Revision > c.Revision
	})
}
