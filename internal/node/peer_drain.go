package node

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/internal/core/session"
	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/plugins/module"
)

// peerDrainComponent passes the confirmed publishes to the other servers before a shutdown closes their connections.
func peerDrainComponent(n *Node) module.Component {
	return module.Component{Name: "peer drain", Stop: func(context.Context) { n.drainPeers() }}
}

func (n *Node) drainPeers() {
	var disconnection sync.WaitGroup
	defer disconnection.Wait()
	ctx, cancel := context.WithTimeout(n.config.DrainContext, wiring.BacklogTimeout)
	defer cancel()
	sessions := n.broker.Sessions()
	sessions.StopAccepting()
	sessions.StopConfirming()
	disconnection.Go(func() {
		if wait.SleepOn(ctx, n.clock, wiring.ClientGrace) {
			for _, c := range sessions.Conns() {
				c.Close(session.ServerShutdown)
			}
		}
	})
	sessions.Dispatcher().DrainPeers(ctx)
}
