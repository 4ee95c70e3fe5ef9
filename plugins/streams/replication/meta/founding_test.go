package meta

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// changeTopology makes the named servers change what they say of their routes.
func (c *testCluster) changeTopology(servers string, change func(*Topology)) {
	c.configure = func(server string, o *Options) {
		usual := o.Topology
		o.Topology = func() Topology {
			topology := usual()
			if strings.Contains(servers, server) {
				change(&topology)
			}
			return topology
		}
	}
}

func encoded(value any) []byte {
	text, _ := json.Marshal(value)
	return text
}

func identityOp(id identity) storage.Op { return put(identityKey, encoded(id)) }

func TestServersFoundOneClusterAndKeepItThroughARestart(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		began := time.Now()
		c.start("abc")
		c.awaitMembers()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the founding took %v", took)
		}
		id := c.servers["a"].ID()
		for name, s := range c.servers {
			if s.ID() != id || s.Name() != name || s.IsLeader() != (name == "a") || !s.WitnessedFounding() {
				t.Errorf("%s is in %v under %q, witnessed: %v", name, s.ID(), s.Leader(), s.WitnessedFounding())
			}
			if s.Removed() || s.Returning() || s.Observer() || s.ObserverHasState() || s.Obstacle() != nil {
				t.Errorf("%s is no plain member", name)
			}
			if err := s.MetadataWait(); err != nil {
				t.Errorf("%s waits for metadata: %v", name, err)
			}
		}
		c.logged(1, "Founding a JetStream cluster")
		c.logged(2, "Joining the JetStream cluster")
		c.logged(3, "A server has joined")
		c.logged(1, `Self is new JetStream cluster metadata leader" on=a`)
		c.logged(2, `JetStream cluster new metadata leader`)
		c.logged(0, "level=WARN")
		c.logged(0, "level=ERROR")
		c.servers["b"].ForgetFounding()
		if c.servers["b"].WitnessedFounding() {
			t.Error("the founding was not forgotten")
		}

		created := c.assigned(c.servers["b"].Create(t.Context(), stream("S", 3), ""))
		c.restart("abc")
		c.awaitMembers()
		for name, s := range c.servers {
			if s.ID() != id || s.WitnessedFounding() || s.Get(created.ID) == nil {
				t.Errorf("%s is in %v with %v, witnessed: %v", name, s.ID(), s.All(), s.WitnessedFounding())
			}
		}
		c.logged(3, "A server has joined")
		c.logged(0, "level=ERROR")
		c.logged(0, "not closed properly")
	})
}

func TestLoneServerSaysWhatItWaitsFor(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		const warning = "JetStream is waiting for its cluster"
		c.start("a")
		a := c.servers["a"]
		pass(majorityAfter - time.Second)
		c.logged(0, warning)
		pass(waitingReportInterval)
		c.logged(1, warning)
		pass(2 * time.Second)
		c.logged(2, warning)
		if reason := a.BootstrapWait(); !strings.Contains(reason, "no other Trellis server") {
			t.Errorf("it waits because %s", reason)
		}
		if status := a.Status(); a.ID() != (ID{}) || a.Current() || status.Self.Server != "a" || a.Obstacle() != nil {
			t.Errorf("it is in %v with %+v", a.ID(), status)
		}
		if others, unanswered := a.Others(); len(others) > 0 || unanswered != 2 {
			t.Errorf("it knows of %v and %d routes", others, unanswered)
		}
		if a.NeverHad(time.Time{}, true) || a.WitnessedFounding() {
			t.Error("it knows the history of a cluster")
		}
		_, err := a.Rescue(t.Context(), true)
		wantText(t, err, "has not joined")
		_, err = a.RescueMeta(t.Context())
		wantText(t, err, "has not joined")
		_, err = a.RescueOne(t.Context(), "", "", true)
		wantText(t, err, "has not joined")
		_, err = a.ResumeWithoutVolumes(t.Context(), nil)
		wantText(t, err, "has not joined")
	})
}

