package controller

import (
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Trust says how far a server may rely on the assignments that it knows.
type Trust uint8

// The degrees of trust.
const (
	// Unknown assignments come from the server's own store, and are not acted on.
	Unknown Trust = iota
	// Unconfirmed assignments are served, but may be out of date.
	Unconfirmed
	// Confirmed assignments include every change that was committed before the server started.
	Confirmed
)

// Assignment is what the cluster wants of one server's copy.
type Assignment struct {
	Role    meta.Role
	Trust   Trust
	Current bool // the server is in contact with the leader that decides the assignments
	Removed bool // the server was removed from the cluster

	Replicated bool   // the stream needs a group
	Lineage    uint64 // of that group
	Changing   bool   // its members are changing
	Origin     Origin
	// NewGroup is set if the group cannot have run before this server started, and this server has not founded it yet.
	NewGroup bool
}

// Origin says where the data of a group comes from.
type Origin uint8

// The origins.
const (
	NoOrigin    Origin = iota // the stream was created with its group
	ThisServer                // it holds the stream alone, or last did
	OtherServer               // another one last held the stream alone
)

// Data is the form in which a server has a stream.
type Data uint8

// The forms of data.
const (
	NoData  Data = iota
	Plain        // a stream of the engine that is not replicated
	Bare         // a stored replica without Raft state, as a crash leaves it during a conversion
	Stored       // a replica that is not open
	Running      // an open replica
)

// LocalState is what a server has of a stream.
type LocalState struct {
	Data    Data
	Lineage uint64 // of a stored or running replica
	// SetAside says that the last copy is in a damaged store, so an empty one must not take its place.
	SetAside bool
	// Better says that a stored replica has messages that the copy from which the stream was restored lacked.
	Better bool
	// The rest describes a running replica whose group must end.
	LeadsAlone bool // it is the leader and the only member
	Stuck      bool // it has waited in vain to become the leader
}

// planAlone decides whether the replica on a server may restart its group as the only holder.
func (s LocalState) planAlone(server string) recovery.Plan {
	return recovery.Decide([]recovery.Replica{{Server: server, SetAside: s.SetAside}}, recovery.LastHolder)
}

// Action is one step towards an assignment.
type Action uint8

// The actions.
const (
	Wait    Action = iota
	Suspend        // stop serving until the order to delete is known to be current
	Delete         // delete the data
	Release        // report that the data is deleted
	Close          // stop serving and replicating, and keep the data
	Abandon        // close, and make the data a stray

	Create // create an empty plain stream
	Serve  // serve the plain stream

	Found     // open a replica as a founding voter of a new group
	Offer     // open a replica without a vote, whose data starts the group if no server has one
	Join      // open a replica without a vote, whose data does not count
	Open      // open the stored replica in its own lineage
	Replicate // steer the group to the assigned members, and serve the replica

	Shrink   // steer the group to this server alone
	Rescue   // restart the group from this replica
	Localize // end the group, and make the replica a plain stream
)

var actionNames = [...]string{
	"Wait", "Suspend", "Delete", "Release", "Close", "Abandon", "Create", "Serve", "Found", "Offer", "Join", "Open",
	"Replicate", "Shrink", "Rescue", "Localize",
}

func (a Action) String() string { return actionNames[a] }

// Next returns the one action that brings a local copy closer to its assignment.
func Next(want Assignment, have LocalState) Action {
	switch {
	case want.Trust == Unknown:
		return Wait
	case want.Role == meta.Obsolete:
		return nextForObsolete(want, have)
	case want.Removed:
		return Close
	case want.Role == meta.Unrelated, have.Better:
		return Abandon
	case have.Data == Stored && want.supersedes(have.Lineage):
		return Join
	case have.Data == Stored:
		return Open
	case have.Data == Running:
		return nextForRunning(want, have)
	case have.SetAside:
		return Join
	}
	return nextWithoutGroup(want, have.Data)
}

func nextForObsolete(want Assignment, have LocalState) Action {
	switch {
	case want.Trust != Confirmed || !want.Current:
		return Suspend
	case have.Data != NoData:
		return Delete
	}
	return Release
}

// nextWithoutGroup decides for a copy that has no Raft state.
func nextWithoutGroup(want Assignment, data Data) Action {
	switch {
	case !want.Replicated && data == NoData:
		return Create
	case !want.Replicated && data == Plain:
		return Serve
	case want.NewGroup && (data == NoData || data == Plain && want.Origin == ThisServer):
		return Found
	case data == NoData || want.Changing && want.Origin == OtherServer:
		return Join
	}
	return Offer
}

func nextForRunning(want Assignment, have LocalState) Action {
	switch {
	case want.Replicated && have.Lineage == want.Lineage:
		return Replicate
	case want.supersedes(have.Lineage):
		return Close
	case have.LeadsAlone:
		return Localize
	case have.Stuck && want.Trust == Confirmed && have.planAlone("").Action == recovery.Restart:
		return Rescue
	}
	return Shrink
}

// supersedes reports whether the data of an earlier lineage has passed to a later group, or to another server. If not,
// a replica of that lineage must end its own group first, because its log may hold the latest messages.
func (a Assignment) supersedes(lineage uint64) bool {
	mayHaveOnlyCopy := a.Origin == ThisServer && (a.Changing || !a.Replicated)
	return lineage < a.Lineage && !mayHaveOnlyCopy
}
