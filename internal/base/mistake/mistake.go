package mistake

// Mistake names a fault that can be planted.
type Mistake string

// Each of these switches one safety measure off.
const (
	MissingIsLost      Mistake = "an absent object counts as lost"
	RefusesUnconfirmed Mistake = "a former leader refuses publishes"
	SilenceIsDamage    Mistake = "a replica that does not answer counts as damaged"
	ShrinksUnverified  Mistake = "replicas are deleted before the remaining one is read"
	ForgetsSetAside    Mistake = "a store that was set aside counts as empty"
	IgnoresPartialCopy Mistake = "a rescue ignores an unfinished copy"
	TrustsUpload       Mistake = "an upload is not read back"
	RaftLogIsForeign   Mistake = "an unlisted Raft log makes a store look like another"
	QueueLosesMessage  Mistake = "a leader queue that finds no leader loses a message"
)
