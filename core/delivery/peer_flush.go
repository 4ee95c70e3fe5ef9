package delivery

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/internal/roundtrip"
)

// Peers returns the connections to other servers. Routes and gateways take part in FlushPeers.
func (d *Dispatcher) Peers() *roundtrip.Set { return &d.peers }

// FlushPeers makes a round trip on every route and gateway. The servers that respond have then processed the messages
// and interest that this one sent before the call, and this one has processed what they had sent until then.
func (d *Dispatcher) FlushPeers(ctx context.Context) { d.peers.Start().Await(ctx) }

// FlushHubs is FlushPeers for the account's leaf node connections whose other side is the hub.
func (a *Account) FlushHubs(ctx context.Context) {
	var started roundtrip.Started
	a.eachLeaf(func(w *leafWatcher) {
		if w.source.from.leaf.Spoke {
			started = append(started, w.Flush())
		}
	})
	started.Await(ctx)
}
