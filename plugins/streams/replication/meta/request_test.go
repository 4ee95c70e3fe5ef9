package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func namesOf(list []*Assignment) string {
	var names []string
	for _, a := range list {
		names = append(names, a.Name)
	}
	return strings.Join(names, " ")
}

func TestChangeIsVisibleOnAFollowerWhenItsRequestReturns(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, s := t.Context(), c.servers["c"]
		c.routes.SetDelay("c", 20*time.Millisecond)
		orders := Spec{Account: "A", Name: "ORDERS", Replicas: 1, Subjects: []string{"orders.>"}}
		created := c.assigned(s.Create(ctx, orders, "A"))
		if got := s.Lookup("A", "ORDERS"); got == nil || got.ID != created.ID || namesOf(s.List("A")) != "ORDERS" {
			t.Fatalf("after the creation: %+v", got)
		}
		c.assigned(s.Create(ctx, Spec{Account: "B", Name: "OTHER", Replicas: 1}, ""))
		c.assigned(s.Create(ctx, stream("EVENTS", 1), ""))
		if namesOf(s.List("A")) != "EVENTS ORDERS" || namesOf(s.All()) != "ORDERS OTHER EVENTS" ||
			len(s.Unsorted("A")) != 2 || sorted(s.Accounts()) != "A B" || s.Index("C") != nil {
			t.Errorf("A has %q of %q, in the accounts %v", namesOf(s.List("A")), namesOf(s.All()), s.Accounts())
		}
		if s.Index("A") != s.Index(created.Account) {
			t.Error("an unchanged account is sorted for each listing")
		}
		for _, test := range [][3]string{{"A", "orders.eu", "ORDERS"}, {"A", "other", ""}, {"C", "orders.eu", ""}} {
			if got := s.Capturing(test[0], []byte(test[1])); got != test[2] {
				t.Errorf("%q captures %s of account %s", got, test[1], test[0])
			}
		}
		wantError(t, s.Conflict(orders, ID{1}), ErrNameInUse)
		c.check(s.Conflict(orders, created.ID))

		c.assigned(s.Delete(ctx, created.ID))
		if s.Lookup("A", "ORDERS") != nil || !s.Get(created.ID).Deleted || !s.Disowns(created.ID) ||
			namesOf(s.List("A")) != "EVENTS" || s.Capturing("A", []byte("orders.eu")) != "" {
			t.Errorf("after the deletion: %+v", s.Get(created.ID))
		}

		other := c.assigned(c.servers["a"].Create(ctx, stream("LATER", 1), ""))
		c.check(s.Barrier(ctx))
		if s.Get(other.ID) == nil {
			t.Error("a change from before the barrier is missing")
		}
	})
}

func TestFollowerCanAskForEachChangeOfMembers(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, s := t.Context(), c.servers["c"]
		expect := func(want string, a *Assignment) *Assignment {
			t.Helper()
			if got := where(a); got != want {
				t.Fatalf("the stream is on %q, want %q", got, want)
			}
			return a
		}
		id := expect("c", c.assigned(s.Adopt(ctx, stream("S", 3), ID{1}, time.Now()))).ID
		c.logged(1, "A stream has joined the cluster")
		a := expect("b, moving, leaving c", c.assigned(s.ReplacePeer(ctx, id, "c", "b")))
		a = expect("c, moving, leaving b", c.assigned(s.CancelChange(ctx, a, []byte("old"))))
		c.check(s.Converged(ctx, a))
		expect("c", s.Get(id))
		c.check(s.Converged(ctx, c.assigned(s.Move(ctx, id, "", "a"))))
		expect("a", s.Get(id))
		c.check(s.Converged(ctx, c.assigned(s.Place(ctx, id, stream("S", 2), []string{"b", "c"}))))
		expect("b c", s.Get(id))
		c.check(s.Converged(ctx, c.assigned(s.Update(ctx, id, stream("S", 1), "c"))))
		expect("c", s.Get(id))

		adoption := Adoption{From: "c", Compared: []string{"b"}, Replicas: 2}
		expect("b c, scaling", c.assigned(s.AdoptCopy(ctx, stream("COPY", 2), ID{2}, time.Now(), adoption)))
	})
}

