package consensus

import "github.com/trellismq/trellis/plugins/streams/replication/internal/invariant"

// Mistakes for Options.Mistakes. Each switches one safety measure off.
const (
	AnswerBeforeSync       invariant.Mistake = "a follower answers before its log is durable"
	UncappedCommit         invariant.Mistake = "the commit index that a leader sends is not capped"
	AcknowledgeBeforeSync  invariant.Mistake = "a leader reports a step done before its own log is durable"
	NoEpochCheck           invariant.Mistake = "an entry applies whatever its epoch and number"
	SplitVote              invariant.Mistake = "the term and the candidate of a vote are written separately"
	FounderSkipsProbation  invariant.Mistake = "a founder without state votes without asking the other servers"
	IgnoresWitnesses       invariant.Mistake = "a replica on probation votes whatever its witnesses know"
	ConfirmWithoutMajority invariant.Mistake = "a leader confirms its leadership without asking"
	VoteDuringLease        invariant.Mistake = "a follower votes although it has promised to wait"
	EndlessLease           invariant.Mistake = "a leader's lease does not end"
)
