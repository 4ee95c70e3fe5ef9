package controller

import (
	"slices"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// MoveOrder is what an assignment asks of the store of one member's copy.
type MoveOrder struct {
	Paused  bool // the members are changing, or the assignment is not confirmed
	Pending bool // a move waits for this server's report
	Turn    bool // this server may move now
	Named   bool // the stream names a store that this server has
}

// MovePhase says how far an attempt to move a replica has come.
type MovePhase uint8

// The phases.
const (
	Idle     MovePhase = iota
	Copying            // the messages are being copied
	Copied             // the copy lacks few of them
	Failed             // the attempt has failed, and is not cleaned up
	Switched           // the replica is in the new store, and the old copy is not deleted
)

// MoveState is what a server has done about the store of a copy that it serves.
type MoveState struct {
	Plain    bool // the copy is not a replica, so the engine moves it
	InTarget bool // it is in the wanted store, and the engine is not moving it
	Phase    MovePhase
	Outdated bool // the attempt belongs to an earlier request
	Resting  bool // an attempt has failed recently

	// The rest describes a replica.
	Copyable bool // no catch-up is rewriting it
	Current  bool
	Leads    bool
	Spared   bool // closing it costs the group nothing that can be avoided; see canSpare
}

// MoveAction is one step towards the wanted store.
type MoveAction uint8

// The actions.
const (
	Stay      MoveAction = iota
	Request              // ask for a move, because the replica is in another store than the stream names
	Redirect             // have the engine move the plain stream, and report its failures
	StartCopy            // begin to copy the messages
	HandOver             // pass the leadership on
	Switch               // close the replica, complete the copy, and open that
	CleanUp              // end the attempt, and delete the copy that is stale
	Fail                 // clean up, report the failure, and rest
	Report               // report that the copy is in the wanted store
)

var moveActionNames = [...]string{
	"Stay", "Request", "Redirect", "StartCopy", "HandOver", "Switch", "CleanUp", "Fail", "Report",
}

func (a MoveAction) String() string { return moveActionNames[a] }

// NextMove returns the one action that brings a copy closer to the store of its assignment.
func NextMove(want MoveOrder, have MoveState) MoveAction {
	mayMove := want.Pending && want.Turn && !want.Paused
	switch {
	case have.Phase == Switched, have.Phase != Idle && (have.Outdated || !mayMove):
		return CleanUp
	case want.Paused:
		return Stay
	case !want.Pending && want.Named && !have.InTarget && !have.Plain: // as after a restore of the server
		return Request
	case want.Pending && have.InTarget && (have.Plain || have.Current || !want.Turn):
		return Report
	case !mayMove || have.InTarget:
		return Stay
	case have.Plain:
		return Redirect
	}
	return nextInTurn(have)
}

func nextInTurn(have MoveState) MoveAction {
	switch {
	case have.Phase == Idle && have.Copyable && !have.Resting:
		return StartCopy
	case have.Phase == Failed:
		return Fail
	case have.Phase != Copied || !have.Spared:
		return Stay
	case have.Leads:
		return HandOver
	}
	return Switch
}

// NextTurn returns the server that should move now, or "". members is the group as its leader sees it.
//
// A server keeps its turn while it is online, also after a failure, so that a store that does not work stops the move
// at the first replica.
func NextTurn(a *meta.Assignment, leader string, members []consensus.MemberStatus) string {
	unmoved := a.Unmoved()
	current := func(m consensus.MemberStatus) bool { return m.Current }
	next := ""
	for _, m := range members {
		switch {
		case !m.Online || !slices.Contains(unmoved, m.Server):
		case m.Server == a.StoreMove.Turn:
			return m.Server
		case next != "" || m.Server == leader && len(unmoved) > 1:
		case canSpare(members, m.Server, current):
			next = m.Server
		}
	}
	return next
}

// canSpare reports whether a group can do without a server's replica for a moment: its other working voters are a
// majority, or else they all work, as in a group of two.
func canSpare(members []consensus.MemberStatus, server string, works func(consensus.MemberStatus) bool) bool {
	var voters, others, working int
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if m.Server == server {
			continue
		}
		others++
		if works(m) {
			working++
		}
	}
	return working > voters/2 || working == others
}