func TestEvacuationMovesMoreStreamsThanFitOneStep(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.servers["b"]
		for i := range byte(2*maxStepPlaced + 1) {
			c.assigned(b.Adopt(t.Context(), stream(fmt.Sprint("S", i), 1), ID{i}, time.Now()))
		}
		wantError(t, b.EvacuateServer(t.Context(), "nobody"), ErrUnknownServer)
		c.check(b.EvacuateServer(t.Context(), "b"))
		steps := make(map[uint64]bool)
		for _, a := range b.All() {
			steps[a.Revision] = true
			if a.Role("a") != Member || a.Role("b") != Leaving {
				t.Errorf("%s is on %s", a.Name, where(a))
			}
		}
		if len(steps) != 3 {
			t.Errorf("it took %d steps", len(steps))
		}
	})
}

func TestRefusalsKeepTheirIdentityWhenTheyAreForwarded(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		ctx := t.Context()
		existing := c.assigned(c.servers["a"].Create(ctx, stream("S", 1), ""))
		for name, s := range c.servers {
			a, err := s.Create(ctx, stream("S", 2), "")
			if !errors.Is(err, ErrNameInUse) || a == nil || a.ID != existing.ID {
				t.Errorf("%s: the same name gives %+v, %v", name, a, err)
			}
			a, err = s.Create(ctx, Spec{Account: "A", Name: "L", Replicas: 1, Config: make([]byte, maxRecordBytes)}, "")
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "and the limit is") || a != nil {
				t.Errorf("%s: a large configuration gives an assignment: %v, and %v", name, a != nil, err)
			}
			_, err = s.Create(ctx, stream("T", 1, "ssd"), "")
			if why, ok := errors.AsType[*PlacementError](err); !ok || sorted(why.MissingTags) != "ssd" {
				t.Errorf("%s: a missing tag gives %v", name, err)
			}
			wantError(t, s.StepDown(ctx, "a", Placement{}), StepDownError(`preferred server "a" is already leader`))
			_, err = s.Delete(ctx, ID{1})
			wantError(t, err, ErrNotFound)
		}
		if all := c.servers["b"].All(); len(all) != 1 || all[0].Revision != existing.Revision {
			t.Errorf("the refusals have left %q", namesOf(all))
		}
	})
}

func TestMalformedMessagesOfAnotherServerAreRefused(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		stranger, id := c.puppet("c"), c.servers["a"].ID()
		c.within(2*time.Second, "the links", func() bool { return stranger.Up("a") && stranger.Up("b") })
		for _, test := range []struct {
			to      string
			request any
			want    error
		}{
			{"a", "text", ErrInvalid},
			{"a", map[string]string{"id": "01"}, ErrInvalid},
			{"a", request{ClusterID: id, Op: "of a later release"}, ErrInvalid},
			{"a", request{ClusterID: ID{1}, Op: opCreate, Spec: stream("S", 1)}, ErrNoLeader},
			{"b", request{ClusterID: id, Op: opCreate, Spec: stream("S", 1)}, ErrNoLeader},
			{"b", request{ClusterID: id, Op: opStepDown}, ErrNoLeader},
			{"a", request{ClusterID: id, Op: opAdopt, ID: ID{1}, Spec: stream("S", 1)}, ErrUnknownServer},
		} {
			body, err := stranger.Call(t.Context(), test.to, requestMethod, encoded(test.request))
			var r response
			c.check(errors.Join(err, json.Unmarshal(body, &r)))
			if r.Error == nil || !errors.Is(r.Error.unpack(), test.want) {
				t.Errorf("%s answers %s with %s", test.to, encoded(test.request), body)
			}
		}
		stranger.Notify("a", statusMethod, []byte(`{"info": {"name": "c"}, "start": "text"}`))
		stranger.Notify("a", statusMethod, fromThisRelease(status{ClusterID: id, Info: ServerInfo{Name: "b"}}))
		stranger.Notify("a", usageMethod, []byte("{"))
		_, err := stranger.Call(t.Context(), "a", rescueMethod, []byte("no group"))
		wantText(t, err, "the replica is gone")
		c.logged(2, "Ignoring a malformed status")
		c.logged(1, "Ignoring a malformed usage report")
		if a := c.servers["a"]; len(a.All()) > 0 || a.online() != "ab" {
			t.Errorf("a has %v on %q", a.All(), a.online())
		}
	})
}

