package streamhost

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// CheckDeploymentsAreOpen refuses to run without the store that has the only copy of the deployments.
func (h Host) CheckDeploymentsAreOpen() error {
	catalogue := h.Stores().Catalogue()
	if catalogue == nil {
		return nil
	}
	listed := rollout.ListedStores(catalogue)
	switch {
	case len(listed) == 0, slices.ContainsFunc(listed, func(name string) bool { return h.Stores().Store(name) != nil }):
		return nil
	case h.Stores().Locked(listed[0]):
		return fmt.Errorf("they are in store %q, whose encryption key is missing or wrong", listed[0])
	}
	return fmt.Errorf("they are in store %q, which is not configured. Configure it for one more start, which moves "+
		"them to the default store. If its data is lost, configure it and give them up with "+
		"`trellis store repair -c CONFIG --store %[1]s --yes`", listed[0])
}

// DeploymentStores returns the persistent stores that no other server opens: the default one, which backups cover,
// then that of the meta group, then the others.
func (h Host) DeploymentStores() (found []rollout.Store) {
	var others []rollout.Store
	for _, status := range h.Stores().Statuses() {
		s := h.Stores().Store(status.Name)
		switch {
		case s == nil || s.Description().Capabilities&storage.Persistent == 0:
		case slices.Contains(h.Stores().Shared(), status.Name):
		case status.Name == h.Stores().NameOf(store.Default):
			found = append(found, rollout.Store{Store: s, Catalogue: h.Stores().Catalogue(), Preferred: true})
		default:
			others = append(others, rollout.Store{Store: s, Catalogue: h.Stores().Catalogue()})
		}
	}
	if r := h.Replication(); r != nil && r.OwnStore != nil {
		found = append(found, rollout.Store{Store: r.OwnStore, Preferred: true})
	}
	return append(found, others...)
}

// DeploymentLoader is provided by module deployments; see [Host.LoadDeploymentsOf].
type DeploymentLoader func(ctx context.Context, store string) error

// LoadDeploymentsOf runs the deployed transforms of an open store that another server may have written. The store's
// streams must not be served before it has succeeded. The caller holds the control lock.
func (h Host) LoadDeploymentsOf(ctx context.Context, name string) error {
	if load, found := module.Find[DeploymentLoader](h.Contract()); found {
		return load(ctx, name)
	}
	key, err := rollout.FindStored(ctx, []rollout.Store{{Store: h.Stores().Store(name)}})
	if err == nil && key != "" {
		err = fmt.Errorf("it has the deployed transform %q, but %w", key, buildinfo.Without("deployments"))
	}
	return err
}

// HoldClients makes clients, leaf nodes and the components that need transforms wait. The caller holds the control
// lock, and later resumes those components and calls admit.
func (h Host) HoldClients() (admit func()) {
	h.Postpone(wiring.NeedsTransforms)
	return h.Broker().Sessions().Network().Hold("client", "websocket", "leafnode")
}
