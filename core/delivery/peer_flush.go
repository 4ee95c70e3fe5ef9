package delivery

import (
	"context"

	"github.com/trellismq/trellis/core/delivery/internal/roundtrip"
)

// Peers returns the connections to other servers. Routes and gateways take part in FlushPeers.
func (d *Dispatcher) Peers() *roundtrip.Set { return &d.peers }

// CountPeer notes that a connection to another server has begun, with 1, or ended, with -1.
// Until 0.14. Only the routes to servers of 0.12 are counted.
func (d *Dispatcher) CountPeer(p *Peer, change int32) {
	if p.IsLastRelease {
		d.lastReleaseRoutes.Add(change)
	}
}

// HasLastReleaseRoute reports whether the cluster has a server of 0.12.
// Until 0.14. Such a server would pass the held results of a QoS 2 message through the transforms again.
func (p *Publisher) HasLastReleaseRoute() bool {
	return p.source.from.dispatcher.lastReleaseRoutes.Load() > 0
}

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
