package consensus

import (
	"context"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// source is the Source on one server.
type source struct {
	group    *Group
	disk     *disk
	server   string
	least    uint64 // it must have applied this much
	diverged bool
	copying  bool // for a catch-up
	anyState bool // see Group.Others

	mu      sync.Mutex
	cut     *position // of the last Cut
	term    uint64    // the source's at that time
	applied uint64    // the source's at its last answer
}

// Peer returns another current replica at random, for example to fetch a message that is damaged here.
func (g *Group) Peer() (Source, error) {
	status := g.Status()
	for _, i := range g.node.random.Perm(len(status.Members)) {
		m := status.Members[i]
		if m.Member != status.Self && m.Online && m.Current {
			return g.SourceOn(m.Server), nil
		}
	}
	return nil, ErrNoPeer
}

// SourceOn returns the replica on another server. Its requests fail unless that one is whole.
func (g *Group) SourceOn(server string) Source {
	return &source{group: g, disk: g.disk.Load(), server: server}
}

// Diverged implements Source.
func (s *source) Diverged() bool { return s.diverged }

// Fetch implements Source.
func (s *source) Fetch(ctx context.Context, request []byte) ([]byte, error) {
	return s.ask(ctx, kindFetch, request)
}

// Inspect implements Source.
func (s *source) Inspect(ctx context.Context, request []byte) ([]byte, error) {
	return (&source{group: s.group, disk: s.disk, server: s.server, least: s.least}).Fetch(ctx, request)
}

// Cut implements Source.
func (s *source) Cut(ctx context.Context, request []byte) ([]byte, error) {
	return s.ask(ctx, kindCut, request)
}

func (s *source) ask(ctx context.Context, kind frameKind, request []byte) ([]byte, error) {
	g := s.group
	f := &frame{kind: kind, index: s.least, body: request, anyState: s.anyState && kind == kindFetch}
	answer := g.ask(ctx, s.disk, Member{Server: s.server}, f, fetchTicks)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case answer != nil && answer.outcome == serveFailed:
		return nil, fmt.Errorf("replica on %s: %s", s.server, answer.body)
	case answer == nil || answer.outcome != delivered:
		return nil, fmt.Errorf("replica on %s: %w", s.server, ErrNoPeer)
	}
	if s.copying && g.state().Data.MayDiffer() { // the machine has discarded its state, so another attempt can resume
		g.record(recovery.CopyAdvanced)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applied = max(s.applied, answer.applied)
	if kind == kindCut {
		at, err := decodePosition(answer.position)
		if err != nil {
			return nil, fmt.Errorf("replica on %s: %w", s.server, err)
		}
		s.cut = &at
		s.term = answer.term
	}
	return answer.body, nil
}

// serve answers a Fetch or Cut of another replica.
func (g *Group) serve(request *frame) *frame {
	ctx, cancel := context.WithTimeout(g.ctx, fetchTicks*tickInterval)
	defer cancel()
	if request.kind == kindCut {
		g.applying.Lock()
		defer g.applying.Unlock()
	}
	d := g.disk.Load()
	usable := func() (position, bool) {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.position, g.position.whole() && !g.stale && g.position.index >= request.index &&
			d.writer.failure() == nil && d.vote.get().generation == request.generation
	}
	if _, ok := usable(); !ok {
		return &frame{outcome: unavailable}
	}
	storeLags := g.stored.Load() < request.index // the other replica would take its own last steps for a fork
	if (request.kind == kindCut || storeLags) && d.writer.writeAndWait() != nil {
		return &frame{outcome: unavailable}
	}
	body, err := g.machine.Serve(ctx, request.body)
	at, ok := usable()
	switch {
	case !ok:
		return &frame{outcome: unavailable}
	case err != nil:
		return &frame{outcome: serveFailed, body: []byte(err.Error())}
	case request.kind == kindCut:
		return &frame{term: d.vote.get().term, position: at.stored().encode(), body: body}
	}
	return &frame{body: body}
}
