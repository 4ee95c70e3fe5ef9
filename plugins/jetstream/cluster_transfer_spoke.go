package jetstream

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/delivery"
)

// No message may be on a leaf node connection while a stream moves from one of its ends to the other. It would miss the
// stream at both ends, or be stored at both.

// spokesOfMove returns the online servers of the leaf clusters that a stream enters or leaves with its successor.
func (c *cluster) spokesOfMove(successor string) (spokes []string) {
	servers := c.Meta.Servers()
	target := c.locate(servers)[successor]
	if !target.AcrossLeaf {
		return nil
	}
	for _, s := range servers {
		involved := s.Cluster == target.Cluster || s.Cluster == c.clusterName()
		if involved && s.Observer && s.Online {
			spokes = append(spokes, s.Name)
		}
	}
	return spokes
}

// holdSpokes starts a hold on the given servers. On return, their hubs have passed on their earlier messages.
func (l *localCopy) holdSpokes(ctx context.Context, spokes []string, request delivery.HoldRequest) {
	ctx, cancel := context.WithTimeout(ctx, maxHubWait)
	defer cancel()
	var calls sync.WaitGroup
	for _, server := range spokes {
		calls.Go(func() {
			_, err := l.cluster.calls.holdAtSpoke.Call(ctx, server, &request)
			if err != nil {
				l.env.Log.Warn("A leaf node has not confirmed that it holds messages, so some may be lost",
					"server", server, "error", err)
			}
		})
	}
	calls.Wait()
}

// holdAtSpoke is one server's part of holdSpokes.
func (c *cluster) holdAtSpoke(ctx context.Context, r *delivery.HoldRequest) struct{} {
	d := c.js.Broker.Sessions().Dispatcher()
	err := d.ApplyHold(*r)
	if err != nil {
		c.js.Log.Warn("Failed to hold messages while a stream moves, so some may be lost",
			"account", r.Account, "error", err)
	}
	wait.SleepOn(ctx, c.js.Clock, delivery.HoldSettleTime)
	if account := d.ActiveAccount(r.Account); account != nil {
		account.FlushHubs(ctx)
	}
	return struct{}{}
}
