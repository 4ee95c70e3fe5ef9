package consensus

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
)

// Repairer replaces the damaged records of a machine with those that [Group.Others] can read. A group whose replicas
// are all damaged has no source for a catch-up, and depends on that.
type Repairer interface {
	// Restore is called before Machine.CatchUp, and in its place while no replica can be copied. It succeeds only if
	// the machine was incomplete because of damage, and its store and memory now hold the state that they had before.
	Restore(ctx context.Context) error
	// Scrub reads the whole state and repairs it, before other replicas delete or discard theirs. It fails if one of
	// them may have something that this replica cannot read. It runs beside the machine's methods.
	Scrub(ctx context.Context) error
	// Measure returns the extent of the store and of the steps that are not applied. partial says that a catch-up has
	// begun, so that the steps may not continue the store. It runs beside the machine's methods.
	Measure(ctx context.Context, unapplied Steps, partial bool) (Extent, error)
	// KeepPartial makes a usable state, in the store and in memory, of what an unfinished Machine.CatchUp has left and
	// of the steps that are not applied. A rescue calls it when no replica has more.
	KeepPartial(ctx context.Context, unapplied Steps) error
}

// Others returns the replicas on all other servers, up or not, current ones first. Their Fetch reaches Machine.Serve
// even if they are behind or incomplete, so a request must ask only for committed records, which never change. If this
// replica's state may be of another history, the result is one Source that fails.
func (g *Group) Others() []Source {
	d, status := g.disk.Load(), g.Status()
	g.mu.Lock()
	holders, index := g.holders, g.position.index
	g.mu.Unlock()
	if index == 0 {
		return []Source{otherReplica{refusal: errUnknownHistory}}
	}
	var servers []string
	for _, m := range status.Members {
		if m.Current {
			servers = append(servers, m.Server)
		}
	}
	for _, m := range status.Members {
		servers = append(servers, m.Server)
	}
	servers = append(servers, holders...)
	var others []Source
	for i, server := range servers {
		if server != g.node.server && !slices.Contains(servers[:i], server) {
			others = append(others, otherReplica{source: &source{group: g, disk: d, server: server, anyState: true}})
		}
	}
	return others
}

// serveAnyState answers a Fetch through Others. It needs no instance, and does not block.
func (g *Group) serveAnyState(r request, f *frame) {
	usable := func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.started && g.position.index > 0 && g.disk.Load().vote.get().generation == f.generation
	}
	serve := func() {
		ctx, cancel := context.WithTimeout(g.ctx, fetchTicks*tickInterval)
		defer cancel()
		body, err := g.machine.Serve(ctx, f.body)
		answer := &frame{kind: kindAnswer, group: g.id, call: r.call, body: body}
		if err != nil {
			answer.outcome = serveFailed
			answer.body = []byte(err.Error())
		}
		if usable() {
			g.node.send(r.server, answer)
		} else {
			g.node.refuse(g.id, r)
		}
	}
	if !usable() || !g.spawn(serve) {
		g.node.refuse(g.id, r)
	}
}

// canRestore reports whether a replica at a position may become whole without a copy.
func (g *Group) canRestore(at *position) bool {
	return g.options.Repairer != nil && at.index > 0 && !at.partial()
}

// restore tries to make the machine usable in place.
func (g *Group) restore(ctx context.Context, d *disk) error {
	g.applying.Lock() // for a Follow that still runs
	err := d.writer.writeAndWait()
	g.applying.Unlock()
	if err != nil {
		return err
	}
	return g.options.Repairer.Restore(ctx)
}

// endRestore lets a replica that was restored in place apply entries and campaign again.
func (s *supervisor) endRestore() {
	s.halt()
	at := s.currentPosition()
	if err := s.install(recovery.Repaired, at, nil); err == nil {
		s.logger.Info("Replica has repaired its state from the other replicas", "index", at.index)
	}
}
