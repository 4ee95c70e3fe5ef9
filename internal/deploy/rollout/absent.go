package rollout

import (
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/internal/deploy/api"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/replication/transport"
)

// These functions are for a server that has no Manager, because its program cannot run deployments. They write nothing.

// FindStored returns the key of a transform that is deployed according to the stores, or "".
func FindStored(ctx context.Context, stores []Store) (string, error) {
	records, _, err := readStores(ctx, stores)
	return firstDeployed(records), err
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

// Veto refuses every version that another server prepares, until stop is called. It lets removals pass.
func Veto(network *transport.Transport, reason error) (stop func()) {
	steps := transport.NewMethod(network, stepMethod, transport.JSON,
		func(_ context.Context, q stepRequest) (r stepResponse, _ error) {
			if q.Step != stepReserve && q.Step != stepAbort && q.Step != stepConfirm {
				r.Error = &api.Error{Code: api.Unavailable, Description: reason.Error()}
			}
			return r, nil
		})
	steps.Serve()
	return steps.Stop
}
