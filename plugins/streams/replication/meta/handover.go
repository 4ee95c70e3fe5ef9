package meta

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// HandOver transfers the leadership of the meta group, if this server has it. It is called before the server stops.
func (c *Cluster) HandOver(ctx context.Context) {
	if !c.IsLeader() {
		return
	}
	var staying []string
	for _, s := range c.Servers() {
		if s.Name != c.name && s.Online && !s.Observer && !s.LameDuck {
			staying = append(staying, s.Name)
		}
	}
	// A server that has just frozen still counts as online, and a transfer to it would use up the time.
	successor := firstToAnswer(ctx, c.group.Load(), staying)
	if err := c.transfer(ctx, successor, Placement{}); err != nil {
		c.log.Debug("The leadership of the meta group was not handed over", "error", err)
	}
}

// firstToAnswer returns the server that answers a probe first, or "" if none does.
func firstToAnswer(ctx context.Context, group *consensus.Group, servers []string) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answered := make(chan string, len(servers))
	var probes sync.WaitGroup
	for _, server := range servers {
		probes.Go(func() {
			if len(group.Answering(ctx, []string{server})) > 0 {
				answered <- server
				cancel()
			}
		})
	}
	probes.Wait()
	close(answered)
	return <-answered
}
