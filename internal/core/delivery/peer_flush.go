package delivery

import (
	"context"
	"time"
)

// maxPeerFlush bounds FlushPeers.
const maxPeerFlush = 3 * time.Second

// Flusher is a route or gateway connection.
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
func (d *Dispatcher) FlushPeers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxPeerFlush)
	defer cancel()
	var roundTrips []func(context.Context)
	for f := range d.flushers.Range {
		roundTrips = append(roundTrips, f.(Flusher).Flush())
	}
	for _, await := range roundTrips {
		await(ctx)
	}
}