func TestMajorityFoundsAClusterAfterAWaitAndTheRestJoinsLater(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("ab")
		pass(majorityAfter - time.Second)
		if a := c.servers["a"]; a.ID() != (ID{}) || !strings.Contains(a.BootstrapWait(), "1 of the routes") {
			t.Fatalf("a is in %v, and waits because %s", a.ID(), a.BootstrapWait())
		}
		c.awaitMembers()
		created := c.assigned(c.servers["a"].Create(t.Context(), stream("S", 2), ""))
		c.start("c")
		c.awaitMembers()
		if late := c.servers["c"]; late.ID() != c.servers["a"].ID() || late.WitnessedFounding() ||
			late.Get(created.ID) == nil {
			t.Errorf("c is in %v with %v", late.ID(), late.All())
		}
		c.logged(1, "Founding a JetStream cluster")
	})
}

func TestServerNoticesAChangeOfItsRoutesPromptly(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		var single atomic.Bool
		c.changeTopology("a", func(t *Topology) { t.Single = single.Load() })
		c.start("a")
		pass(statusInterval + 10*time.Millisecond)
		single.Store(true)
		c.within(3*pollInterval, "the founding", c.servers["a"].Current)
	})
}

func TestFoundingWaitsForWhatAServerAsksFor(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Topology){
		"found_with_all is set": func(t *Topology) { t.NeedsAll = true },
		"for the import":        func(t *Topology) { t.Importing = true },
	} {
		t.Run(want, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.changeTopology("b", change)
				c.start("ab")
				pass(majorityAfter + time.Second)
				if a := c.servers["a"]; a.ID() != (ID{}) || !strings.Contains(a.BootstrapWait(), want) {
					t.Errorf("a is in %v, and waits because %s", a.ID(), a.BootstrapWait())
				}
			})
		})
	}
}

// proposalBy returns a proposal for the proposer and server b.
func proposalBy(proposer string, id ID) proposal {
	return proposal{Cluster: id, Founders: []consensus.Member{{Server: proposer}, {Server: "b"}}}
}

func TestServerKeepsItsPromiseUntilTheProposerWithdraws(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		first, second := c.puppet("a"), c.puppet("c")
		connect := func() {
			c.start("b")
			c.within(2*time.Second, "the links", func() bool { return first.Up("b") && second.Up("b") })
		}
		ask := func(from *transport.Transport, p any) error {
			_, err := from.Call(t.Context(), "b", promiseMethod, encoded(p))
			return err
		}
		answer := func(proposer *transport.Transport, text string) {
			proposer.Handle(proposalMethod, func(context.Context, string, []byte) ([]byte, error) {
				return []byte(text), nil
			})
		}
		connect()
		for _, malformed := range []any{"text", proposal{Cluster: ID{1}}, proposalBy("c", ID{1})} {
			wantText(t, ask(first, malformed), "malformed proposal")
		}
		c.check(ask(first, proposalBy("a", ID{1})))
		wantText(t, ask(second, proposalBy("c", ID{2})), `"a" has proposed a cluster, and does not answer`)
		pass(time.Second)
		if reason := c.servers["b"].BootstrapWait(); !strings.Contains(reason, `"a" has proposed`) {
			t.Errorf("it waits because %s", reason)
		}

		answer(first, proposalAlive)
		c.stop("b")
		pass(time.Second)
		connect()
		pass(time.Second)
		wantText(t, ask(second, proposalBy("c", ID{2})), "takes part in another cluster")

		answer(first, proposalWithdrawn)
		answer(second, proposalAlive)
		c.check(ask(second, proposalBy("c", ID{2})))
		pass(time.Second)
		wantText(t, ask(first, proposalBy("a", ID{3})), "takes part in another cluster")

		t.Log("it drops a withdrawn promise by itself, and then needs that proposer no more")
		answer(second, proposalWithdrawn)
		pass(time.Second)
		second.Handle(proposalMethod, nil)
		c.check(ask(first, proposalBy("a", ID{3})))
	})
}

