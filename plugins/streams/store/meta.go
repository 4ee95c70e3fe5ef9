package store

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// OpenMeta returns the store for this server's replica of the cluster's metadata, and the function that releases it.
//
// That is a file store of its own in the store directory, which syncs every write and is encrypted like the store of
// the role [Replicated]. Backups of the other stores therefore do not contain a server's place in the cluster. If the
// storage block names a replicated store, or there is no store directory, that store is used instead.
func (s *Stores) OpenMeta(ctx context.Context, o *config.Options) (*Store, func(context.Context), error) {
	s.mu.RLock()
	plan := s.plan
	s.mu.RUnlock()
	shared := plan.find(plan.Of(Replicated))
	if o.Storage != nil && (plan.dir == "" || plan.namesReplicated) {
		if chosen := s.Of(Replicated); chosen != nil && chosen.Successor() != "" {
			return nil, nil, fmt.Errorf("%w. Name that one as `replicated`", chosen.oldCopyError())
		}
		const needed = storage.Local | storage.Persistent
		if chosen := s.Of(Replicated); chosen != nil && chosen.description.Capabilities&needed == needed {
			return chosen, func(context.Context) {}, nil
		}
		return nil, nil, fmt.Errorf("store %q cannot hold the cluster's metadata, which needs a persistent store that "+
			"no other server shares: set store_dir, or name such a store as `replicated`", shared.Name)
	}
	p := planner{drivers: s.drivers, plan: new(Plan)}
	var fields []option.Field
	for key, text := range storedir.MetaSettings(filepath.Join(Directory(o), storedir.Meta)) {
		fields = append(fields, textField(key, text))
	}
	p.builtIn(storedir.Meta, fileDriver, fields...)
	if err := p.report.Err(); err != nil {
		return nil, nil, err
	}
	planned := &p.plan.Stores[0]
	planned.Master = shared.Master
	own, err := planned.open(ctx, s.clock, s.log, nil)
	if plan.clustered && planned.unopenable(err) {
		if err := planned.setAside(s.clock, s.log, err); err != nil {
			return nil, nil, err
		}
		own, err = planned.open(ctx, s.clock, s.log, nil)
	}
	if errors.Is(err, ErrNotSealed) || errors.Is(err, ErrSealed) || errors.Is(err, seal.ErrKey) {
		// It may date from before the storage block, and is then encrypted like the implicit store.
		planned.Master = jetStreamMaster(o)
		if o.Storage != nil {
			if earlier, retry := planned.open(ctx, s.clock, s.log, nil); retry == nil {
				s.log.Warn("The cluster's metadata keeps the encryption that it had before the storage block",
					"sealed", earlier.Sealed())
				own = earlier
				err = nil
			}
		}
	}
	if err != nil {
		return nil, nil, err
	}
	return own, func(ctx context.Context) { s.closeStore(ctx, &managedStore{planned: *planned, store: own}) }, nil
}
