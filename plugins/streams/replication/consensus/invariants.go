package consensus

import "github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"

// These functions assert the invariants of doc.go, whose numbers they give. They do nothing in a release build. A check
// that holds only within a term tests last whether the term has ended. One that a planted mistake breaks stands back,
// so that the simulation's own checks are put to the test.

// assertCommitted checks that a majority has confirmed an entry that its leader applies (1), and that the entry is the
// oldest proposal (2).
func (in *instance) assertCommitted(p *proposer, index, number uint64) {
	if !invariant.Enabled || in.group.node.mistakes.Has(NoEpochCheck) {
		return
	}
	g := in.group
	g.mu.Lock()
	oldest := len(p.proposed) > 0 && p.proposed[0].number == number
	g.mu.Unlock()
	invariant.Check(oldest, "entry %d has number %d, which is not that of the oldest proposal", index, number)
	members := in.disk.log.latest()
	confirmed := members.hasQuorum(func(m Member) bool { return m == in.self || in.progressOf(m).match >= index })
	invariant.Check(confirmed || members.index > index || !in.leads(p.term), "no majority has entry %d", index)
}

// assertAdvances checks that entries apply in order, and once (2).
func assertAdvances(at *position, index, term uint64) {
	if invariant.Enabled {
		invariant.Check(index > at.index, "entry %d of term %d is applied after entry %d", index, term, at.index)
	}
}

// assertWrittenBehind checks that an entry is durable when its steps are reported done (1, 3).
func (in *instance) assertWrittenBehind(index uint64) {
	if invariant.Enabled {
		durable := in.disk.log.durableIndex()
		invariant.Check(durable >= index || in.ctx.Err() != nil, "entry %d is done, and %d is durable", index, durable)
	}
}

// assertDurable checks that a follower confirms only what is durable (3).
func (in *instance) assertDurable(r request, answer *frame) {
	if !invariant.Enabled || !answer.success || in.group.node.mistakes.Has(AnswerBeforeSync) {
		return
	}
	durable := in.disk.log.durableIndex()
	invariant.Check(durable >= r.end || in.raft().CurrentTerm() != answer.term || in.ctx.Err() != nil,
		"entry %d is confirmed, and %d is durable", r.end, durable)
}

// assertCapped checks the commit index of an append (3).
func (in *instance) assertCapped(f *frame) {
	if !invariant.Enabled || in.group.node.mistakes.Has(UncappedCommit) {
		return
	}
	durable := in.disk.log.durableIndex()
	invariant.Check(f.commit <= min(f.end(), durable) || !in.leads(f.term),
		"an append up to %d commits %d, and %d is durable", f.end(), f.commit, durable)
}

// assertKeepsPromises checks that a member's term never falls, and that it votes once in a term (4, 5).
func (s *voteStore) assertKeepsPromises(before, after *vote) {
	if !invariant.Enabled || before.incarnation != after.incarnation || s.mistakes.Has(SplitVote) {
		return
	}
	sameVote := after.votedTerm == before.votedTerm && after.votedFor == before.votedFor
	invariant.Check(after.term >= before.term && (after.votedTerm > before.votedTerm || sameVote),
		"the vote %+v follows %+v", *after, *before)
}