func TestPreconditionSeesAllEarlierChangesAndIsNotForwarded(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a, errLimit := c.servers["a"], errors.New("the account has its two streams")
		belowLimit := func() error {
			if len(a.List("A")) >= 2 {
				return errLimit
			}
			return nil
		}
		_, err := c.servers["b"].Create(t.Context(), stream("S", 1), "", belowLimit)
		wantError(t, err, ErrNotLeader)
		var creations sync.WaitGroup
		for i := range 5 {
			creations.Go(func() {
				if _, err := a.Create(t.Context(), stream(fmt.Sprint("S", i), 1), "", belowLimit); err != nil {
					wantError(t, err, errLimit)
				}
			})
		}
		creations.Wait()
		if got := a.List("A"); len(got) != 2 {
			t.Errorf("the account has %q", namesOf(got))
		}
	})
}

func TestChangeWhoseCallerHasGivenUpStillPrecedesTheNext(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a := c.servers["a"]
		c.routes.SetDelay("b", 100*time.Millisecond)
		impatiently := func(name string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			_, err := a.Create(ctx, stream(name, 1), "")
			return err
		}
		wantError(t, impatiently("S"), ErrUnknown)
		wantError(t, impatiently("UNDECIDED"), ErrNoLeader)
		_, err := a.Create(t.Context(), stream("S", 1), "")
		wantError(t, err, ErrNameInUse)
		if got := namesOf(a.All()); got != "S" {
			t.Errorf("the streams are %q", got)
		}
	})
}

func TestLeaderThatIsCutOffGivesNoAnswerOfItsOwn(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"EXISTING": ErrNoLeader, "NEW": ErrUnknown} {
		t.Run(name, func(t *testing.T) {
			inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
				a, b := c.servers["a"], c.servers["b"]
				c.assigned(a.Create(t.Context(), stream("EXISTING", 1), ""))
				c.routes.Isolate("a")
				var forwarded sync.WaitGroup
				forwarded.Go(func() { wantError(t, b.Barrier(t.Context()), ErrUnknown) })
				_, err := a.Create(t.Context(), stream(name, 1), "")
				wantError(t, err, want)
				forwarded.Wait()
				pass(time.Second)
				if a.Leader() != "" || a.Current() || b.Leader() != "" || b.Current() || len(a.All()) != 1 {
					t.Errorf("a follows %q with %q, and b follows %q", a.Leader(), namesOf(a.All()), b.Leader())
				}
				c.logged(2, "no metadata leader")
			})
		})
	}
}

func TestRequestWaitsBrieflyForAnElection(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		pass(5 * time.Second)
		c.stop("a")
		b := c.servers["b"]
		c.soon("the loss of the link", func() bool { return b.online() == "bc" })
		c.assigned(b.Create(t.Context(), stream("S", 1), ""))

		c.stop("c")
		c.within(5*time.Second, "the loss of the leader", func() bool { return b.Leader() == "" })
		for _, patience := range []time.Duration{time.Second, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			began := time.Now()
			wantError(t, b.Barrier(ctx), ErrNoLeader)
			cancel()
			if took := time.Since(began); took != min(patience, leaderWait) {
				t.Errorf("a caller with %v has waited for %v", patience, took)
			}
		}
	})
}

func TestStepDownsVisitAllServers(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		s := c.servers["b"]
		var leaders string
		for _, placement := range []Placement{{}, {}, {}, {Tags: []string{"c"}}} {
			c.check(s.StepDown(t.Context(), "", placement))
			c.awaitMembers()
			leaders += s.Leader()
		}
		if leaders != "bcac" {
			t.Errorf("the leaders were %q", leaders)
		}
	})
}

