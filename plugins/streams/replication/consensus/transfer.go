package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// transferTimeout and transferRoundTrips together limit each phase of a leadership transfer.
	transferTimeout    = 3 * time.Second
	transferRoundTrips = 6
	transferPoll       = time.Millisecond
)

// Transfer hands leadership to the voter on a server, or to the best one if server is "". It returns when another
// replica leads, which need not be that one. Earlier steps are committed first, as far as they fit into entryWindow.
// The others, and later ones, fail with ErrNotLeader if this replica loses its leadership.
//
// It does not use the library's transfer, which can stay in progress for ever.
func (g *Group) Transfer(ctx context.Context, server string) error {
	p := g.currentProposer()
	if p == nil {
		return ErrNotLeader
	}
	if server == g.node.server {
		// This replica leads already, as the caller wants.
		return nil
	}
	to, err := g.successor(p.instance, server)
	if err != nil {
		return err
	}
	// New steps are held back, so that the log stops growing and the successor can reach its end. If this replica still
	// leads at the end, they are proposed after all.
	if err := g.pause(p); err != nil {
		return err
	}
	defer g.resume(p)

	limit := transferTimeout + transferRoundTrips*g.node.RoundTrip(to.Server)
	if err := g.await(ctx, limit, func() bool { return g.isReadyForTransfer(p, to) }); err != nil {
		return fmt.Errorf("waiting for %s to have the whole log: %w", to.Server, err)
	}
	// A replica that was deposed meanwhile has nothing to hand over, and only waits for the next leader.
	if p.instance.leads(p.term) {
		// The successor campaigns at once, without a pre-vote.
		answer := g.ask(ctx, p.instance.disk, to, &frame{kind: kindTransfer, term: p.term}, callTicks)
		if answer == nil || answer.outcome != delivered {
			return fmt.Errorf("%s did not accept leadership: %w", to.Server, errors.Join(ErrNoPeer, ctx.Err()))
		}
	}
	if err := g.await(ctx, limit, func() bool { return g.followsSuccessorOf(p) }); err != nil {
		return fmt.Errorf("waiting for %s to lead: %w", to.Server, err)
	}
	return nil
}

// isReadyForTransfer reports whether a paused leader has no more reason to wait before it hands over to a member.
func (g *Group) isReadyForTransfer(p *proposer, to Member) bool {
	g.mu.Lock()
	uncommitted := len(p.proposed)
	g.mu.Unlock()
	in := p.instance
	_, last, _ := in.disk.log.extent()
	switch {
	case !in.leads(p.term):
		// It was deposed, so its entries will get no further.
		return true
	case uncommitted > 0:
		// Their steps would fail with ErrUnknown if the leader changed now.
		return false
	default:
		// With a shorter log than this replica, the successor could lose the election.
		return in.progressOf(to).match >= last
	}
}

// followsSuccessorOf reports whether another replica serves in place of the leader that had a proposer.
func (g *Group) followsSuccessorOf(p *proposer) bool {
	in := g.instance.Load() // the supervisor may have replaced that of the proposer
	if in == nil || g.currentProposer() != nil {
		// This replica is between two instances, or its machine still leads.
		return false
	}
	leader := in.leader()
	if leader.Server == "" || leader == in.self {
		// The election is not over, or this replica has won it again.
		return false
	}
	// The new leader serves only once the entry that begins its epoch is committed (invariant 2).
	return g.currentPosition().leaderEpoch != p.leaderEpoch
}

// CheckTransfer returns the error with which a Transfer to another server would fail at once, or an error if the
// successor does not answer a probe.
func (g *Group) CheckTransfer(ctx context.Context, server string) error {
	p := g.currentProposer()
	if p == nil {
		return ErrNotLeader
	}
	to, err := g.successor(p.instance, server)
	if err != nil {
		return err
	}
	if len(g.Answering(ctx, []string{to.Server})) == 0 {
		return fmt.Errorf("%s does not answer: %w", to.Server, ErrNoPeer)
	}
	if g.currentProposer() != p {
		return ErrNotLeader
	}
	return nil
}

// Answering probes the replicas on some other servers, and returns the servers that answer before ctx ends.
func (g *Group) Answering(ctx context.Context, servers []string) (answering []string) {
	answers := make([]*frame, len(servers))
	var probes sync.WaitGroup
	for i, server := range servers {
		probes.Go(func() {
			answers[i] = g.ask(ctx, g.disk.Load(), Member{Server: server}, &frame{kind: kindProbe}, callTicks)
		})
	}
	probes.Wait()
	for i, answer := range answers {
		if answer != nil && answer.outcome == delivered {
			answering = append(answering, servers[i])
		}
	}
	return answering
}

// successor chooses the current voter on a server. For "" it prefers wanted servers, and spreads groups over them.
func (g *Group) successor(in *instance, server string) (Member, error) {
	g.mu.Lock()
	at, wanted := g.position, g.wanted
	g.mu.Unlock()
	var best Member
	for i := range at.members.list {
		m := at.members.list[(uint64(i)+g.hash+at.term)%uint64(len(at.members.list))]
		if !m.voter || m.Member == in.self || server != "" && m.Server != server || !in.responsive(m.Member) {
			continue
		}
		if p := in.progressOf(m.Member); !p.current(at.index) {
			continue
		}
		if best.Server == "" || slices.Contains(wanted, m.Server) && !slices.Contains(wanted, best.Server) {
			best = m.Member
		}
	}
	switch {
	case best.Server != "":
		return best, nil
	case server != "":
		return best, fmt.Errorf("%s is not a current voter: %w", server, ErrNoPeer)
	}
	return best, ErrNoPeer
}

// pause proposes the waiting steps that fit into entryWindow, and holds back the others and later ones.
func (g *Group) pause(p *proposer) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.proposer != p {
		return ErrNotLeader
	}
	if p.paused {
		return errors.New("a leadership transfer is in progress")
	}
	g.proposeLocked(p, entryWindow)
	p.paused = true
	return nil
}

func (g *Group) resume(p *proposer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.paused = false
	if g.proposer == p {
		g.proposeLocked(p, smallEntryWindow)
	}
}

// await polls a condition for a limited time.
func (g *Group) await(ctx context.Context, limit time.Duration, condition func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for attempt := 0; !condition(); attempt++ {
		if g.ctx.Err() != nil {
			return ErrClosed
		}
		if !wait.Sleep(ctx, wait.Delay(transferPoll, 16*transferPoll, attempt/4)) {
			return ctx.Err()
		}
	}
	return nil
}
