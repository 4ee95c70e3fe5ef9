package streams

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/internal/mqtt/streamname"
	"github.com/trellismq/trellis/internal/streamhost"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/module"
)

// engineService owns the stream engine, which the frontends share.
type engineService struct {
	streamhost.Host
	close func(context.Context) error // nil unless the engine is open
}

// engineComponent is enabled while a component that uses the engine is.
func engineComponent(h streamhost.Host) module.Component {
	s := &engineService{Host: h}
	return module.Component{Name: "engine", Enabled: h.UsesEngine, NeedsStreams: true, Start: s.start, Stop: s.stop}
}

func (s *engineService) start(ctx context.Context, _ *config.Options) error {
	open, replaced := module.Find[streamhost.EngineOpener](s.Contract())
	if !replaced {
		open = openEngine
	}
	began, stores := time.Now(), s.Stores()
	ctx = budget.With(ctx, s.Budgets())
	stores.IndexCache().SetServer(s.Budgets().Server())
	e, closeEngine, err := open(pagecache.With(ctx, stores.IndexCache()), engine.Options{
		Stores: streamhost.NewStoreSet(stores), Clock: s.Clock, Log: s.Log, Tiering: localState{},
	})
	if err != nil {
		return fmt.Errorf("cannot open the stream engine: %w", err)
	}
	s.close = closeEngine
	module.Provide(s.Contract(), e)
	module.Provide(s.Contract(), streamhost.EngineLoadTime(time.Since(began)))
	return nil
}

func (s *engineService) stop(ctx context.Context) {
	if s.close == nil {
		return
	}
	if err := s.close(ctx); err != nil {
		s.Logger.Errorf("Error closing the stream engine: %v", err)
	}
	s.close = nil
}

func openEngine(ctx context.Context, o engine.Options) (*engine.Engine, func(context.Context) error, error) {
	e, err := engine.Open(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	return e, e.Close, nil
}

// localState keeps the streams with MQTT's state out of object stores.
type localState struct{}

func (localState) StaysLocal(name engine.Name) bool { return streamname.HoldsState(name.Stream) }
