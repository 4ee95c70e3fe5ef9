package meta

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/sdk/storage"
)

// emptyStream is the machine of a stream's group that has no data.
type emptyStream struct{}

func (emptyStream) Follow([]storage.Op) error                     { return nil }
func (emptyStream) Lead()                                         {}
func (emptyStream) Resign(context.Context) error                  { return nil }
func (emptyStream) Reload(context.Context) error                  { return nil }
func (emptyStream) Serve(context.Context, []byte) ([]byte, error) { return nil, nil }

func (emptyStream) CatchUp(ctx context.Context, source consensus.Source) error {
	_, err := source.Cut(ctx, nil)
	return err
}

// openReplica does the controller's part for one holder of a stream.
func (c *testCluster) openReplica(server string, a *Assignment, setAside bool) *consensus.Group {
	c.t.Helper()
	o := c.servers[server].options
	session, opening := o.Store.Session()
	group, err := o.Node.OpenGroup(c.t.Context(), consensus.GroupOptions{
		ID: consensus.GroupID(a.ID), Name: a.Name, Store: session, StoreEpoch: opening.Epoch, Incarnation: 1,
		Bootstrap: a.BootstrapFor(consensus.Member{Server: server, Incarnation: 1}), Machine: emptyStream{},
		SetAside: setAside,
	})
	c.check(err)
	group.SetHolders(a.Holders())
	group.SetMembers(a.Members)
	group.Start()
	return group
}

// createGroup creates a stream on the named servers, and returns its replicas by server when they are current.
func (c *testCluster) createGroup(name, servers string) (*Assignment, map[string]*consensus.Group) {
	c.t.Helper()
	spec := stream(name, len(servers))
	for _, other := range without(letters(c.running()), letters(servers)...) {
		spec.Placement.Tags = append(spec.Placement.Tags, "!"+other)
	}
	a := c.assigned(c.servers["a"].Create(c.t.Context(), spec, ""))
	replicas := make(map[string]*consensus.Group)
	for _, server := range a.Members {
		replicas[server] = c.openReplica(server, a, false)
	}
	for _, r := range replicas {
		c.within(5*time.Second, "a current replica", func() bool { return r.Status().Current })
	}
	return a, replicas
}

// rescued describes the outcomes of a rescue.
func (c *testCluster) rescued(found []Rescue, err error) string {
	c.t.Helper()
	c.check(err)
	var lines []string
	for _, r := range found {
		line := fmt.Sprintf("%q from %q without %v", r.Stream, r.From, r.Offline)
		if r.Done {
			line += " done"
		}
		if r.Error != "" {
			line += " failed"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "; ")
}

func wantOutcome(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestRescueRestartsTheMetaGroupAndThenTheStreams(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, a := t.Context(), c.servers["a"]
		_, replicas := c.createGroup("WIDE", "abc")
		c.createGroup("AWAY", "bc")
		deleted, _ := c.createGroup("DELETED", "ab")
		c.assigned(a.Delete(ctx, deleted.ID))
		c.assigned(a.Create(ctx, stream("SINGLE", 1, "b"), ""))
		wantOutcome(t, c.rescued(a.Rescue(ctx, true)), "")
		_, err := a.RescueMeta(ctx)
		wantError(t, err, ErrHasLeader)

		c.stop("bc")
		pass(3 * time.Second)
		wantOutcome(t, c.rescued(a.Rescue(ctx, false)),
			`"" from "a" without [b c]; "AWAY" from "" without []; "WIDE" from "a" without [b c]`)
		wantOutcome(t, c.rescued(a.RescueOne(ctx, "", "", false)), `"" from "a" without [b c]`)
		_, err = a.RescueOne(ctx, "A", "WIDE", true)
		wantError(t, err, ErrNoLeader)
		_, err = a.ResumeWithoutVolumes(ctx, nil)
		wantError(t, err, ErrNoLeader)
		if a.Generation() != 0 || a.Leader() != "" || a.Obstacle() == nil {
			t.Fatalf("before the rescue, %q leads generation %d: %v", a.Leader(), a.Generation(), a.Obstacle())
		}

		wantOutcome(t, c.rescued(a.Rescue(ctx, true)),
			`"" from "a" without [b c] done; "AWAY" from "" without [] failed; "WIDE" from "a" without [b c] done`)
		if !a.Current() || a.Generation() == 0 || a.WitnessedFounding() || replicas["a"].Status().Leader != "a" {
			t.Errorf("after the rescue, the groups are %+v and %+v", a.Status(), replicas["a"].Status())
		}
		c.start("bc")
		c.awaitMembers()
	})
}

func TestOneStreamIsRescuedFromAnotherServer(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, a := t.Context(), c.servers["a"]
		one, chosen := c.createGroup("ONE", "bc")
		_, other := c.createGroup("OTHER", "bc")
		c.stop("c")
		pass(3 * time.Second)
		_, err := a.RescueOne(ctx, "A", "", true)
		wantText(t, err, `has no stream ""`)
		_, err = a.RescueOne(ctx, "", "ONE", true)
		wantText(t, err, `has no stream "ONE"`)
		wantOutcome(t, c.rescued(a.RescueOne(ctx, "", "", true)), "")
		wantOutcome(t, c.rescued(a.ResumeWithoutVolumes(ctx, []ID{one.ID})), "")
		wantOutcome(t, c.rescued(a.RescueOne(ctx, "A", "ONE", false)), `"ONE" from "b" without [c]`)
		wantOutcome(t, c.rescued(a.RescueOne(ctx, "A", "ONE", true)), `"ONE" from "b" without [c] done`)
		if chosen["b"].Status().Leader != "b" || other["b"].Status().Leader != "" {
			t.Errorf("the groups are %+v and %+v", chosen["b"].Status(), other["b"].Status())
		}

		c.routes.Isolate("b")
		_, err = a.Rescue(ctx, true)
		wantText(t, err, `asking server "b"`)
	})
}

