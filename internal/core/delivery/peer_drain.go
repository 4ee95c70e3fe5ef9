package delivery

import (
	"context"
	"sync"
)

// Drainer is a route, gateway or leaf node connection.
type Drainer interface {
	// Drain is like [Flusher.Flush], but also waits for a silent server that is still reading a backlog.
	Drain() (await func(context.Context))
}

// AddDrainer includes a connection in DrainPeers.
func (d *Dispatcher) AddDrainer(c Drainer) { d.drainers.Store(c, nil) }

// RemoveDrainer undoes AddDrainer, if that was called.
func (d *Dispatcher) RemoveDrainer(c Drainer) { d.drainers.Delete(c) }

// DrainPeers is FlushPeers for a shutdown. It includes leaf nodes, and waits for as long as there is progress.
func (d *Dispatcher) DrainPeers(ctx context.Context) {
	var waits sync.WaitGroup
	for c := range d.drainers.Range {
		await := c.(Drainer).Drain()
		waits.Go(func() { await(ctx) })
	}
	waits.Wait()
}
