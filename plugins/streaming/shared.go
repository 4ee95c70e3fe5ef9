package streaming

import (
	"context"
	"errors"
	"log/slog"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/plugins/migration/stan"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// openShared opens the shared store of a fault tolerance group, and an engine on it. Opening the store locks out or
// fences the other servers.
func (s *service) openShared(
	ctx context.Context, c *config.Streaming, plan *store.Plan, streamLog *slog.Logger,
) (*engine.Engine, func(context.Context) error, error) {
	ctx = pagecache.With(ctx, s.Stores().IndexCache())
	log := s.Log
	catalogue, err := store.OpenCatalogue("") // in memory: the other servers could not see a file
	if err != nil {
		return nil, nil, err
	}
	shared, err := plan.Standby.Open(ctx, log)
	if err != nil {
		return nil, nil, err
	}
	closeStore := func(ctx context.Context) error {
		_, err := shared.Close(ctx)
		return err
	}
	e, err := engine.Open(ctx, engine.Options{
		Stores: streamhost.NewStoreSet(singleStore{shared, catalogue}), Clock: s.Clock, Log: log,
	})
	if err != nil {
		return nil, nil, errors.Join(err, closeStore(context.WithoutCancel(ctx)))
	}
	release := func(ctx context.Context) error { return errors.Join(e.Close(ctx), closeStore(ctx)) }
	if err := s.importAtStart(ctx, c, stan.ConfiguredTarget(c, plan, e), streamLog); err != nil {
		if ctx.Err() == nil {
			s.stopped(err) // trying again would not help
		}
		return nil, nil, errors.Join(err, release(context.WithoutCancel(ctx)))
	}
	return e, release, nil
}

// singleStore presents one store as [streamhost.OpenStores].
type singleStore struct {
	store     *store.Store
	catalogue *store.Catalogue
}

func (s singleStore) Store(name string) *store.Store {
	if name != s.store.Name() {
		return nil
	}
	return s.store
}

func (singleStore) Locked(string) bool            { return false }
func (s singleStore) Statuses() []store.Status    { return []store.Status{s.store.Status()} }
func (s singleStore) Catalogue() *store.Catalogue { return s.catalogue }
