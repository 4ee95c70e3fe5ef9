package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// entryBytes is the size at which an entry takes no further step.
	entryBytes = 512 << 10
	// An entry that is not full is proposed only while fewer than smallEntryWindow wait for their commit. Steps gather
	// meanwhile, so the cost of an entry is shared under load.
	smallEntryWindow = 2
	entryWindow      = 8
	// While commits take longer than slowCommit, that wait ends after the share of one entry in a commit's time, and at
	// the latest after gatherLimit. On a long link a step then does not wait a round trip before its own begins.
	slowCommit  = 10 * time.Millisecond
	gatherLimit = 10 * time.Millisecond
	// maxStepBytes keeps an entry below the record limit of the built-in drivers.
	maxStepBytes = 96 << 20
)

// step is one submission.
type step struct {
	ops        []storage.Op // replicated
	local      []storage.Op
	localOnly  bool // it needs no entry
	durability storage.Durability
	size       int
	done       func(error)
}

// proposal is an entry of this leader that is not committed yet.
type proposal struct {
	number uint64
	steps  []step
	at     time.Time
}

// proposer gathers the steps of one leader epoch into entries. Group.mu guards it.
type proposer struct {
	instance     *instance
	term         uint64
	leaderEpoch  uint64
	number       uint64 // of the last entry
	waiting      []step // begins with a step that needs an entry
	waitingBytes int
	proposed     []proposal
	pending      int       // steps in waiting and proposed
	since        time.Time // of the last commit, or the first proposal after it
	paused       bool      // for a leadership transfer
	rounds       rounds    // has its own lock

	lastCommit  time.Duration // how long the last committed entry took
	gatherTimer *time.Timer   // see gatherLimit
	gatherAfter uint64        // the last entry when the timer was started; 0 while it is not running

	transferring atomic.Bool // a task of startTransfer is running
}

// Submit is SubmitStep for the operations of a batch. The batch's other fields are ignored.
func (g *Group) Submit(batch *storage.Batch, done func(error)) error {
	return g.SubmitStep(batch.Ops, nil, done)
}

