package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// gatherWait is how long a new leader waits for the leadership of all channels. Then it serves, and refuses publishes
// to the others until it leads them too.
const gatherWait = 5 * time.Second

// leadership is the goroutine that runs while this node leads.
type leadership struct {
	mu     wait.Mutex // held until it has ended
	cancel context.CancelFunc
	done   chan struct{}
	stale  atomic.Bool // a channel's replica was replaced
}

func (n *Node) beginLeading() {
	l := &n.leadership
	l.mu.Lock()
	defer l.mu.Unlock()
	n.beginLeadingLocked()
}

func (n *Node) beginLeadingLocked() {
	l := &n.leadership
	ctx, cancel := context.WithCancel(n.ctx)
	done := make(chan struct{})
	l.cancel = cancel
	l.done = done
	go func() {
		defer close(done)
		n.lead(ctx)
	}()
}

func (n *Node) endLeading() {
	l := &n.leadership
	l.mu.Lock()
	defer l.mu.Unlock()
	n.endLeadingLocked()
}

func (n *Node) endLeadingLocked() {
	if l := &n.leadership; l.cancel != nil {
		l.cancel()
		<-l.done
		l.cancel = nil
		n.Registry().Abandon()
	}
}

// restartIfStale serves the clients anew if this node leads, and a channel's replica was replaced.
func (n *Node) restartIfStale() {
	l := &n.leadership
	stale := l.stale.Swap(false)
	if !stale {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cancel != nil && n.ctx.Err() == nil {
		n.endLeadingLocked()
		n.beginLeadingLocked()
	}
}

// lead serves until the context ends. If it cannot, it offers the leadership to another node.
func (n *Node) lead(ctx context.Context) {
	for ctx.Err() == nil {
		n.options.Log.Info("server became leader, performing leader promotion actions")
		err := n.serve(ctx)
		if ctx.Err() != nil || !n.registryReplica().Leading() {
			break
		}
		n.options.Log.Warn(fmt.Sprintf("This node cannot serve as the leader: %v", err))
		transfer, cancel := context.WithTimeout(ctx, callTimeout)
		_ = n.registryReplica().Group().Transfer(transfer, "") // without a successor it tries again itself
		cancel()
		wait.Sleep(ctx, time.Second)
	}
	n.options.Log.Info("server lost leadership")
}

func (n *Node) serve(ctx context.Context) error {
	listed, err := n.openListed(ctx)
	if err != nil {
		return err
	}
	var channels []*channelReplica
	for _, record := range listed {
		if c := n.channelReplica(groupID(record)); c != nil {
			channels = append(channels, c)
		}
	}
	gathering, cancel := context.WithTimeout(ctx, gatherWait)
	defer cancel()
	if err := n.awaitWritable(gathering, channels...); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if i := slices.IndexFunc(channels, func(c *channelReplica) bool { return c.Group().Status().CatchingUp }); i >= 0 {
		return fmt.Errorf("it is still copying channel %q", channels[i].name)
	}
	if err := n.skipLostSequences(ctx, channels); err != nil {
		return err
	}
	if n.options.AllowAddRemove {
		conn, err := n.serveAdministration(ctx)
		if err != nil {
			return err
		}
		defer conn.Close()
	}
	return n.options.Serve(ctx, n)
}