func TestPairIsRestartedOnlyAfterItsDeadMemberWasDropped(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		const restarting = "Restarting a stream's group without its removed replica"
		created, replicas := c.createGroup("PAIR", "bc")
		c.stop("c")
		pass(4 * recoveryInterval)
		c.logged(0, restarting)

		shrunk := c.assigned(c.servers["a"].Update(t.Context(), created.ID, stream("PAIR", 1), ""))
		replicas["b"].SetMembers(shrunk.Members)
		pass(recoveryInterval - 10*time.Millisecond)
		c.logged(0, restarting)
		c.within(4*recoveryInterval, "the restart", func() bool { return replicas["b"].Status().Leading })
		pass(4 * recoveryInterval)
		c.logged(1, restarting)
	})
}

func TestOnlyPairsWhoseDeadMemberLeavesAndWasNeverAloneAreRestarted(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name             string
		keptByScaleDowns []string
		offline          []string
		want             string
	}{
		{"the leaving server is dead", []string{"n1"}, []string{"n2"}, "n2"},
		{"the member is dead", []string{"n1"}, []string{"n1"}, ""},
		{"both are dead", []string{"n1"}, []string{"n1", "n2"}, ""},
		{"none is dead", []string{"n1"}, nil, ""},
		{"no server leaves", nil, []string{"n2"}, ""},
		{"the dead one may have committed alone", []string{"n2", "n1"}, []string{"n2"}, ""},
	} {
		l := newLeader(t, "", "")
		a := l.streamOn("S", "n1 n2")
		for _, kept := range test.keptByScaleDowns {
			l.do(request{Op: opUpdate, ID: a.ID, Spec: stream("S", 2)})
			l.do(request{Op: opUpdate, ID: a.ID, Spec: stream("S", 1), Name: kept})
		}
		l.setOnline(false, test.offline...)
		if got := l.withDeadLeavers()[l.Get(a.ID)]; got != test.want {
			t.Errorf("%s: it drops %q", test.name, got)
		}
	}
}

func TestStreamResumesWithoutTheVolumeThatItWaitsFor(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		ctx, a := t.Context(), c.servers["a"]
		var ids []ID
		for _, name := range []string{"CHOSEN", "OTHER"} {
			created := c.assigned(a.Create(ctx, stream(name, 1, "b"), ""))
			c.openReplica("b", created, true)
			ids = append(ids, created.ID)
		}
		pass(5 * time.Second)
		found, err := a.ResumeWithoutVolumes(ctx, []ID{ids[0], {1}})
		wantOutcome(t, c.rescued(found, err), `"CHOSEN" from "b" without [] done`)
		found, err = a.Rescue(ctx, false)
		wantOutcome(t, c.rescued(found, err), `"OTHER" from "b" without []`)
		if len(found) == 1 && sorted(found[0].Volumes) != "b" {
			t.Errorf("it waits for the volumes of %v", found[0].Volumes)
		}
	})
}

func TestRescueReportsWhatAGroupWaitsFor(t *testing.T) {
	t.Parallel()
	type replica = consensus.ReplicaState
	whole := replica{Server: "a", LastTerm: 2, LastIndex: 9, Voters: letters("abc")}
	unwritable, standIn := whole, replica{Server: "c", SetAside: true, CannotVote: true}
	unwritable.Unwritable = "the disk is full"
	empty := replica{Server: "b", CannotVote: true}
	refuse := func(context.Context, string, ID) error { return errors.New("refused") }
	for _, test := range []struct {
		name     string
		replicas []replica
		holders  int
		restart  Restarter
		problem  string
		volumes  string
	}{
		{"the restart fails", []replica{whole}, 3, refuse, "refused", ""},
		{"a store takes no writes", []replica{unwritable}, 3, nil, "the disk is full", ""},
		{"and no restart is tried", []replica{unwritable}, 3, refuse, "the disk is full", ""},
		{"a stand-in and an empty replica", []replica{standIn, whole, empty}, 3, nil, "", "b c"},
		{"a voter is offline too", []replica{standIn, whole}, 2, nil, "", ""},
		{"another holder is offline too", []replica{standIn, whole, empty}, 4, nil, "", ""},
		{"no stand-in", []replica{{Server: "c", CannotVote: true}, whole, empty}, 3, nil, "", ""},
		{"a stand-in and a full disk", []replica{standIn, unwritable, empty}, 3, nil, "the disk is full", ""},
	} {
		found := RescueLost(t.Context(), []Surveyed{{Replicas: test.replicas, holders: test.holders}}, test.restart)
		if len(found) != 1 {
			t.Fatalf("%s: %+v", test.name, found)
		}
		r := found[0]
		namesProblem := strings.Contains(r.Error, test.problem) && (r.Error == "") == (test.problem == "")
		asksForRepair := (r.Repair != nil) == (test.problem == "the disk is full")
		if r.Done || r.From != "a" || !namesProblem || !asksForRepair || strings.Join(r.Volumes, " ") != test.volumes {
			t.Errorf("%s: %+v", test.name, r)
		}
	}
}
