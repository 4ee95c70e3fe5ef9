package jetstream

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/internal/base/wait"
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

// holdSpokes holds the publishers of the given servers until release is called. On return, their hubs have their
// earlier messages.
func (l *localCopy) holdSpokes(ctx context.Context, s *stream, spokes []string) (release func()) {
	if len(spokes) == 0 {
		return func() {}
	}
	request := s.holdRequest()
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
	return func() {
		// A message that precedes the release of the hubs' holds would keep them from reading it.
		wait.SleepOn(s.js.ctx, s.Clock, hold.SettleTime)
		l.cluster.sendHold(hold.Request{ID: request.ID, Release: true})
	}
}

// holdAtSpoke is one server's part of holdSpokes.
func (c *cluster) holdAtSpoke(ctx context.Context, r *hold.Request) struct{} {
	err := contract.Of(c.js.Broker).Streams().HoldAtSpoke(ctx, *r)
	if err != nil {
		c.js.Log.Warn("Failed to hold messages while a stream moves, so some may be lost",
			"account", r.Account, "error", err)
	}
	return struct{}{}
}
