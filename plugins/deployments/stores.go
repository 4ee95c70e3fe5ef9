package deployments

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/deploy/rollout"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkHomeIsOpen refuses to run without the store that has the only copy of the deployments.
func (d *deployments) checkHomeIsOpen() error {
	catalogue := d.Stores().Catalogue()
	if catalogue == nil {
		return nil
	}
	listed := rollout.ListedStores(catalogue)
	switch {
	case len(listed) == 0, slices.ContainsFunc(listed, func(name string) bool { return d.Stores().Store(name) != nil }):
		return nil
	case d.Stores().Locked(listed[0]):
		return fmt.Errorf("they are in store %q, whose encryption key is missing or wrong", listed[0])
	}
	return fmt.Errorf("they are in store %q, which is not configured. Configure it for one more start, which moves "+
		"them to the default store. If its data is lost, configure it and give them up with "+
		"`trellis store repair -c CONFIG --store %[1]s --yes`", listed[0])
}

// checkHomeStays refuses a reload that removes the store with the deployments.
func (d *deployments) checkHomeStays(next *config.Options) error {
	m := d.manager.Load()
	if m == nil {
		return nil
	}
	home := m.Home()
	if !definesStore(d.Options(), home) || definesStore(next, home) {
		return nil
	}
	return fmt.Errorf("store %q holds the deployed transforms: first reload with another persistent store as the "+
		"default, which moves them, and then remove it", home)
}

func definesStore(o *config.Options, name string) bool {
	return o.Storage != nil && slices.ContainsFunc(o.Storage.Fields, func(f option.Field) bool {
		return f.Key == name && f.Value.Kind == option.Map
	})
}

// relocateTimeout bounds how long a reload waits for the deployments to move.
const relocateTimeout = 2 * time.Minute

// followDefaultStore moves the deployments if a reload has changed the default store.
func (d *deployments) followDefaultStore() {
	m, stores := d.manager.Load(), d.candidateStores()
	if m == nil || len(stores) == 0 || m.Home() == "" || m.Home() == stores[0].Name() {
		return
	}
	ctx, cancel := context.WithTimeout(d.Context, relocateTimeout)
	defer cancel()
	m.Relocate(ctx)
}

// candidateStores returns the persistent stores that no other server opens: the default one, which backups cover, then
// that of the meta group, then the others.
func (d *deployments) candidateStores() (found []rollout.Store) {
	var others []rollout.Store
	for _, status := range d.Stores().Statuses() {
		s := d.Stores().Store(status.Name)
		switch {
		case s == nil || s.Description().Capabilities&storage.Persistent == 0:
		case slices.Contains(d.Stores().Shared(), status.Name):
		case status.Name == d.Stores().NameOf(store.Default):
			found = append(found, rollout.Store{Store: s, Catalogue: d.Stores().Catalogue(), Preferred: true})
		default:
			others = append(others, rollout.Store{Store: s, Catalogue: d.Stores().Catalogue()})
		}
	}
	if r := d.Replication(); r != nil && r.OwnStore != nil {
		found = append(found, rollout.Store{Store: r.OwnStore, Preferred: true})
	}
	return append(found, others...)
}
