//go:build simulation

package simulation

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/test/kit/simkit"
)

// With slow disks, the durable writes of streams take virtual time.
var _ = register(&features, feature{name: "slow disks", share: 0.4})

func (p *process) hooks() node.Hooks {
	return node.Hooks{Network: p.host, Clock: &p.server.clock, Provide: streamhost.EngineOpener(p.openEngine).Provide}
}

func (p *process) openEngine(
	ctx context.Context, o engine.Options,
) (*engine.Engine, func(context.Context) error, error) {
	o.Stores = watchedCatalogue{o.Stores, p}
	if w := p.server.w; w.uses("slow disks") {
		d := w.dice("disk " + p.server.name)
		longest := between(d, 2*time.Millisecond, 200*time.Millisecond)
		o.Stores = simkit.SlowStores{Stores: o.Stores, Delay: func() { d.sleep(time.Millisecond, longest) }}
	}
	o.Stores = distantDatabase{o.Stores}
	if w := p.server.w; w.site == nil && w.has([]string{"pause"}) {
		o.Stores = simkit.SlowStores{Stores: o.Stores, Delay: p.server.awaitEndOfPause}
	}
	e, err := engine.Open(ctx, o)
	return e, e.Close, err
}

// watchedCatalogue lets faults strike between the writes of the catalogue, which is not on a simulated disk.
type watchedCatalogue struct {
	engine.Stores
	process *process
}

func (c watchedCatalogue) Place(id storage.LogID, store, label string) error {
	if c.Where(id) != store {
		defer c.written("place in " + store)
	}
	return c.Stores.Place(id, store, label)
}

func (c watchedCatalogue) Forget(id storage.LogID) error {
	defer c.written("forget")
	return c.Stores.Forget(id)
}

func (c watchedCatalogue) written(kind string) {
	for range 200 { // stores commit during a real sync; a sleep would stop virtual time, as callers hold mutexes
		runtime.Gosched()
	}
	if s := c.process.server; !c.process.killed.Load() {
		s.w.moments.note(s, catalogueChange, fmt.Sprintf("%p %s", c.process, kind))
		s.w.moments.beforeWrite(s)
	}
}
