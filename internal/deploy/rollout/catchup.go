package rollout

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/replication/meta"
)

const (
	// discoveryTime is how long a starting server waits for servers that it has no connection to. It cannot wait
	// longer: it may be the first of a new cluster, or the first to return after an outage.
	discoveryTime = 3 * time.Second
	// catchUpTime is how long it waits for the answers of those that are connected.
	catchUpTime  = 30 * time.Second
	pollInterval = 20 * time.Millisecond
)

// CatchUp applies the changes that a starting server has missed. It asks the other servers, so it needs no meta leader.
func (m *Manager) CatchUp(ctx context.Context) {
	if m.Cluster == nil || m.isObserver() {
		return
	}
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return
	}
	defer leave()
	answered := make(map[string]bool)
	for began := time.Now(); ; {
		topology := m.Cluster.Topology()
		if topology.Single || topology.Extends {
			return
		}
		for _, server := range m.Cluster.Transport.Peers() {
			if answered[server] {
				continue
			}
			var upToDate bool
			answered[server], upToDate = m.catchUpFrom(ctx, server)
			if upToDate {
				return
			}
		}
		waited := time.Since(began)
		silent := slices.ContainsFunc(topology.Peers, func(server string) bool { return !answered[server] })
		silent = silent || m.Cluster.Connecting != nil && m.Cluster.Connecting()
		complete := len(topology.Peers) > 0 && topology.Unanswered == 0 && len(topology.Clusters) == 0
		if !silent && (complete || waited > discoveryTime) || waited > catchUpTime || !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// catchUpFrom applies the records of one server that are newer than this server's.
func (m *Manager) catchUpFrom(ctx context.Context, server string) (answered, upToDate bool) {
	limited, cancel := context.WithTimeout(ctx, 2*barrierTimeout)
	defer cancel()
	answer, lost, err := m.call(limited, server, stepRequest{Step: stepRecords})
	if err != nil {
		// A server that is linked but has no handler is of an earlier version, or is stopping.
		return !lost || limited.Err() == nil && slices.Contains(m.Cluster.Transport.Peers(), server), false
	}
	own := m.Cluster.Meta.ID()
	_ = m.whileApplying(ctx, func() error {
		for _, c := range answer.Records {
			e := m.entry(c.Key())
			foreign := own != meta.ID{} && c.Cluster != own
			known := e != nil && e.Cluster == c.Cluster && (e.Revision > c.Revision || e.ID == c.ID && e.problem == nil)
			if foreign || known {
				continue
			}
			if err := m.apply(ctx, c, false); err != nil {
				m.Log.Error("A deployed transform cannot be loaded", "transform", c.Key(), "error", err)
				signal(m.wake)
			}
		}
		return nil
	})
	return true, answer.UpToDate
}

// offerRecords returns the latest records of the cluster that this server knows.
func (m *Manager) offerRecords(ctx context.Context) (_ []*committed, upToDate bool, err error) {
	if m.isObserver() {
		return nil, false, nil
	}
	upToDate = m.Cluster.Meta.Current() && m.barrier(ctx) == nil
	records, err := m.clusterRecords()
	if err != nil {
		return nil, false, err
	}
	for _, e := range m.snapshot() { // these may be ahead of a replica that is still catching up
		known := records[e.Key()]
		if !upToDate && e.Cluster == m.Cluster.Meta.ID() && e.Cluster != (meta.ID{}) &&
			(known == nil || known.Revision < e.Revision) {
			records[e.Key()] = e.committed
		}
	}
	return slices.Collect(maps.Values(records)), upToDate, nil
}
