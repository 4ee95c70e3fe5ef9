// Package recovery decides which replica may be trusted, and when a group is restarted from one. It has no clock, lock
// or I/O: package consensus reports the events, stores the state and enforces the rights.
//
// # States, events and rights
//
// A [State] has three independent parts. [State.After] changes it, and [State.May] gives its rights.
//
//	Data               entered by                                   apply, lead, write, be copied
//	Whole              founding, Repaired, Adopted(Provisionally)   yes
//	Behind             FellBehind or RolledBack, if Whole           no
//	Unreadable         LoadFailed, if Whole                         no
//	Diverged           StepFailed, HistoryLost, or a second fault   no
//	PartialUnreadable  CopyBegan, if Unreadable                     no
//	PartialDiverged    CopyBegan, if Diverged; Superseded           no
//	Partial            CopyBegan, if Behind; CopyAdvanced           no
//
//	History            entered by                                   vote
//	Continuous         Verified                                     freely
//	MayBeOld           Opened, Replaced                             after asking the servers that are up
//	PutBack            FoundPutBack                                 after hearing every voter's own store
//	SetAside           FoundSetAside                                it is no voter
//
//	Provisional        entered by                                   write
//	true               AdoptedProvisionally                         no
//	false              MajorityRejoined, Adopted                    if Whole
//
// The state is stored with the replica's position, so a restart grants no right. A copy inherits Provisional from its
// source, since it may be elected before a majority has rejoined.
//
// An unfinished copy has three states, because a restart must know whether to keep, repair or discard the old data
// until the source has answered. An empty replica is Diverged at index 0. Whether a state machine's memory matches its
// store is no part of the state, because a restart ends that doubt.
//
// # Stores that are set aside
//
// If a file store holds only replicas and is too damaged to open, its files are moved into a folder, and an empty store
// takes its place. The catalogue of logs then has an entry for each replica; see package setaside. The files may hold
// the only copy of a committed entry, so the empty stand-in does not count as a replica that has lost its data. One
// that has data while the entry exists was put back by an operator. The entry goes once the replica is neither.
// An empty replica also becomes a stand-in if a survey would restart its group from it, and the stream had messages.
//
// # Decisions
//
// [Decide] ranks the replicas: the latest generation, then finished copies before unfinished and empty ones, then the
// longest log, unless an [Extent] shows that another has stored more. The trigger says when a restart is allowed:
//
//	Survey          every holder has answered or is Gone, no leader can ever be elected, and no store that is set
//	                aside may hold more; the group is then provisional
//	PartnerDropped  the survivor is one of two voters, is whole, was not put back, and has read all its data
//	LastHolder      the replica is no stand-in
//	Operator        the online replicas cannot elect a leader, or a provisional one cannot regain a majority;
//	                but not while the leaderless group has a replica that cannot write
package recovery
