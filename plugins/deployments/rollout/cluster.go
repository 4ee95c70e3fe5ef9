package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/api"
)

const (
	// electionTime is how long a change waits for a meta leader.
	electionTime = 10 * time.Second
	// joinTime is how long it waits for a routed server to join the meta group.
	joinTime = 3 * time.Second
)

// members returns the names of the servers that run deployments, in order.
func (m *Manager) members() (online, offline []string) {
	if m.Cluster == nil {
		return []string{m.Server}, nil
	}
	for _, s := range m.Cluster.Meta.Servers() {
		switch {
		case s.Observer:
		case s.Online:
			online = append(online, s.Name)
		default:
			offline = append(offline, s.Name)
		}
	}
	return online, offline
}

// advertise reports a transform that this server runs, and prefers one that is confirmed.
func (m *Manager) advertise() {
	if m.Cluster == nil || m.Cluster.Advertise == nil {
		return
	}
	m.advertising.Lock()
	defer m.advertising.Unlock()
	group := m.Cluster.Meta
	current, recorded := group.Current(), group.Deployments()
	key := ""
	for _, e := range m.snapshot() {
		if e.Current() == nil {
			continue
		}
		key = e.Key()
		if d := recorded[key]; current && d != nil && e.Cluster == group.ID() && e.Revision == d.Revision {
			m.Cluster.Advertise(key, true)
			return
		}
	}
	m.Cluster.Advertise(key, false)
}

// awaitLeader is barrier with the patience for an election.
func (m *Manager) awaitLeader(ctx context.Context) error {
	for began := time.Now(); ; {
		err := m.barrier(ctx)
		if err == nil {
			return nil
		}
		if time.Since(began) > electionTime || !wait.Sleep(ctx, pollInterval) {
			text := "deployments need a majority of the cluster's servers: " + err.Error()
			return &api.Error{Code: api.Unavailable, Description: text}
		}
	}
}

// Refresh applies the changes that were committed before the call, if a meta leader is known.
func (m *Manager) Refresh(ctx context.Context) {
	ctx, leave, err := m.enter(ctx)
	if err != nil {
		return
	}
	defer leave()
	if m.Cluster != nil && m.Cluster.Meta.Leader() != "" {
		_ = m.reconcile(ctx, true) // maintain logs what persists
	}
}

// checkCluster returns why the cluster cannot take a change. For a new version, every routed server must take part.
func (m *Manager) checkCluster(ctx context.Context, action api.Action) error {
	if m.Cluster == nil {
		return nil
	}
	if m.Cluster.Meta.Leader() == "" || !m.Cluster.Meta.Current() {
		if err := m.awaitLeader(ctx); err != nil {
			return err
		}
	}
	if m.isObserver() {
		return &api.Error{Code: api.Unavailable, Server: m.Server, Description: "it is a leaf node that extends " +
			"its hub's JetStream domain, so it cannot run deployed transforms; configure them in its file"}
	}
	for began := time.Now(); ; {
		err := m.findOutsider(action)
		if err == nil || time.Since(began) > joinTime || !wait.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

// findOutsider returns an error that names a server which would not run a deployed transform.
func (m *Manager) findOutsider(action api.Action) error {
	refuse := func(server, format string, args ...any) error {
		return &api.Error{Code: api.Unavailable, Server: server, Description: fmt.Sprintf(format, args...)}
	}
	online, offline := m.members()
	if !slices.Contains(online, m.Server) {
		return refuse(m.Server, "it is not a member of the JetStream cluster")
	}
	for _, server := range m.Cluster.Routed() {
		if server.Lacks != "" && (action == api.Deploy || action == api.Rollback) {
			return refuse(server.Name, "it was built without module %q, so its clients would bypass the transform",
				server.Lacks)
		}
		if action == api.Deploy && slices.Contains(offline, server.Name) {
			return refuse(server.Name, "it has a route, but is offline in the JetStream cluster, so its clients would "+
				"bypass the transform; stop it if it hangs, or else check that it has JetStream")
		}
		if action == api.Deploy && !slices.Contains(online, server.Name) {
			return refuse(server.Name, "it is not a member of the JetStream cluster, so its clients would bypass "+
				"the transform; every routed server needs JetStream and a version of Trellis that supports deployments")
		}
	}
	return nil
}