func TestProposalIsAliveUntilAFounderRefusesIt(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.puppet("b")
		proposals, verdicts := make(chan proposal), make(chan error)
		b.Handle(promiseMethod, func(_ context.Context, _ string, body []byte) ([]byte, error) {
			var p proposal
			if err := json.Unmarshal(body, &p); err != nil {
				return nil, err
			}
			proposals <- p
			return nil, <-verdicts
		})
		wantFate := func(p proposal, want string) {
			t.Helper()
			got, err := b.Call(t.Context(), "a", proposalMethod, []byte(p.Cluster.String()))
			if err != nil || string(got) != want {
				t.Errorf("the proposal is %s, %v; want %s", got, err, want)
			}
		}
		rival := func() error {
			_, err := b.Call(t.Context(), "a", promiseMethod, encoded(proposalBy("b", ID{9})))
			return err
		}
		c.start("a")
		c.within(2*time.Second, "the link", func() bool { return b.Up("a") })
		b.Notify("a", statusMethod, fromThisRelease(status{Info: ServerInfo{Name: "b"}, Topology: new(Topology)}))

		refused := <-proposals
		wantFate(refused, proposalAlive)
		wantText(t, rival(), "takes part in another cluster")
		verdicts <- errors.New("refused")
		pass(10 * time.Millisecond)
		wantFate(refused, proposalWithdrawn)

		accepted := <-proposals
		verdicts <- nil
		c.soon("the founding", func() bool { return c.servers["a"].ID() == accepted.Cluster })
		wantFate(accepted, proposalAlive)
		wantFate(refused, proposalWithdrawn)
		wantText(t, rival(), "takes part in another cluster")
	})
}

func TestProposerRepeatsTheWriteOfAnAcceptedProposal(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("a")
		c.volume("a").disk.Inject(faulty.Fault{Kind: faulty.Write})
		c.start("b")
		pass(time.Second)
		promised := c.servers["b"].bootstrap.currentIdentity().Promise.Cluster
		if a := c.servers["a"]; a.ID() != (ID{}) || !strings.Contains(a.BootstrapWait(), "storing the server's") {
			t.Fatalf("a is in %v, and waits because %s", a.ID(), a.BootstrapWait())
		}
		c.volume("a").disk.Heal()
		c.awaitMembers()
		if id := c.servers["a"].ID(); id != promised {
			t.Errorf("a has founded %v, and b had promised %v", id, promised)
		}
	})
}

func TestServerJoinsThePromisedClusterOrElseTheLargest(t *testing.T) {
	t.Parallel()
	statuses := map[string]status{
		"a": {}, "b": {ClusterID: ID{1}}, "c": {ClusterID: ID{2}}, "d": {ClusterID: ID{2}},
		"e": {ClusterID: ID{3}}, "f": {ClusterID: ID{3}},
	}
	for promised, want := range map[ID]ID{{}: {2}, {1}: {1}, {3}: {3}, {7}: {2}} {
		if got := existingCluster(statuses, promised); got != want {
			t.Errorf("after promising %v it joins %v, want %v", promised, got, want)
		}
	}
}

func TestStoreOfAnotherServerIsRefused(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.edit("a", identityOp(identity{Server: "b", Cluster: ID{1}}))
		wantText(t, c.open("a"), `belongs to server "b"`)
		session, _ := c.openStore("a").Session()
		wantText(t, CheckName(t.Context(), session, "a"), `belongs to server "b"`)
		c.check(CheckName(t.Context(), session, "b"))
		empty, _ := c.openStore("c").Session()
		c.check(CheckName(t.Context(), empty, "a"))

		c.edit("b", put(identityKey, []byte("{")))
		wantText(t, c.open("b"), "reading the server's cluster ID")
	})
}

