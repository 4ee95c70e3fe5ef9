package controller

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestNext(t *testing.T) {
	t.Parallel()
	with := func(a Assignment, change func(*Assignment)) Assignment {
		change(&a)
		return a
	}
	var (
		single    = Assignment{Role: meta.Member, Trust: Confirmed, Current: true, Origin: ThisServer, Lineage: 1}
		created   = Assignment{Role: meta.Member, Trust: Confirmed, Current: true, Replicated: true, NewGroup: true}
		inherited = with(created, func(a *Assignment) { a.NewGroup = false })
		scaledUp  = with(single, func(a *Assignment) { a.Replicated = true })
		scaling   = with(scaledUp, func(a *Assignment) { a.Changing = true })
		justAsked = with(scaling, func(a *Assignment) { a.NewGroup = true })
		joining   = with(justAsked, func(a *Assignment) { a.Origin = OtherServer })
		obsolete  = with(created, func(a *Assignment) { a.Role = meta.Obsolete })

		nothing, plain = LocalState{}, LocalState{Data: Plain}
		earlier        = LocalState{Data: Running}
	)
	for _, test := range []struct {
		name string
		want Assignment
		have LocalState
		next Action
	}{
		{"the assignments come from the store", with(single, func(a *Assignment) { a.Trust = Unknown }), plain, Wait},
		{"a new stream with one replica", single, nothing, Create},
		{"its only copy was set aside", single, LocalState{SetAside: true}, Join},
		{"its replacement waits", single, LocalState{Data: Running, Lineage: 1, Stuck: true, SetAside: true}, Shrink},
		{"a stream with one replica", single, plain, Serve},
		{"a new replicated stream", created, nothing, Found},
		{"a stream from before the start, without data", inherited, nothing, Join},
		{"a scale-up while the origin runs", justAsked, plain, Found},
		{"a scale-up from before the origin's start", scaling, plain, Offer},
		{"a plain copy of a stream that has been scaled up", scaledUp, plain, Offer},
		{"a plain copy on another server than the origin", joining, plain, Join},
		{"a conversion that was interrupted", single, LocalState{Data: Bare}, Offer},
		{"a stored replica", inherited, LocalState{Data: Stored}, Open},
		{"a running replica", inherited, LocalState{Data: Running}, Replicate},
		{"a replica of an earlier group", scaledUp, LocalState{Data: Stored}, Join},
		{"an open replica of an earlier group", joining, earlier, Close},
		{"the origin's earlier group may have the only copy", scaling, LocalState{Data: Stored}, Open},
		{"the last replica has not become the leader", single, earlier, Shrink},
		{"the last replica leads", single, LocalState{Data: Running, LeadsAlone: true}, Localize},
		{"the last replica cannot lead", single, LocalState{Data: Running, Stuck: true}, Rescue},
		{"an obsolete copy", obsolete, plain, Delete},
		{"a deleted copy", obsolete, nothing, Release},
		{"an obsolete copy without a leader", with(obsolete, func(a *Assignment) { a.Current = false }), plain, Suspend},
		{"a copy that is not assigned", with(created, func(a *Assignment) { a.Role = meta.Unrelated }), plain, Abandon},
		{"a removed server", with(single, func(a *Assignment) { a.Removed = true }), plain, Close},
	} {
		if got := Next(test.want, test.have); got != test.next {
			t.Errorf("%s: %v, want %v", test.name, got, test.next)
		}
	}
}

func TestNextNeverRisksData(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		upTo := func(most uint8, name string) uint8 { return rapid.Uint8Max(most).Draw(t, name) }
		flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
		want := Assignment{
			Role: meta.Role(upTo(3, "role")), Trust: Trust(upTo(2, "trust")), Current: flag("current"),
			Removed: flag("removed"), Replicated: flag("replicated"), Lineage: uint64(upTo(2, "lineage")),
			Changing: flag("changing"), Origin: Origin(upTo(2, "origin")), NewGroup: flag("new group"),
		}
		have := LocalState{
			Data: Data(upTo(4, "data")), Lineage: uint64(upTo(2, "stored lineage")), LeadsAlone: flag("alone"),
			Stuck: flag("stuck"),
		}
		safe := true
		action := Next(want, have)
		switch action {
		case Delete, Release:
			safe = want.Role == meta.Obsolete && want.Trust == Confirmed && want.Current
		case Found:
			safe = want.NewGroup && (have.Data == NoData || want.Origin == ThisServer)
		case Create, Serve:
			safe = !want.Replicated
		case Rescue:
			safe = want.Trust == Confirmed && (!want.Replicated || have.Lineage != want.Lineage)
		}
		if !safe {
			t.Fatalf("%v for %+v with %+v", action, want, have)
		}
	})
}
