package rollout

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// These functions are for a server that has no Manager, because its program cannot run deployments. They write nothing.

// FindStored returns the key of a transform that is deployed according to the stores, or "".
func FindStored(ctx context.Context, stores []Store) (string, error) {
	records, _, err := readStores(ctx, stores)
	if err != nil {
		return "", err
	}
	copies, err := readCopies(ctx, stores, records)
	return firstDeployed(append(records, copies...)), err
}

// FindInCluster returns the key of a transform that the server must run according to its replica of the meta group,
// or "".
func FindInCluster(group *meta.Cluster) (string, error) {
	records, err := recordsOf(group)
	return firstDeployed(slices.Collect(maps.Values(records))), err
}

// firstDeployed returns the lowest key among the records that are not removed, or "".
func firstDeployed(records []*committed) (key string) {
	for _, c := range records {
		if c.Current() != nil && (key == "" || c.Key() < key) {
			key = c.Key()
		}
	}
	return key
}

// Absent is such a server's part in a cluster.
type Absent struct{ m *Manager } // which only makes requests

// Veto refuses every version that another server prepares, until Close. It lets removals pass.
func Veto(cluster *Cluster, reason error) Absent {
	m := &Manager{Cluster: cluster, Log: slog.New(slog.DiscardHandler)}
	m.returning = m.knowsCluster()
	m.steps = transport.NewMethod(cluster.Transport, stepMethod, transport.JSON,
		func(_ context.Context, q stepRequest) (r stepResponse, _ error) {
			if q.Step != stepReserve && q.Step != stepAbort && q.Step != stepConfirm {
				r.Error = &api.Error{Code: api.Unavailable, Description: reason.Error()}
			}
			return r, nil
		})
	m.steps.Serve()
	return Absent{m}
}

// Close ends the veto.
func (a Absent) Close() { a.m.steps.Stop() }

// Search is [Manager.CatchUp] for a starting server that cannot run deployments. It calls admit once if the server may
// serve, and returns the key of a transform that forbids that, or "". Without a meta leader, it admits when a Manager
// would start, and goes on asking the servers that connect. A record that no leader vouches for may have been removed,
// so it is only a reason to wait, unless clients are served already.
func (a Absent) Search(ctx context.Context, log *slog.Logger, admit func()) (key string, err error) {
	group := a.m.Cluster.Meta
	replies := make(map[string]reply)
	admitted := false
	backoff := wait.Backoff{First: pollInterval, Limit: 10 * pollInterval}
	for began, logAt := time.Now(), discoveryTime; ; {
		topology := a.m.Cluster.Topology()
		settled := topology.Single || topology.Extends || observes(group) || group.Current() && a.m.barrier(ctx) == nil
		recorded, err := FindInCluster(group)
		if err != nil || settled && recorded != "" {
			return recorded, err
		}
		if settled {
			break
		}
		key = cmp.Or(key, recorded, a.m.askForDeployed(ctx, replies))
		switch waited := time.Since(began); {
		case admitted && key != "":
			return key, nil
		case admitted:
		case key == "" && a.m.heardEnough(topology, replies, waited):
			admitted = true
			admit()
		case waited > logAt:
			logAt += waitLogInterval
			log.Warn("Waiting to learn that the cluster has no deployed transform before serving clients and streams",
				"connected", topology.Peers, "unconfirmed_transform", key)
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return "", nil
		}
	}
	if !admitted {
		admit()
	}
	return "", nil
}