// SubmitStep replicates ops, which the machine has already applied to its memory. The local operations are written
// atomically with them, on this replica only. A step without operations still goes through the log, which confirms
// that the state it was decided on is committed. SubmitStep does not block.
//
// If it returns an error, the step was not taken and done is not called. Otherwise done is called once, in order:
// with nil when the step is durable on a majority and can be read from this store; with ErrNotLeader if it is stored
// nowhere; or with ErrUnknown. After such a failure the group calls Machine.Resign. done must not block or call the
// group's Submit methods. The operations belong to the group until then.
func (g *Group) SubmitStep(ops, local []storage.Op, done func(error)) error {
	s := step{ops: ops, local: local, durability: storage.Deferred, size: encodedSize(ops), done: done}
	if s.size > maxStepBytes {
		return fmt.Errorf("%w: step of %d bytes, at most %d", storage.ErrTooLarge, s.size, maxStepBytes)
	}
	if len(ops) > 0 { // a committed step that every store refuses would stop the group for good
		if err := (&storage.Batch{Ops: ops}).Refusal(storage.Limits{}); err != nil {
			return err
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.writableLocked()
	if p == nil {
		return ErrNotLeader
	}
	g.addStepLocked(p, s)
	return nil
}

// writableLocked returns the proposer if the replica leads and its state allows writes, and otherwise nil.
func (g *Group) writableLocked() *proposer {
	if !g.position.state.May().Write {
		return nil
	}
	return g.proposer
}

func (g *Group) addStepLocked(p *proposer, s step) {
	p.waiting = append(p.waiting, s)
	p.waitingBytes += s.size
	p.pending++
	g.proposeLocked(p, smallEntryWindow)
}

// SubmitLocal writes a batch to this replica's store only, after all steps that were submitted before it; if one of
// them fails, so does the batch. It returns ErrNotLeader between the loss of leadership and the end of Machine.Resign.
// The rules for done are those of SubmitStep, but it may be called before SubmitLocal returns.
func (g *Group) SubmitLocal(batch *storage.Batch, done func(error)) error {
	s := step{local: batch.Ops, localOnly: true, durability: batch.Durability, done: done}
	if len(s.local) == 0 {
		s.durability = storage.Deferred
	}
	g.mu.Lock()
	if g.resigning && len(s.local) > 0 {
		g.mu.Unlock()
		return ErrNotLeader
	}
	if s.durability == storage.Deferred && len(s.local) > 0 {
		g.deferred.Add(1)
	}
	var w *writer
	switch p := g.proposer; {
	case g.following != nil:
		g.following = append(g.following, s)
	case p != nil && len(p.waiting) > 0:
		p.waiting = append(p.waiting, s)
		p.pending++
	case p != nil && len(p.proposed) > 0:
		last := &p.proposed[len(p.proposed)-1]
		last.steps = append(last.steps, s)
		p.pending++
	default:
		w = g.disk.Load().writer
		w.enqueue(s.durability, s.local, done)
	}
	g.mu.Unlock()
	if w != nil {
		w.send()
	}
	return nil
}

// Sync waits until everything that was submitted before is done, and batches of SubmitLocal are durable.
func (g *Group) Sync(ctx context.Context) error {
	done, deferred := make(chan error, 1), g.deferred.Load()
	if err := g.SubmitLocal(&storage.Batch{}, func(err error) { done <- err }); err != nil {
		return err
	}
	select {
	case err := <-done:
		if err == nil && g.synced.Load() < deferred {
			if err = g.options.Store.Sync(ctx); err == nil {
				g.synced.Store(deferred)
			}
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// proposeLocked turns waiting steps into entries. The library's queue is longer than entryWindow, so it does not block.
func (g *Group) proposeLocked(p *proposer, smallWindow int) {
	for len(p.waiting) > 0 && !p.paused && len(p.proposed) < entryWindow {
		if len(p.proposed) >= smallWindow && p.waitingBytes < entryBytes {
			g.limitGatheringLocked(p)
			return
		}
		if len(p.proposed) == 0 {
			p.since = time.Now()
		}
		p.number++
		steps := p.take()
		p.proposed = append(p.proposed, proposal{p.number, steps, time.Now()})
		p.instance.propose(encodeEntry(g.id, p.leaderEpoch, p.number, steps))
	}
}

// limitGatheringLocked has the waiting steps proposed if commits are slow and no entry follows soon; see gatherLimit.
func (g *Group) limitGatheringLocked(p *proposer) {
	if p.lastCommit <= slowCommit || p.gatherAfter != 0 {
		return
	}
	p.gatherAfter = p.number
	limit := min(p.lastCommit/entryWindow, gatherLimit)
	if p.gatherTimer == nil {
		p.gatherTimer = time.AfterFunc(limit, func() { g.endGathering(p) })
	} else {
		p.gatherTimer.Reset(limit)
	}
}

func (g *Group) endGathering(p *proposer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	window := smallEntryWindow
	if p.number == p.gatherAfter {
		window = entryWindow
	}
	p.gatherAfter = 0
	if g.proposer == p {
		g.proposeLocked(p, window)
	}
}

// take removes the steps of the next entry from the waiting ones. A secure erase begins an entry, so that the data it
// erases is in earlier entries, which can be erased too.
func (p *proposer) take() []step {
	n, size := 1, p.waiting[0].size
	for ; n < len(p.waiting); n++ {
		s := &p.waiting[n]
		if !s.localOnly && (size >= entryBytes || erases(s.ops)) {
			break
		}
		size += s.size
	}
	steps := p.waiting[:n:n]
	p.waiting = p.waiting[n:]
	p.waitingBytes -= size
	if len(p.waiting) == 0 {
		p.waiting = nil
	}
	return steps
}

func erases(ops []storage.Op) bool {
	for i := range ops {
		if ops[i].Erase {
			return true
		}
	}
	return false
}

// abandon fails all pending steps, behind the writes of the committed ones.
func (p *proposer) abandon(w *writer) {
	if open := p.rounds.end(); len(open) > 0 {
		w.enqueue(storage.Deferred, nil, func(error) { finishRequests(open, ErrUnknown) })
	}
	for _, proposed := range p.proposed {
		w.enqueue(storage.Deferred, nil, func(error) { finishSteps(proposed.steps, ErrUnknown) })
	}
	waiting := slices.Clip(p.waiting)
	w.enqueue(storage.Deferred, nil, func(error) { finishSteps(waiting, ErrNotLeader) })
	p.proposed = nil
	p.waiting = nil
	p.pending = 0
}

func finishSteps(steps []step, err error) {
	for i := range steps {
		if done := steps[i].done; done != nil {
			done(err)
		}
	}
}
