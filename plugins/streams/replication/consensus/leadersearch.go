package consensus

import (
	"context"
	"slices"
)

// HasLeaderAnywhere reports whether this replica, or one on a holder that it can reach, knows a leader.
func (g *Group) HasLeaderAnywhere(ctx context.Context) bool {
	if leader := g.Status().Leader; leader != "" && g.node.Up(leader) {
		return true
	}
	g.mu.Lock()
	holders := g.holders
	g.mu.Unlock()
	return slices.ContainsFunc(holders, func(server string) bool {
		if server == g.node.server {
			return false
		}
		answer := g.ask(ctx, g.disk.Load(), Member{Server: server}, &frame{kind: kindProbe}, silenceTicks)
		return answer != nil && answer.hasLeader
	})
}
