//go:build simulation

package simulation

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/node"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/test/kit/simkit"
)

var _ = register(&features, feature{name: "slow disks", share: 0.4})

// hooks gives a process its network, and in some seeds makes the durable writes of streams take time.
func (p *process) hooks() node.Hooks {
	w, hooks := p.server.w, node.Hooks{Network: p.host}
	if !w.uses("slow disks") {
		return hooks
	}
	d := w.dice("disk " + p.server.name)
	longest := between(d, 2*time.Millisecond, 200*time.Millisecond)
	hooks.OpenEngine = func(
		ctx context.Context, o engine.Options,
	) (*engine.Engine, func(context.Context) error, error) {
		o.Stores = simkit.SlowStores{Stores: o.Stores, Delay: func() { d.sleep(time.Millisecond, longest) }}
		e, err := engine.Open(ctx, o)
		return e, e.Close, err
	}
	return hooks
}
