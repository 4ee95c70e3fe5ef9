package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pagecache"
	"github.com/trellismq/trellis/internal/mqtt/state"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/host"
)

// engineComponent owns the stream engine, which the frontends after it in the list share. It is enabled while one of
// them is.
func engineComponent(n *Node) Component {
	var closeEngine func(context.Context) error
	return Component{
		Name: "engine",
		Enabled: func(o *config.Options) bool {
			return slices.ContainsFunc(n.components, func(c Component) bool { return c.UsesEngine && c.enabled(o) })
		},
		Start: func(ctx context.Context, _ *config.Options) (err error) {
			open := n.config.OpenEngine
			if open == nil {
				open = openEngine
			}
			began := time.Now()
			ctx = budget.With(ctx, n.budgets())
			n.stores.IndexCache().SetServer(n.budgets().Server())
			n.engine, closeEngine, err = open(pagecache.With(ctx, n.stores.IndexCache()), engine.Options{
				Stores: NewStoreSet(n.stores), Clock: n.clock, Log: host.NewLog(n.log),
				Tiering: localState{},
			})
			if err != nil {
				return fmt.Errorf("cannot open the stream engine: %w", err)
			}
			n.engineLoad = time.Since(began)
			return nil
		},
		Stop: func(ctx context.Context) {
			if n.engine == nil {
				return
			}
			if err := closeEngine(ctx); err != nil {
				n.log.Errorf("Error closing the stream engine: %v", err)
			}
			n.engine = nil
		},
	}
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

func (localState) StaysLocal(name engine.Name) bool { return state.HoldsState(name.Stream) }
