package consensus

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	minCatchUpPause = 100 * time.Millisecond
	maxCatchUpPause = 5 * time.Second
)

// errRestored ends a catch-up that the Repairer has made unnecessary.
var errRestored = errors.New("the replica was restored in place")

// catchUp is the supervisor's state for copying the machine's state from another replica. It takes the place of
// Raft's InstallSnapshot.
type catchUp struct {
	source     *source // nil unless a copy runs
	cancel     context.CancelFunc
	result     chan error
	attempts   int
	next       time.Time
	unreported bool // the leader does not know yet that the copy is done
	restored   bool // the last catch-up ended in a restore; if another is needed, that did not help
}

// Resync reports that the machine's state is damaged or not loaded. The replica resigns if it leads, and catches up
// from another one; until then it only votes. It may be called before Start and by the machine, but not in a done.
func (g *Group) Resync() { g.record(recovery.StepFailed) }

// ReportUnloaded is Resync for a state that cannot be read now, but is not known to be wrong.
func (g *Group) ReportUnloaded() { g.record(recovery.LoadFailed) }

// handleSnapshot answers a leader whose log begins at f.index, and who has found no entry in common with this replica.
func (in *instance) handleSnapshot(from Member, r request, f *frame) {
	g, term := in.group, in.raft().CurrentTerm()
	at := g.currentPosition()
	reaches := at.index+1 >= f.index
	if f.term >= term {
		in.hearLeader(from, f)
		if !in.hasRoomFor(r, f) {
			return
		}
		if !at.incomplete() && !reaches {
			g.spawn(func() { g.record(recovery.FellBehind) }) // the network's goroutine must not call the store
		}
	}
	answer := &frame{term: term, index: at.index, logTerm: at.term}
	answer.success = f.term >= term && !at.incomplete() && reaches
	in.disk.log.whenDurable(at.index, func() { in.answer(r, answer) }) // the leader takes it for a confirmation
}

// superviseCatchUp starts a copy if one is needed, and installs its result.
func (s *supervisor) superviseCatchUp() (needsTick bool) {
	c := &s.catchUp
	if c.source != nil {
		select {
		case err := <-c.result:
			s.endCatchUp(err)
		default:
			return false
		}
	}
	in, at := s.instance.Load(), s.currentPosition()
	if !at.incomplete() || in == nil || in.outOfRoom() || s.currentProposer() != nil || time.Now().Before(c.next) {
		return at.incomplete()
	}
	server := s.chooseSource(in)
	restorable := s.canRestore(&at) && (in.leader() == Member{} || in.leader() == in.self)
	if server == "" && !restorable {
		return false
	}
	ctx, cancel := context.WithCancel(s.ctx)
	diverged := at.state.Data.MayDiffer()
	src := &source{group: s.Group, disk: in.disk, server: server, least: at.index, diverged: diverged, copying: true}
	if first, _, _ := in.disk.log.extent(); diverged || at.partial() {
		src.least = first - 1 // the machine has no state to go on from, so any copy will do that the log continues
	}
	result := make(chan error, 1)
	c.source = src
	c.cancel = cancel
	c.result = result
	restoreFirst := s.canRestore(&at) && !c.restored
	s.tasks.Go(func() {
		err := s.copyFrom(ctx, src, restoreFirst)
		if now := s.currentPosition(); errors.Is(err, ErrNoPeer) && restorable && !now.partial() {
			if s.restore(ctx, src.disk) == nil { // otherwise the replica goes on waiting for a source
				err = errRestored
			}
		}
		result <- err
		s.poke()
	})
	return false
}

// chooseSource returns the leader's server. Without a leader a voter tries the other members in turn, since it may have
// the longest log, and no election can succeed until it is whole.
func (s *supervisor) chooseSource(in *instance) string {
	in.mu.Lock()
	leader := in.lastLeader
	in.mu.Unlock()
	members := in.disk.log.latest()
	if leader != "" || !members.hasVoter(in.self) {
		return leader
	}
	for i := range members.list {
		if m := members.list[(i+s.catchUp.attempts)%len(members.list)]; m.Member != in.self && s.node.Up(m.Server) {
			return m.Server
		}
	}
	return ""
}

// copyFrom copies the machine's state. restoreFirst tries to do without, because a replica that has begun to copy is
// unusable until it is done, and stays so if the source is lost.
func (g *Group) copyFrom(ctx context.Context, src *source, restoreFirst bool) error {
	if src.server == "" {
		return ErrNoPeer
	}
	// The local state may be the last usable copy, so it stays untouched until a source is known to be good.
	if !g.canCopyFrom(ctx, src) {
		return ErrNoPeer
	}
	if restoreFirst {
		err := g.restore(ctx, src.disk)
		if err == nil {
			return errRestored
		}
		if !g.canCopyFrom(ctx, src) { // its loss may be why the restore has failed
			return ErrNoPeer
		}
	}
	g.applying.Lock() // for a Follow that still runs
	g.record(recovery.CopyBegan)
	g.applying.Unlock()
	if err := src.disk.writer.writeAndWait(); err != nil {
		return err
	}
	g.logger.Info("Replica is catching up", "source", src.server)
	if err := g.machine.CatchUp(ctx, src); err != nil {
		return err
	}
	if src.cut == nil {
		return errors.New("the machine made no cut")
	}
	return nil
}

func (g *Group) canCopyFrom(ctx context.Context, src *source) bool {
	answer := g.ask(ctx, src.disk, Member{Server: src.server}, &frame{kind: kindProbe}, callTicks)
	if answer == nil || answer.outcome != delivered || !answer.complete {
		return false
	}
	in := g.instance.Load()
	return in != nil && in.checkSource(answer) && answer.applied >= src.least
}

func (s *supervisor) cancelCatchUp() {
	if c := &s.catchUp; c.source != nil {
		c.cancel()
		<-c.result
		c.source = nil
	}
}

func (s *supervisor) endCatchUp(err error) {
	c := &s.catchUp
	src := c.source
	c.cancel()
	c.source = nil
	if errors.Is(err, errRestored) {
		c.attempts = 0
		c.unreported = true
		c.restored = true
		s.endRestore()
		return
	}
	if first, _, _ := src.disk.log.extent(); err == nil && src.cut.index+1 < first {
		err = errors.New("the copy ends before the Raft log begins")
	}
	if err != nil {
		if !errors.Is(err, ErrNoPeer) {
			s.logger.Warn("Failed to catch up; trying again", "source", src.server, "error", err)
		}
		c.next = time.Now().Add(wait.Delay(minCatchUpPause, maxCatchUpPause, c.attempts))
		c.attempts++
		return
	}
	c.attempts = 0
	c.unreported = true
	c.restored = false
	s.halt()
	at := *src.cut
	at.wholeAt = src.applied
	// The term rises to the source's, so that no deposed leader takes this replica's committed entries for its own.
	d := s.disk.Load()
	v := d.vote.get()
	v.term = max(v.term, src.term)
	v.forked = false
	ops := []storage.Op{d.vote.set(v)}
	// If the log continues the copy, it must stay: a leader may have counted its entries towards a commit.
	var e raft.Log
	if first, _, _ := d.log.extent(); first != at.index+1 && (d.log.GetLog(at.index, &e) != nil || e.Term != at.term) {
		ops = append(ops, d.resetLog(&at, true)...)
	}
	event := recovery.Adopted
	if at.state.Provisional {
		event = recovery.AdoptedProvisionally
	}
	if err := s.install(event, at, ops); err == nil {
		s.logger.Info("Replica has caught up", "source", src.server, "index", at.index)
	}
}
