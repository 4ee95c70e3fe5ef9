package jetstream

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/internal/batch"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// An error or "no responders" tells a publisher that its message is not stored. But after a pause or a partition, the
// message can reach both a former leader and its successor. So a server refuses a message only if it has confirmed,
// after the message arrived, that it has no successor. Otherwise it does not respond.
//
// The engine confirms the refusals that it decides, such as of a wrong sequence. refusalGate confirms all others.

// confirmTimeout bounds the wait for a confirmation.
const confirmTimeout = time.Second

// refusalGate decides whether a stream may refuse the messages that it has received. It is safe for concurrent use.
type refusalGate struct {
	stream *stream
	// handover is set while a planned change of leader keeps the stream unsubscribed. Its value becomes true when the
	// server is confirmed, which then covers all messages that are left.
	handover atomic.Pointer[atomic.Bool]
}

// isUnconfirmed reports whether a message has failed because the engine takes no writes, and so confirms nothing.
func isUnconfirmed(err error) bool {
	return isAny(err, engine.ErrFollowing, engine.ErrStopped, engine.ErrClosed, engine.ErrDeleted)
}

// hasUnconfirmedRefusal reports whether a response to a committed batch depends on the gate.
func hasUnconfirmedRefusal(b *engine.Batch) bool {
	for i := range b.Messages {
		m := &b.Messages[i]
		refused := m.Outcome.Err != nil && len(m.Reply) > 0 && !errors.Is(m.Outcome.Err, engine.ErrUnknown)
		if refused && isUnconfirmed(m.Outcome.Err) {
			return true
		}
	}
	return false
}

// Contested reports whether other servers may have or take the stream.
func (s *stream) Contested() bool { return s.js.cluster != nil }

// NeedsConfirmation reports whether a publisher waits for the refusal of a message in b, although another server of the
// cluster may have taken the store over. The engine calls it with its stream locked.
func (s *stream) NeedsConfirmation(b *engine.Batch) bool {
	return s.Contested() && slices.ContainsFunc(b.Messages, func(m engine.Message) bool {
		return len(m.Reply) > 0 && m.Outcome.Err != nil && !errors.Is(m.Outcome.Err, batch.ErrHandled)
	})
}

// allows reports whether the messages that have arrived so far may be refused. It may wait for other servers.
func (g *refusalGate) allows() bool {
	l := g.stream.local
	if l == nil || mistake.RefusesUnconfirmed.Planted() {
		return true
	}
	if confirmed := g.handover.Load(); confirmed != nil && confirmed.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), confirmTimeout) // also during a shutdown
	defer cancel()
	c, a := l.cluster, l.Assignment()
	switch {
	case a.Deleted:
		return c.Meta.Lookup(a.Account, a.Name) == nil
	case g.stream.replicated:
		return g.confirmLeader(ctx)
	case a.SharedStore == "" && !a.MovesShared():
		return slices.Contains(a.Holders(), c.name)
	case g.stream.isStandIn():
		return c.barrier.pass(ctx, c.Meta) && c.hasNoSuccessor(ctx, a)
	}
	return c.barrier.pass(ctx, c.Meta) && g.hasNoOtherOwner()
}

// allowsOverflow is allows for messages that the inbox has not taken. A leader without a reason for doubt does not ask
// its followers, because the question would wait behind the writes that have filled the inbox.
func (g *refusalGate) allowsOverflow() bool {
	s := g.stream
	if s.replicated && !contract.ServiceOf(s.service).Closed() {
		r := s.local.Replica()
		if r != nil && r.Group().Status().Leading && !r.Group().MayBeDeposed() {
			return true
		}
	}
	return g.allows()
}

func (g *refusalGate) confirmLeader(ctx context.Context) bool {
	r := g.stream.local.Replica()
	if r == nil {
		return false
	}
	result := make(chan error, 1)
	err := r.Group().ConfirmLeadership(func(err error) { result <- err })
	if err != nil {
		return false
	}
	select {
	case err := <-result:
		return err == nil
	case <-ctx.Done():
		return false
	}
}

// hasNoOtherOwner reports whether a stream in a shared store is assigned to this server, or to one that has not opened
// the store yet.
func (g *refusalGate) hasNoOtherOwner() bool {
	c := g.stream.js.cluster
	a := c.Meta.Get(g.stream.local.ID())
	if a == nil {
		return false
	}
	if slices.Contains(a.Members, c.name) {
		return true
	}
	return a.SharedStore != "" && c.Meta.Owner(a.SharedStore).Confirmed == 0
}

// beginHandover is called when a planned change of leader has unsubscribed the stream. It does not wait. If no message
// is left it asks no server, since a follower that confirms a leader delays its next vote.
func (g *refusalGate) beginHandover() {
	s := g.stream
	acquired, committed := s.publisher.window.Batches()
	if s.service.Target().Pending() == 0 && s.publisher.ingesting.Load() == 0 && acquired == committed {
		return
	}
	confirmed := new(atomic.Bool)
	g.handover.Store(confirmed)
	go func() { confirmed.Store(g.allows()) }()
}

// endHandover is called before the stream subscribes.
func (g *refusalGate) endHandover() { g.handover.Store(nil) }

// sharedBarrier lets concurrent callers share a barrier of the meta group, which costs a commit.
type sharedBarrier struct {
	begun atomic.Uint64 // barriers so far

	mu     wait.Mutex // held during a barrier; guards passed
	passed uint64     // the number of the last one that has succeeded
}

// pass reports whether this server sees every change that was committed before the call.
func (b *sharedBarrier) pass(ctx context.Context, group *meta.Cluster) bool {
	earlier := b.begun.Load()
	locked := b.mu.LockContext(ctx)
	if !locked {
		return false
	}
	defer b.mu.Unlock()
	if b.passed > earlier {
		return true
	}
	lastFailed := b.passed < b.begun.Load()
	if lastFailed && group.Leader() == "" { // or each stream would wait for the election in turn
		return false
	}
	number := b.begun.Add(1)
	err := group.Barrier(ctx)
	if err == nil {
		b.passed = number
	}
	return err == nil
}
