package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/sdk/storage"
)

// applyBytes limits how much is read from the log at a time for applying.
const applyBytes = 4 << 20

var errNoSnapshots = errors.New("the store is the snapshot")

// applier is the library's state machine.
type applier struct{ *instance }

// Snapshot is never called: the library's snapshots are off.
func (applier) Snapshot() (raft.FSMSnapshot, error) { return nil, errNoSnapshots }

// Restore is never called: InstallSnapshot does not reach the library.
func (applier) Restore(io.ReadCloser) error { return errNoSnapshots }

// Apply is unused, since the library prefers ApplyBatch.
func (a applier) Apply(e *raft.Log) any { return a.ApplyBatch([]*raft.Log{e})[0] }

// ApplyBatch applies committed commands and memberships. Once it skips an entry it skips all; the next instance resumes
// at the position.
func (a applier) ApplyBatch(entries []*raft.Log) []any {
	in, g := a.instance, a.group
	g.applying.Lock()
	defer g.applying.Unlock()
	for rest := entries; len(rest) > 0 && !in.skipping; {
		filled, err := in.disk.log.fill(in.ctx, rest, applyBytes)
		for i := 0; err == nil && i < len(filled); i++ {
			err = g.apply(in, filled[i])
		}
		rest = rest[len(filled):]
		in.skipping = err != nil
		if errors.Is(err, errEntryGone) {
			in.disk.writer.fail(fmt.Errorf("applying the Raft log: %w", err))
		}
	}
	g.news.notify()
	g.maintainLog(in)
	return make([]any, len(entries))
}

func (g *Group) apply(in *instance, e *raft.Log) error {
	if err := in.disk.writer.failure(); err != nil {
		return err
	}
	g.mu.Lock()
	at, p := g.position, g.proposer
	g.mu.Unlock()
	if !at.state.May().Apply {
		return ErrIncomplete
	}
	if e.Type == raft.LogConfiguration {
		g.applyMembership(in, e, at.members)
		return nil
	}
	leaderEpoch, number, err := entryHeader(e.Data)
	switch {
	case err != nil:
		in.disk.writer.fail(fmt.Errorf("entry %d: %w", e.Index, err))
		return err
	case leaderEpoch == 0:
		return g.beginEpoch(in, e)
	case (leaderEpoch != at.leaderEpoch || number != at.number+1) && !g.node.mistakes.Has(NoEpochCheck):
		// The library may refuse one proposal and accept the next. This one was decided on a state that never was.
		g.advance(in, e, nil, func(*position) {})
		if p != nil && p.leaderEpoch == leaderEpoch {
			in.retire("an entry was lost")
		}
	case p != nil && p.leaderEpoch == leaderEpoch:
		g.applyOwn(in, e, p, number)
	default:
		return g.follow(in, e)
	}
	return nil
}

// advance moves the position to an entry, and writes it with the entry's steps.
func (g *Group) advance(in *instance, e *raft.Log, steps []step, change func(*position)) {
	g.mu.Lock()
	change(&g.position)
	g.advanceLocked(in, e, steps, false)
	g.mu.Unlock()
	in.disk.writer.send()
}

// advanceLocked queues the write behind that of the entry itself. So a step is done only when its entry is durable
// here, although the library counts the leader's copy as soon as it is queued.
func (g *Group) advanceLocked(in *instance, e *raft.Log, steps []step, followed bool) {
	at := &g.position
	index := e.Index
	term := e.Term
	count := 1
	durability := storage.Deferred
	assertAdvances(at, e.Index, e.Term)
	at.index = e.Index
	at.term = e.Term
	for i := range steps {
		count += len(steps[i].ops) + len(steps[i].local)
	}
	ops := make([]storage.Op, 0, count)
	for i := range steps {
		s := &steps[i]
		ops = append(append(ops, s.ops...), s.local...)
		if erases(s.ops) {
			at.erase = index
		}
		if s.localOnly && s.durability == storage.Durable {
			durability = storage.Durable
		}
	}
	if g.node.mistakes.Has(AcknowledgeBeforeSync) && !followed {
		finishSteps(steps, nil)
		steps = nil
	}
	in.disk.writer.enqueue(durability, append(ops, in.disk.putPosition(at)), func(err error) {
		if err != nil {
			var refusal *storage.RefusedError
			if followed && errors.As(err, &refusal) && !errors.Is(err, storage.ErrStopped) {
				in.refusedStep.Store(true)
			}
			finishSteps(steps, fmt.Errorf("%w: %w", ErrUnknown, err))
			return
		}
		in.assertWrittenBehind(index)
		if !followed {
			in.tellReaders(entryID{term, index})
		}
		finishSteps(steps, nil)
		g.stored.Store(index)
		g.progress.notify()
		if g.lagging.Load() {
			g.poke()
		}
	})
}