func TestServerOfAnotherClusterStaysApartUntilItIsToldToRejoin(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.changeTopology("c", func(t *Topology) { t.Single = true })
		c.start("c")
		c.awaitMembers()
		old := c.servers["c"].ID()
		stray := c.assigned(c.servers["c"].Create(t.Context(), stream("OLD", 1), ""))
		c.stop("c")
		c.start("ab")
		c.awaitMembers()
		c.start("c")
		pass(5 * time.Second)
		a, apart := c.servers["a"], c.servers["c"]
		if a.online() != "ab" || apart.online() != "c" || len(a.HeardKeys()) != 1 {
			t.Errorf("a sees %q with the keys %q, and c sees %q", a.online(), a.HeardKeys(), apart.online())
		}
		c.logged(4, "belongs to another JetStream cluster")

		c.check(apart.Rejoin(t.Context(), a.ID()))
		if apart.NextCluster() != a.ID() || apart.ID() != old {
			t.Errorf("c is in %v, and next in %v", apart.ID(), apart.NextCluster())
		}
		before := apart.Servers()[0].Incarnation
		c.restart("c")
		c.awaitMembers()
		joined := c.servers["c"]
		if joined.ID() != a.ID() || joined.NextCluster() != (ID{}) || joined.Get(stray.ID) != nil ||
			joined.Observer() || a.Servers()[2].Incarnation == before {
			t.Errorf("c is in %v with %v as %+v", joined.ID(), joined.All(), a.Servers()[2])
		}
		prefix, _ := consensus.StoredAs(consensus.GroupID(old))
		if left := c.keys(joined.options.Store, prefix); len(left) > 0 {
			t.Errorf("the old group has left %v", left)
		}
		c.logged(1, "as an operator has decided")
	})
}

func TestServersWithOnlyTheIDOfAClusterFoundANewOneWhenAllArePresent(t *testing.T) {
	t.Parallel()
	lost := ID{1}
	for name, founders := range map[string][]consensus.Member{
		"a joiner is left":  nil,
		"a founder is left": {{Server: "a", Incarnation: 2}, {Server: "b", Incarnation: 2}, {Server: "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.edit("c", identityOp(identity{Server: "c", Cluster: lost, Founders: founders}))
				c.configure = func(server string, o *Options) { o.HasStreams = server == "c" }
				c.start("bc")
				pass(majorityAfter + time.Second)
				if id := c.servers["c"].ID(); id != lost {
					t.Fatalf("c has left for %v, although a may have the metadata", id)
				}
				if founders == nil {
					wantText(t, c.servers["c"].MetadataWait(), "1 of the routes")
				}
				c.start("a")
				c.awaitMembers()
				if id := c.servers["c"].ID(); id == lost {
					t.Error("the new cluster has the old ID")
				}
				c.logged(1, `founding a new one" on=c`)
				_, err := c.servers["a"].Create(t.Context(), stream("S", 1), "")
				wantText(t, err, `"c" is still bringing its streams`)
			})
		})
	}
}

func TestProposalNamesTheStreamsOfAFounderThatHadToLeaveItsCluster(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.puppet("b")
		proposals := make(chan proposal, 1)
		b.Handle(promiseMethod, func(_ context.Context, _ string, body []byte) ([]byte, error) {
			var p proposal
			err := json.Unmarshal(body, &p)
			proposals <- p
			return nil, err // as a server that has left, and whose new status is still on its way
		})
		c.start("a")
		c.within(2*time.Second, "the link", func() bool { return b.Up("a") })
		leaving := status{Info: ServerInfo{Name: "b"}, Topology: new(Topology), ClusterID: ID{1}}
		b.Notify("a", statusMethod, fromThisRelease(leaving))
		pass(time.Second)
		b.Notify("a", statusMethod, fromThisRelease(status{Info: leaving.Info, Topology: leaving.Topology, Offering: true}))
		if p := <-proposals; !slices.Equal(p.Bringing, []string{"b"}) {
			t.Errorf("the cluster waits for the streams of %q", p.Bringing)
		}
	})
}

func TestServerWithUnreadableMetadataFoundsNoNewCluster(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.edit("b", identityOp(identity{Server: "b", Cluster: ID{1}}), put(clusterKey, []byte("{}")))
		c.volume("b").damaged.Store(clusterKey, true)
		c.start("ab")
		pass(majorityAfter + time.Second)
		for name, s := range c.servers {
			if s.ID() != (ID{1}) || s.MetadataWait() != nil {
				t.Errorf("%s is in %v, and waits because %v", name, s.ID(), s.MetadataWait())
			}
		}
	})
}

