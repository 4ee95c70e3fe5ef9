package controller

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

func TestNextMove(t *testing.T) {
	t.Parallel()
	pending, turn := MoveOrder{Pending: true}, MoveOrder{Pending: true, Turn: true}
	for _, test := range []struct {
		name string
		want MoveOrder
		have MoveState
		next MoveAction
	}{
		{"a replica waits for its turn", pending, MoveState{Copyable: true}, Stay},
		{"it copies in its turn", turn, MoveState{Copyable: true}, StartCopy},
		{"not during a catch-up", turn, MoveState{}, Stay},
		{"not just after a failure", turn, MoveState{Copyable: true, Resting: true}, Stay},
		{"a follower switches", turn, MoveState{Phase: Copied, Spared: true}, Switch},
		{"not while the majority needs it", turn, MoveState{Phase: Copied}, Stay},
		{"a leader hands over first", turn, MoveState{Phase: Copied, Spared: true, Leads: true}, HandOver},
		{"the old copy goes before the report", turn, MoveState{Phase: Switched, InTarget: true, Current: true}, CleanUp},
		{"the turn lasts until the replica is current", turn, MoveState{InTarget: true}, Stay},
		{"then it reports", turn, MoveState{InTarget: true, Current: true}, Report},
		{"a replica that is there needs no turn", pending, MoveState{InTarget: true}, Report},
		{"a failure is reported", turn, MoveState{Phase: Failed}, Fail},
		{"a second edit ends the copy", turn, MoveState{Phase: Copying, Outdated: true}, CleanUp},
		{"so does the loss of the turn", pending, MoveState{Phase: Copied, Spared: true}, CleanUp},
		{"and a change of members", MoveOrder{Pending: true, Turn: true, Paused: true}, MoveState{Phase: Copying}, CleanUp},
		{"the engine moves a plain stream", turn, MoveState{Plain: true}, Redirect},
		{"a restored replica asks to move", MoveOrder{Named: true}, MoveState{}, Request},
		{"a migrated plain stream stays", MoveOrder{Named: true}, MoveState{Plain: true}, Stay},
		{"a changed default moves nothing", MoveOrder{}, MoveState{}, Stay},
	} {
		if got := NextMove(test.want, test.have); got != test.next {
			t.Errorf("%s: %v, want %v", test.name, got, test.next)
		}
	}
}

func TestNextTurn(t *testing.T) {
	t.Parallel()
	// Each server is a letter, and "a" leads.
	for _, test := range []struct{ name, members, done, offline, behind, turn, next string }{
		{name: "followers go first", members: "abc", next: "b"},
		{name: "one after the other", members: "abc", done: "b", next: "c"},
		{name: "the leader goes last", members: "abc", done: "bc", next: "a"},
		{name: "a server keeps its turn", members: "abc", turn: "c", behind: "c", next: "c"},
		{name: "a group of two moves", members: "ab", next: "b"},
		{name: "three wait for one that is offline", members: "abc", offline: "c", turn: "c"},
		{name: "one that is behind goes first", members: "abc", behind: "c", next: "c"},
		{name: "five go on without one", members: "abcde", offline: "b", turn: "b", next: "c"},
		{name: "but their leader waits for it", members: "abcde", offline: "b", done: "cde"},
	} {
		a := &meta.Assignment{
			Members:   strings.Split(test.members, ""),
			StoreMove: &meta.StoreMove{Done: strings.Split(test.done, ""), Turn: test.turn},
		}
		var members []consensus.MemberStatus
		for _, name := range a.Members {
			online := !strings.Contains(test.offline, name)
			members = append(members, consensus.MemberStatus{
				Server: name, Voter: true, Online: online,
				Current: online && !strings.Contains(test.behind, name),
			})
		}
		if got := NextTurn(a, "a", members); got != test.next {
			t.Errorf("%s: %q, want %q", test.name, got, test.next)
		}
	}
}
