package delivery

import (
	"context"
	"time"
)

// maxPeerFlush bounds FlushPeers and FlushHubs.
const maxPeerFlush = 3 * time.Second

// Flusher is a connection to another server.
type Flusher interface {
	// Flush starts a round trip. await returns at its end, or when the other server is gone or silent.
	Flush() (await func(context.Context))
}

// AddFlusher includes a connection in FlushPeers.
func (d *Dispatcher) AddFlusher(f Flusher) { d.flushers.Store(f, nil) }

// RemoveFlusher undoes AddFlusher, if that was called.
func (d *Dispatcher) RemoveFlusher(f Flusher) { d.flushers.Delete(f) }

// FlushPeers makes a round trip on every route and gateway. The servers that respond have then processed the messages
// and interest that this one sent before the call, and this one has processed what they had sent until then.
func (d *Dispatcher) FlushPeers(ctx context.Context) { d.pingPeers().await(ctx) }

func (d *Dispatcher) pingPeers() (started roundTrips) {
	for f := range d.flushers.Range {
		started = append(started, f.(Flusher).Flush())
	}
	return started
}

// FlushHubs is FlushPeers for the account's leaf node connections whose other side is the hub.
func (a *Account) FlushHubs(ctx context.Context) {
	var started roundTrips
	a.eachLeaf(func(w *leafWatcher) {
		if w.source.leaf.Spoke {
			started = append(started, w.Flush())
		}
	})
	started.await(ctx)
}

// roundTrips are the results of Flusher.Flush.
type roundTrips []func(context.Context)

func (r roundTrips) await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxPeerFlush)
	defer cancel()
	for _, await := range r {
		await(ctx)
	}
}