func TestNoStreamIsCreatedBeforeEachFounderHasOfferedItsOwn(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.configure = func(server string, o *Options) { o.HasStreams = server != "a" }
		c.start("abc")
		c.awaitMembers()
		create := func() error {
			_, err := c.servers["a"].Create(t.Context(), stream("S", 1), "")
			return err
		}
		wantText(t, create(), `"b" is still bringing`)
		c.assigned(c.servers["b"].Adopt(t.Context(), stream("OWN", 1), ID{1}, time.Now()))
		c.servers["b"].Offered()
		pass(50 * time.Millisecond)

		c.stop("abc")
		c.start("ab")
		c.awaitMembers()
		wantText(t, create(), `"c" has stopped while bringing`)
		c.start("cd") // d has streams too, but is no founder
		c.awaitMembers()
		wantText(t, create(), `"c" is still bringing`)
		c.stop("c")
		c.awaitMembers()
		c.check(c.servers["a"].RemoveServer(t.Context(), "c"))
		c.check(create())
	})
}

func TestLeafServerJoinsItsHubWithoutAVote(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.changeTopology("c", func(t *Topology) { *t = Topology{Extends: true, Single: true} })
		c.start("c")
		leaf := c.servers["c"]
		pass(time.Second)
		if !strings.Contains(leaf.BootstrapWait(), "no hub with a meta group") || leaf.ObserverHasState() {
			t.Errorf("the leaf waits because %s", leaf.BootstrapWait())
		}
		c.configure = func(_ string, o *Options) {
			o.Topology = func() Topology {
				topology := c.topology(o.Transport)
				topology.Peers = without(topology.Peers, "c")
				return topology
			}
		}
		c.start("ab")
		c.awaitMembers()
		hub := c.servers["a"]
		c.logged(1, "as an observer")
		c.logged(1, "servers=2")
		if !leaf.Observer() || !leaf.ObserverHasState() || sorted(hub.Observers()) != "c" {
			t.Errorf("the observers are %v", hub.Observers())
		}
		leaf.UpdateSelf(func(s *ServerInfo) { *s = ServerInfo{Name: s.Name, Level: s.Level, Cluster: "LEAF"} })
		c.soon("the update", func() bool { return hub.Servers()[2].Cluster == "LEAF" })
		if !hub.Servers()[2].Observer {
			t.Error("an update has made the leaf a voter")
		}
		wantText(t, hub.StepDown(t.Context(), "c", Placement{}), `"c" not known`)
		wantError(t, hub.RemoveServer(t.Context(), "nobody"), ErrUnknownServer)

		c.stop("ab")
		pass(15 * time.Second)
		if leaf.Current() || !leaf.ObserverHasState() {
			t.Errorf("without its hub, the leaf is current: %v", leaf.Current())
		}
		if from, err := leaf.RescueMeta(t.Context()); err == nil || from != "" {
			t.Errorf("the meta group was restarted from %q: %v", from, err)
		}
		if others, _ := leaf.Others(); sorted(others) != "a b" {
			t.Errorf("the others are %v", others)
		}
	})
}

