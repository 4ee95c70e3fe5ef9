package streams

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/highwater"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// engineService owns the stream engine, which the frontends share.
type engineService struct {
	streamhost.Host
	guard *deploymentGuard
	marks *markKeeper
	close func(context.Context) error // nil unless the engine is open
}

// engineComponent is enabled while a component that uses the engine is.
func engineComponent(h streamhost.Host, guard *deploymentGuard, reloader *storeReloader) module.Component {
	s := &engineService{Host: h, guard: guard}
	return module.Component{
		Name: "engine", Enabled: h.UsesEngine, NeedsStreams: true, Start: s.start, Stop: s.stop,
		// Streams return after the reload's transforms apply, and before JetStream loads their accounts.
		Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
			return module.OnCommit(reloader.loadReturned), nil
		},
	}
}

func (s *engineService) start(ctx context.Context, o *config.Options) error {
	if err := s.guard.err(); err != nil { // it was found by the reload that enables the engine
		return fmt.Errorf("cannot open the stream engine: %w", err)
	}
	open, replaced := module.Find[streamhost.EngineOpener](s.Contract())
	if !replaced {
		open = openEngine
	}
	began, stores := time.Now(), s.Stores()
	ctx = budget.With(ctx, s.Budgets())
	s.marks = newMarkKeeper(s.Host, o)
	ctx = highwater.With(ctx, &s.marks.tracker)
	stores.IndexCache().SetServer(s.Budgets().Server())
	e, closeEngine, err := open(pagecache.With(ctx, stores.IndexCache()), engine.Options{
		Stores: streamhost.NewStoreSet(stores), Clock: s.Clock, Log: s.Log, Tiering: localState{},
	})
	if err != nil {
		return fmt.Errorf("cannot open the stream engine: %w", err)
	}
	s.close = closeEngine
	s.marks.start()
	s.warnOfUnservedStreams(e)
	module.Provide(s.Contract(), e)
	module.Provide[streamhost.MarkRecall](s.Contract(), s.marks.recall)
	module.Provide[streamhost.RestartMarkRecall](s.Contract(), (&restartMarks{keeper: s.marks}).recall)
	module.Provide[streamhost.MarkCheck](s.Contract(), s.marks.awaitsData)
	module.Provide(s.Contract(), streamhost.EngineLoadTime(time.Since(began)))
	return nil
}

// kindModules names the built-in module that serves each kind of stream.
var kindModules = map[string]string{"js": "jetstream", "stan": "streaming"}

// warnOfUnservedStreams logs the stored streams whose module the program lacks.
func (s *engineService) warnOfUnservedStreams(e *engine.Engine) {
	counts := make(map[string]int) // by module
	for _, stream := range e.Recovered() {
		name := stream.Name()
		counts[kindModules[name.Kind]]++
		if streamname.HoldsState(name.Stream) {
			counts["mqtt"]++
		}
	}
	for _, replica := range e.Replicas() { // another server may serve those of MQTT
		counts[kindModules[replica.Name.Kind]]++
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if s.Lacks(name) {
			s.Logger.Warnf("The stores have data of module %q, which is kept but not served: %v",
				name, buildinfo.Without(name))
		}
	}
}

func (s *engineService) stop(ctx context.Context) {
	if s.close == nil {
		return
	}
	if err := s.close(ctx); err != nil {
		s.Logger.Errorf("Error closing the stream engine: %v", err)
	}
	s.marks.stop()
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
