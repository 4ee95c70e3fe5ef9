package consensus

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/turns"
)

// turn is an append's share of the window to one server. It lasts until the answer, which follows the server's write,
// so the window bounds the queues of both the link and that server's store. Node.mu guards it.
type turn struct {
	peer  *peer
	group GroupID
	size  int

	asked     uint64        // the tick
	begun     chan struct{} // closed when a held turn begins
	beganAt   time.Time     // zero while it is held
	abandoned bool
}

// awaitTurn waits until a group may send some bytes of entries to a server. Every call is answered or expires, so the
// wait ends. The caller must pass the result, which may be nil, to endTurn.
func (n *Node) awaitTurn(ctx context.Context, server string, group GroupID, size int) (*turn, error) {
	n.mu.Lock()
	p := n.peers[server]
	if p == nil {
		n.mu.Unlock()
		return nil, nil
	}
	t := &turn{peer: p, group: group, size: size, asked: n.ticks}
	p.turns.Limit = n.peerWindow
	if p.turns.Offer(group, size, t) {
		t.beganAt = time.Now()
		n.mu.Unlock()
		return t, nil
	}
	t.begun = make(chan struct{})
	n.mu.Unlock()
	select {
	case <-t.begun:
		return t, nil
	case <-ctx.Done():
		n.endTurn(t, false)
		return nil, ctx.Err()
	}
}

// endTurn passes a turn's share on. stored says that the server has written the entries.
func (n *Node) endTurn(t *turn, stored bool) {
	if t == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if t.beganAt.IsZero() {
		t.abandoned = true
		return
	}
	var took time.Duration
	if stored && t.size > turns.Small {
		took = time.Since(t.beganAt)
	}
	p := t.peer
	p.turns.Done(t.group, t.size, took)
	for next, ok := p.turns.Next(); ok; next, ok = p.turns.Next() {
		if next.abandoned {
			p.turns.Done(next.group, next.size, 0)
			continue
		}
		if stored && n.ticks-next.asked >= congestedTicks { // echoes do not see this queue
			p.flow.congested = n.ticks
		}
		next.beganAt = time.Now()
		close(next.begun)
	}
}