func TestLeafClusterExtendsItsHubOnlyIfAllItsServersDo(t *testing.T) {
	t.Parallel()
	hub, own := ID{1}, ID{2}
	extending, plain := &status{Topology: &Topology{Extends: true}}, &status{Topology: new(Topology)}
	for _, test := range []struct {
		name       string
		sibling    *status // nil if it sends none
		unanswered int
		after      time.Duration
		want       ID
		reason     string
	}{
		{"both extend", extending, 0, 0, hub, ""},
		{"the other has joined", &status{ClusterID: hub, Info: ServerInfo{Observer: true}}, 0, 0, hub, ""},
		{"the other has a meta group", &status{ClusterID: own}, 0, 0, own, ""},
		{"the other does not extend", plain, 0, 0, ID{}, "does not extend"},
		{"the other is silent", nil, 0, 0, ID{}, `"b" does not answer`},
		{"two of three, early", extending, 1, 0, ID{}, "1 of the routes"},
		{"two of three, late", extending, 1, majorityAfter, hub, ""},
		{"two of four", extending, 2, majorityAfter, ID{}, "2 of the routes"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inCluster(t, "ab", func(t *testing.T, c *testCluster) {
				c.changeTopology("a", func(t *Topology) {
					*t = Topology{Extends: true, Peers: []string{"b"}, Unanswered: test.unanswered}
				})
				sibling, hubServer := c.puppet("b"), c.puppet("c")
				c.start("a")
				c.within(2*time.Second, "the links", func() bool { return sibling.Up("a") && hubServer.Up("a") })
				hubServer.Notify("a", statusMethod, fromThisRelease(status{ClusterID: hub, Info: ServerInfo{Name: "c"}}))
				if test.sibling != nil {
					told := *test.sibling
					told.Info.Name = "b"
					sibling.Notify("a", statusMethod, fromThisRelease(told))
				}
				pass(test.after + time.Second)
				a := c.servers["a"]
				if a.ID() != test.want || a.Observer() != (test.want == hub) ||
					!strings.Contains(a.BootstrapWait(), test.reason) {
					t.Errorf("a is in %v, observes: %v, and says: %s", a.ID(), a.Observer(), a.BootstrapWait())
				}
			})
		})
	}
}

func TestServerWithAPromiseNeitherExtendsAHubNorFoundsAClusterAlone(t *testing.T) {
	t.Parallel()
	for name, topology := range map[string]Topology{"leaf": {Extends: true}, "single": {Single: true}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "ab", func(t *testing.T, c *testCluster) {
				c.edit("b", identityOp(identity{Server: "b", Promise: proposalBy("a", ID{1})}))
				c.changeTopology("b", func(t *Topology) { *t = topology })
				c.start("b")
				pass(time.Second)
				want := map[string]string{"leaf": `"a" has proposed`, "single": "has promised"}[name]
				if b := c.servers["b"]; b.ID() != (ID{}) || !strings.Contains(b.BootstrapWait(), want) {
					t.Errorf("b is in %v, and waits because %s", b.ID(), b.BootstrapWait())
				}
			})
		})
	}
}

func TestFormatLevelWaitsForEveryServerThatIsNotRemoved(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	register := func(want int) {
		t.Helper()
		l.must((*step).registerServers)
		if got := l.Level(); got != want {
			t.Errorf("the level is %d, want %d", got, want)
		}
	}
	register(baseLevel)
	const next = FormatLevel + 1
	l.state.knownLevel = next
	for _, name := range []string{"n1", "n2"} {
		l.change(name, func(s *ServerInfo) { s.Level = next })
	}
	register(baseLevel)
	l.setOnline(false, "n3")
	register(baseLevel)
	l.remove("n3")
	register(next)
}

func TestMetadataOfAnOldFormatLevelIsRaisedWhileAServerIsStillDown(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "").withStores(map[string][]string{"n1": {"lite"}, "n2": {"lite"}})
	l.setOnline(false, "n3")
	l.state.cluster.Level = 1
	for _, record := range l.state.servers { // as release 0.3 has written them
		record.Level = 1
		record.Stores = nil
	}
	l.must((*step).registerServers)
	if level := l.state.cluster.Level; level != baseLevel || l.HasMovedShared() {
		t.Errorf("the level is %d", level)
	}
	l.do(request{Op: opCreate, Spec: inStore(stream("S", 2), "lite")})
}

func TestFormatLevelRisesWithTheLastUpgradeAndThenKeepsOlderServersOut(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		var level atomic.Int64
		c.configure = func(_ string, o *Options) { o.Level = int(level.Load()) }
		level.Store(FormatLevel)
		c.start("ab")
		c.awaitMembers()
		level.Store(FormatLevel + 1)
		var levels []int
		for _, name := range letters("ab") {
			c.restart(name)
			c.awaitMembers()
			levels = append(levels, c.servers["a"].Level())
		}
		if !slices.Equal(levels, []int{baseLevel, FormatLevel + 1}) {
			t.Errorf("the levels were %v", levels)
		}
		c.logged(1, "All servers know a new format")
		c.stop("b")
		level.Store(FormatLevel)
		wantText(t, c.open("b"), "the cluster uses format level 6")
	})
}
