package rollout

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	// discoveryTime is how long a returning server waits for servers that it has no connection to. It cannot wait
	// longer: it may be the first to return after an outage.
	discoveryTime = 3 * time.Second
	// connectTime is how long it waits for a route that is being established.
	connectTime  = 30 * time.Second
	pollInterval = 20 * time.Millisecond
	// waitLogInterval is the time between two log lines about the wait.
	waitLogInterval = 30 * time.Second
)

// reply is the result of asking one server for its records.
type reply int

const (
	noReply reply = iota
	refused       // it is of an earlier version, is stopping, or cannot read its records
	offered
	vouched // by the meta leader
)

// CatchUp applies the changes that a starting server has missed, unless ctx ends first. It asks the other servers, so
// it needs no meta leader. A new or wiped server has nothing to fall back on, and waits for a leader or all servers.
// It calls waiting whenever it logs that the wait goes on.
func (m *Manager) CatchUp(ctx context.Context, waiting func()) {
	if m.Cluster == nil {
		return
	}
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return
	}
	defer leave()
	m.catchUps.Add(1)
	defer m.endCatchUp(ctx)
	replies := make(map[string]reply)
	backoff := wait.Backoff{First: pollInterval, Limit: 10 * pollInterval}
	for began, logAt := time.Now(), discoveryTime; ; {
		topology := m.Cluster.Topology()
		if topology.Single || topology.Extends || m.isObserver() {
			return
		}
		if m.askPeers(ctx, replies) {
			m.awaitJoin(ctx)
			if !m.returning && m.Cluster.Meta.Current() {
				_ = m.reconcile(ctx, false) // only a member can judge a restored record; maintain logs what persists
			}
			return
		}
		if m.Cluster.Meta.Current() && m.barrier(ctx) == nil && m.Load(ctx) == nil {
			return
		}
		waited := time.Since(began)
		if m.heardEnough(topology, replies, waited) {
			m.unconfirmed.Store(true)
			m.tasks.Go(func() { m.keepAsking(replies) })
			return
		}
		if waited > logAt {
			logAt += waitLogInterval
			m.Log.Warn("Waiting for the cluster's deployed transforms before serving clients and streams",
				"connected", topology.Peers, "unanswered_routes", topology.Unanswered)
			waiting()
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// endCatchUp waits for a batch that another goroutine has begun, so that no client arrives before it is in effect.
func (m *Manager) endCatchUp(ctx context.Context) {
	m.catchUps.Add(-1)
	_ = m.whileApplying(ctx, func() error { return nil }) // it fails only if the server stops
}

func (m *Manager) knowsCluster() bool {
	return m.Cluster.Meta.ID() != meta.ID{} && len(m.Cluster.Meta.Servers()) > 0
}

// awaitJoin gives a new server that is up to date the time to join the meta group, so that it can restart alone.
func (m *Manager) awaitJoin(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	for !m.returning && !m.Cluster.Meta.Current() && !m.Cluster.Meta.Removed() {
		if !wait.Sleep(ctx, pollInterval) {
			return
		}
	}
}

// Load applies the records of this server's replica of the meta group, which must be up to date. If it succeeds, each
// runs or has a placeholder.
func (m *Manager) Load(ctx context.Context) error {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return m.whileApplying(ctx, func() error {
		_, _ = m.follow(ctx, false) // maintain logs what persists
		m.unconfirmed.Store(false)
		_, err := m.clusterRecords()
		return err
	})
}

// keepAsking gets the records of the servers that connect after the start, without waiting for an election.
func (m *Manager) keepAsking(replies map[string]reply) {
	for m.unconfirmed.Load() && wait.Sleep(m.ctx, pollInterval) {
		upToDate := m.askPeers(m.ctx, replies)
		if upToDate {
			m.unconfirmed.Store(false)
		}
	}
}

// askPeers asks the servers that have not offered their records yet, and reports whether this one is now up to date.
func (m *Manager) askPeers(ctx context.Context, replies map[string]reply) bool {
	for _, server := range m.Cluster.Transport.Peers() {
		if replies[server] < offered {
			replies[server] = m.catchUpFrom(ctx, server)
		}
		if replies[server] == vouched {
			return true
		}
	}
	return false
}

// heardEnough reports whether the server may start although no meta leader has vouched for its records.
func (m *Manager) heardEnough(t meta.Topology, replies map[string]reply, waited time.Duration) bool {
	all := func(least reply) bool {
		return !slices.ContainsFunc(t.Peers, func(server string) bool { return replies[server] < least })
	}
	connecting := waited < connectTime && m.Cluster.Connecting != nil && m.Cluster.Connecting()
	complete := len(t.Peers) > 0 && t.Unanswered == 0 && len(t.Clusters) == 0 && all(offered)
	switch {
	case connecting || !all(refused):
		return false
	case complete && m.returning:
		return true
	case waited <= discoveryTime:
		return false
	case m.returning:
		m.Log.Warn("Not all servers can be reached; running the deployed transforms that were last known")
		return true
	}
	// The cluster of an import is founded only after its servers have started.
	return complete || t.Importing && len(replies) > 0
}

// catchUpFrom applies the records of one server that are newer than this server's.
func (m *Manager) catchUpFrom(ctx context.Context, server string) reply {
	limited, cancel := context.WithTimeout(ctx, 2*barrierTimeout)
	defer cancel()
	answer, lost, err := m.call(limited, server, stepRequest{Step: stepRecords})
	if lost && (limited.Err() != nil || !slices.Contains(m.Cluster.Transport.Peers(), server)) {
		return noReply
	}
	if err != nil {
		return refused
	}
	own := m.Cluster.Meta.ID()
	_ = m.whileApplying(ctx, func() error {
		for _, c := range answer.Records {
			e := m.entry(c.Key())
			foreign := own != meta.ID{} && c.Cluster != own
			known := e != nil && e.Cluster == c.Cluster && (e.Revision > c.Revision || e.ID == c.ID && e.problem == nil)
			if foreign || known || m.isFromNewerBackup(e, &c.Record) {
				continue
			}
			if err := m.apply(ctx, c, false); err != nil {
				m.Log.Error("A deployed transform cannot be loaded", "transform", c.Key(), "error", err)
				signal(m.wake)
			}
		}
		return nil
	})
	if answer.UpToDate {
		return vouched
	}
	return offered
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