func TestLeaderHandsOverToAServerThatAnswersAndStays(t *testing.T) {
	inFoundedCluster(t, "abcde", func(t *testing.T, c *testCluster) {
		a := c.servers["a"]
		c.servers["b"].HandOver(t.Context())
		c.servers["c"].UpdateSelf(func(s *ServerInfo) { s.LameDuck = true })
		c.soon("the update", func() bool { return a.Servers()[2].LameDuck })
		if !a.IsLeader() {
			t.Fatal("a follower has handed over")
		}
		c.routes.Isolate("b")
		c.routes.SetDelay("d", 20*time.Millisecond)
		c.routes.SetDelay("e", 5*time.Millisecond)
		began := time.Now()
		a.HandOver(t.Context())
		took := time.Since(began)
		c.soon("the new leader", func() bool { return a.Leader() == "e" })
		if took > 500*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

func TestSuccessors(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "ssd", "", "ssd", "ssd@B", "ssd", "ssd")
	l.peers["n5"].member = false
	l.change("n6", func(s *ServerInfo) { s.LameDuck = true })
	all := []string{"n1", "n2", "n3", "n4", "n5", "n6"}
	for _, test := range []struct {
		name       string
		candidates []string
		preferred  string
		placement  Placement
		want       string
	}{
		{"the ring begins behind the leader", all, "", Placement{}, "n4 n1 n2"},
		{"only candidates", []string{"n2", "n3"}, "", Placement{}, "n2"},
		{"a cluster", all, "", Placement{Cluster: "A"}, "n1 n2"},
		{"a tag", all, "", Placement{Tags: []string{"SSD"}}, "n4 n1"},
		{"an excluded tag", all, "", Placement{Tags: []string{"!ssd"}}, "n2"},
		{"a cluster and a tag", all, "", Placement{Cluster: "A", Tags: []string{"ssd"}}, "n1"},
		{"the preferred one first", all, "n2", Placement{}, "n2 n4 n1"},
		{"even against the placement", all, "n2", Placement{Cluster: "B"}, "n2 n4"},
		{"even a lame duck", all, "n6", Placement{}, "n6 n4 n1 n2"},
		{"but not while it is offline", all, "n5", Placement{}, "n4 n1 n2"},
		{"the preferred one is unknown", all[:3], "n4", Placement{}, `preferred server "n4" not known`},
		{"the preferred one leads", all, "n3", Placement{}, `preferred server "n3" is already leader`},
		{"it leads, and is no candidate", all[:2], "n3", Placement{}, `preferred server "n3" is already leader`},
		{"nobody", all, "", Placement{Cluster: "C"}, "no replacement peer connected"},
	} {
		successors, err := l.Successors("n3", test.candidates, test.preferred, test.placement)
		got := strings.Join(successors, " ")
		if refusal, ok := errors.AsType[StepDownError](err); ok {
			got = refusal.Error()
		}
		if got != test.want {
			t.Errorf("%s: got %q, %v; want %q", test.name, got, err, test.want)
		}
	}
}

func TestDeploymentIsReplacedOnlyAtItsRevision(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		ctx, b := t.Context(), c.servers["b"]
		deployment := func(key string, revision uint64, value string) Deployment {
			return Deployment{Key: key, Revision: revision, Value: encoded(value)}
		}
		wantError(t, b.PutDeployment(ctx, deployment("", 0, "v"), nil), ErrInvalid)
		wantError(t, b.PutDeployment(ctx, deployment("x", 1, "v"), nil), ErrConflict)
		for _, key := range letters("xyz") {
			c.check(b.PutDeployment(ctx, deployment(key, 0, "first"), nil))
		}
		wantError(t, b.PutDeployment(ctx, deployment("x", 0, "second"), []string{"z"}), ErrConflict)
		first := b.Deployments()["x"]
		c.check(b.PutDeployment(ctx, deployment("x", first.Revision, "second"), []string{"x", "y", "unknown"}))
		c.restart("b")
		got := c.servers["b"].Deployments()
		if len(got) != 2 || got["z"] == nil || string(got["x"].Value) != `"second"` ||
			got["x"].Revision <= first.Revision {
			t.Errorf("the deployments are %s", encoded(got))
		}
	})
}

func TestMalformedAndEarlyDeploymentsAreRefused(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	l.refuses(request{Op: opDeploy}, ErrInvalid)
	large := &Deployment{Key: "x", Value: make([]byte, maxRecordBytes+1)}
	l.refuses(request{Op: opDeploy, Deployment: large}, ErrInvalid)
	valid := request{Op: opDeploy, Deployment: &Deployment{Key: "x", Value: []byte("1")}}
	l.do(valid)
}

func TestClusterKnowsWhichStreamsItCannotHaveHad(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a := c.servers["a"]
		older, younger := time.Now().Add(-time.Hour), time.Now()
		pass(time.Second)
		c.assigned(a.Create(t.Context(), stream("S", 1), ""))
		verdicts := func() []bool {
			return []bool{a.NeverHad(older, false), a.NeverHad(younger, false), a.NeverHad(younger, true)}
		}
		if got := verdicts(); !slices.Equal(got, []bool{true, false, true}) {
			t.Errorf("an older, a younger and a restored stream: %v", got)
		}
		c.stop("b")
		pass(3 * time.Second)
		_, err := a.RescueMeta(t.Context())
		c.check(err)
		if got := verdicts(); !slices.Equal(got, []bool{true, false, false}) {
			t.Errorf("after a rescue, which may have lost a deletion: %v", got)
		}
	})
}
