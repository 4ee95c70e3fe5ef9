package delivery

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
	"github.com/trellismq/trellis/internal/base/header"
)

// A stream stores its parts of a split message together, so they are all queued, or none is. The first part decides.
// If it has to wait, the gate sets the stream's copies aside, and queues them as one message after the last part.

// admittedParts is what has happened to the parts of a split message for one stream.
type admittedParts struct {
	stream      *leaderqueue.Subject
	scope       *importScope
	first, last *leaderqueue.Message // the parts that are set aside; nil if the parts go to the stream at once
	inOutage    bool                 // see [leaderqueue.Queue.Add]
}

func (sm *splitMessage) admittedFor(stream *leaderqueue.Subject) *admittedParts {
	for _, p := range sm.admitted {
		if p.stream.Queue == stream.Queue {
			return p
		}
	}
	return nil
}

// admitPart is admit for a client's part of a split message that a stream captures.
func (g *gate) admitPart(e *matchEntry, m *Message) (next *matchEntry, accepted bool) {
	sm, stream := g.splitter.current, e.stream
	if p := sm.admittedFor(stream); p != nil && p.first != nil {
		if len(m.Reply) == 0 && e.separable {
			p.last.Next = m.queued(g.batch.generation).Clone()
			p.last = p.last.Next
			return nil, g.deliverWithoutStream(e, m)
		}
		g.sendSetAside(p) // this part cannot wait, and the others must stay with it
	}
	next, accepted = g.decide(e, m)
	if sm.admittedFor(stream) == nil {
		sm.admitted = append(sm.admitted, &admittedParts{stream: stream})
	}
	return next, accepted
}

// mayQueue reports whether the stream's copy of m may wait in its queue.
func (g *gate) mayQueue(e *matchEntry, m *Message) bool {
	sm := g.splitter.current
	if sm == nil || !e.separable {
		return e.separable
	}
	// finishSplit must see all parts of an atomic batch, since it refuses one that several streams would share.
	return len(m.Reply) == 0 && sm.admittedFor(e.stream) == nil && !header.Has(m.Header(), "Nats-Batch-Id")
}

// setAside keeps the stream's copy of its first part.
func (g *gate) setAside(e *matchEntry, m *Message, inOutage bool) {
	sm, part := g.splitter.current, m.queued(g.batch.generation).Clone()
	sm.admitted = append(sm.admitted, &admittedParts{
		stream: e.stream, scope: e.scope, first: part, last: part, inOutage: inOutage,
	})
}

// sendSetAside sends the parts to their stream after all.
func (g *gate) sendSetAside(p *admittedParts) {
	for part := p.first; part != nil; part = part.Next {
		e := g.builder.rebuiltCopy(&matchEntry{subject: part.Subject, scope: p.scope})
		g.deliverToStream(e, new(streamCopy(e.account(g.from), part)))
	}
	p.first = nil
}

// queueParts queues the parts that are set aside, unless their message has failed.
func (g *gate) queueParts(sm *splitMessage) {
	for _, p := range sm.admitted {
		isExcluded := slices.ContainsFunc(sm.excluded, func(a *Account) bool { return a.name == p.stream.Account })
		switch {
		case p.first == nil, isExcluded:
		case sm.failure != "":
			g.reportLostParts(p, drops.SplitFailed, sm.failure)
		case !g.awaitRoom(p):
			g.reportLostParts(p, drops.NoLeader, "its leader is changing or unreachable")
		}
	}
}

// awaitRoom adds the parts to their queue. It reports false if that has had no room for as long as a client may wait.
func (g *gate) awaitRoom(p *admittedParts) bool {
	q := p.stream.Queue
	for !g.enqueue(q, p.first, p.inOutage) {
		mayWait := g.stateOf(q).IsReplay() ||
			!g.from.sender.IsClosed() && g.waited.Spend(p.stream, g.from.dispatcher.Clock().Now())
		if !mayWait {
			return false
		}
		g.sleep()
	}
	g.yieldToReplay(q)
	return true
}

func (g *gate) reportLostParts(p *admittedParts, cause drops.Cause, reason string) {
	g.from.dispatcher.drops.Report(cause, 1, p.stream.Number, func() string {
		return fmt.Sprintf("stream %q in account %q: %s", p.stream.Stream, p.stream.Account, reason)
	})
}
