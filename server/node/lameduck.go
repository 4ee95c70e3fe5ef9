package node

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/module"
)

// maxNoticeDelay is how long the components may delay the lame duck notice. Most only close a listener or tell the
// cluster, which clients should find done when they move. Open work, such as a webhook request, takes longer.
const maxNoticeDelay = 250 * time.Millisecond

// LameDuck closes the client listener and disconnects the clients gradually. It returns when none is left, the
// configured duration is over, or the node shuts down. The caller then calls Shutdown.
func (n *Node) LameDuck() {
	if err := n.whileServing(context.Background(), func() error { return nil }); err != nil {
		return
	}
	prepared := make(chan struct{})
	go func() { // Shutdown waits for it, by the control lock
		defer close(prepared)
		_ = n.exclusively(context.Background(), n.announceLameDuck) // fails only if the shutdown has begun
	}()
	select {
	case <-prepared:
	case <-time.After(maxNoticeDelay):
	}
	o := n.Options().LameDuck
	streams, _ := module.Find[streamShutdown](n.host)
	n.broker.Sessions().Leave(n.ctx, session.LameDuck{
		Grace: o.GracePeriod, Duration: o.Duration, Prepared: prepared,
		Notify: n.broker.ClientProtocol().AnnounceLameDuck, Keeps: neededBy(streams),
	})
}

func (n *Node) announceLameDuck() error {
	for _, c := range n.components {
		if c.started && c.LameDuck != nil {
			c.LameDuck()
		}
	}
	return nil
}