func (g *Group) applyMembership(in *instance, e *raft.Log, before membership) {
	members := membershipOf(e)
	g.advance(in, e, nil, func(at *position) { at.members = members })
	if in.raft().State() == raft.Leader {
		for _, m := range before.list {
			in.dismiss(m.Member)
		}
	}
	g.reachable.notify()
	g.poke()
}

// beginEpoch applies the first entry of a leader. If that is this replica, it starts to serve.
func (g *Group) beginEpoch(in *instance, e *raft.Log) error {
	defer g.poke()
	g.resignLocked(g.ctx)
	if err := in.disk.writer.failure(); err != nil {
		return err
	}
	g.advance(in, e, nil, func(at *position) {
		at.leaderEpoch = e.Index
		at.number = 0
	})
	if !in.leads(e.Term) {
		return nil
	}
	if err := in.disk.writer.writeAndWait(); err != nil || !in.leads(e.Term) {
		return err
	}
	g.mu.Lock()
	may := g.position.state.May()
	if may.Lead {
		g.proposer = &proposer{instance: in, term: e.Term, leaderEpoch: e.Index}
	}
	g.mu.Unlock()
	if may.Write { // otherwise superviseProvisional tells the machine
		g.machine.Lead()
	}
	return nil
}

// applyOwn writes an entry of this leader, whose steps are in the machine's memory already.
func (g *Group) applyOwn(in *instance, e *raft.Log, p *proposer, number uint64) {
	in.assertCommitted(p, e.Index, number)
	g.mu.Lock()
	steps := p.proposed[0].steps
	p.lastCommit = time.Since(p.proposed[0].at)
	p.proposed[0] = proposal{}
	p.proposed = p.proposed[1:]
	p.pending -= len(steps)
	p.since = time.Now()
	g.position.number = number
	g.recordConfirmationsLocked(p, e.Index)
	g.advanceLocked(in, e, steps, false)
	g.proposeLocked(p, smallEntryWindow)
	g.mu.Unlock()
	in.disk.writer.send()
}

// follow applies an entry of another leader to the machine, and writes it.
func (g *Group) follow(in *instance, e *raft.Log) error {
	decoded, err := decodeEntry(g.id, e.Data)
	for i := 0; err == nil && i < len(decoded.steps); i++ {
		g.mu.Lock()
		g.following = append(g.following, step{ops: decoded.steps[i]})
		g.mu.Unlock()
		err = g.machine.Follow(decoded.steps[i])
	}
	g.mu.Lock()
	steps := g.following
	g.following = nil
	if err == nil {
		g.position.number = decoded.number
		g.advanceLocked(in, e, steps, true)
	} else {
		in.disk.writer.enqueue(storage.Deferred, nil, func(error) { finishSteps(steps, ErrIncomplete) })
	}
	g.mu.Unlock()
	in.disk.writer.send()
	if err != nil {
		g.logger.Error("Replica cannot apply a committed entry and catches up anew", "index", e.Index, "error", err)
		g.Resync()
	}
	return err
}

func (g *Group) resign(ctx context.Context) {
	g.applying.Lock()
	defer g.applying.Unlock()
	g.resignLocked(ctx)
}

// resignLocked ends the leader epoch, if there is one. The caller holds applying.
func (g *Group) resignLocked(ctx context.Context) {
	g.mu.Lock()
	p := g.proposer
	if p == nil {
		g.mu.Unlock()
		return
	}
	w := p.instance.disk.writer
	p.abandon(w)
	g.proposer = nil
	g.resigning = true
	g.mu.Unlock()
	_ = w.writeAndWait()
	err := g.machine.Resign(ctx)
	g.mu.Lock()
	g.resigning = false
	g.stale = g.stale || err != nil
	g.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		w.fail(fmt.Errorf("resigning: %w", err))
	}
	g.poke()
}
