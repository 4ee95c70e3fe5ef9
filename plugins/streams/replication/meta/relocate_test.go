package meta

import (
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// holdsReplica reports whether a store has anything of a cluster's replica.
func (c *testCluster) holdsReplica(s *store.Store, cluster ID) bool {
	prefix, log := consensus.StoredAs(consensus.GroupID(cluster))
	session, _ := s.Session()
	defer session.Close(c.t.Context())
	logs, err := session.Logs(c.t.Context(), log, 1)
	c.check(err)
	hasLog := len(logs) > 0 && logs[0].ID == log
	return hasLog || len(c.keys(s, "meta")) > 0 || len(c.keys(s, prefix)) > 0
}

func (c *testCluster) locate(server string, catalogue *store.Catalogue, stores ...*store.Store) string {
	c.t.Helper()
	home, err := Locate(c.t.Context(), server, stores[0], stores[1:], catalogue, c.journal.Logger(server))
	c.check(err)
	return home.Name()
}

func (c *testCluster) emptyCatalogue() *store.Catalogue {
	catalogue, err := store.OpenCatalogue("")
	c.check(err)
	return catalogue
}

func TestReplicaMovesToAnotherStoreAsTheSameMember(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a := c.servers["a"]
		c.assigned(a.Create(t.Context(), stream("BEFORE", 1), ""))
		c.edit("target", put(streamPrefix+ID{1}.String(), encoded(Assignment{ID: ID{1}}))) // of an earlier attempt
		member, target, calls := a.Status().Self, c.openStore("target"), 0
		c.check(a.MoveTo(t.Context(), target, func() error {
			calls++
			return nil
		}))
		c.awaitMembers()
		c.assigned(a.Create(t.Context(), stream("AFTER", 1), ""))
		incarnation, err := target.Incarnation(t.Context())
		if calls != 1 || a.Status().Self != member || a.Servers()[0].Incarnation != incarnation || a.IsLeader() {
			t.Errorf("%d calls; it was %v, and is %v as %+v: %v", calls, member, a.Status().Self, a.Servers()[0], err)
		}
		if c.holdsReplica(a.options.Store, a.ID()) || !c.holdsReplica(target, a.ID()) {
			t.Error("the replica is in the wrong stores")
		}
		if home := c.locate("a", c.emptyCatalogue(), a.options.Store, target); home != "target" {
			t.Errorf("the next start would use %q", home)
		}

		c.stop("a")
		c.configure = func(_ string, o *Options) { o.Store = target }
		c.start("a")
		if got := namesOf(c.servers["a"].All()); got != "BEFORE AFTER" {
			t.Errorf("the target has %q", got)
		}
		c.awaitMembers()
		if got := c.servers["a"].Status().Self; got != member {
			t.Errorf("after a restart it is %v, and was %v", got, member)
		}
	})
}

func TestReplicaGoesOnInItsStoreAfterAFailedMove(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*testCluster){
		"the target fails": func(c *testCluster) {
			c.volume("target").disk.Inject(faulty.Fault{Kind: faulty.Write})
		},
		"the source is damaged": func(c *testCluster) { c.volume("b").damaged.Store(serverPrefix+"a", true) },
	} {
		t.Run(name, func(t *testing.T) {
			inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
				b, target := c.servers["b"], c.openStore("target")
				_, err := target.Incarnation(t.Context())
				c.check(err)
				spoil(c)
				err = b.MoveTo(t.Context(), target, func() error { return errors.New("it was reported as moved") })
				if err == nil || err.Error() == "it was reported as moved" {
					t.Fatalf("the move gives %v", err)
				}
				c.awaitMembers()
				c.assigned(b.Create(t.Context(), stream("S", 1), ""))

				t.Log("the identity may have reached the target all the same")
				c.edit("unknown", identityOp(identity{Server: "b", Cluster: b.ID(), Moves: 1}))
				if home := c.locate("b", c.emptyCatalogue(), c.openStore("unknown"), b.options.Store); home != "b" {
					t.Errorf("the next start would use %q", home)
				}
			})
		})
	}
}

func TestReplicaWithoutALeaderDoesNotMove(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b, target := c.servers["b"], c.openStore("target")
		c.stop("a")
		pass(time.Second)
		wantError(t, b.MoveTo(t.Context(), target, nil), ErrNoLeader)
		if c.holdsReplica(target, b.ID()) {
			t.Error("the target has a copy")
		}
	})
}

func TestStartFindsTheLatestCopyOfTheReplicaAndDeletesStaleOnes(t *testing.T) {
	t.Parallel()
	cluster := ID{1}
	moved := func(times int) *identity { return &identity{Server: "a", Cluster: cluster, Moves: times} }
	for _, test := range []struct {
		name         string
		usual, other *identity // nil for a copy that has none yet
		damaged      string
		listed       string // by the catalogue
		home, first  string
		keepsBoth    bool
	}{
		{name: "the move was not committed", usual: moved(0), home: "usual", first: "usual", listed: "other"},
		{name: "it was committed", usual: moved(0), other: moved(1), home: "other", first: "usual", listed: "usual"},
		{name: "the source is half deleted", other: moved(1), home: "other", first: "other"},
		{name: "it has moved back", usual: moved(2), other: moved(1), home: "usual", first: "usual", listed: "usual"},
		{name: "a migration has copied the store", usual: moved(1), other: moved(1), listed: "other",
			home: "other", first: "usual", keepsBoth: true},
		{name: "that was not switched to", usual: moved(1), other: moved(1), listed: "usual",
			home: "usual", first: "usual", keepsBoth: true},
		{name: "it has never moved", usual: moved(0), other: moved(0), listed: "other",
			home: "usual", first: "usual", keepsBoth: true},
		{name: "another server's", usual: moved(0), other: &identity{Server: "b", Cluster: cluster, Moves: 1},
			home: "usual", first: "usual", keepsBoth: true},
		{name: "another cluster's", usual: moved(1), other: &identity{Server: "a", Cluster: ID{2}},
			home: "usual", first: "usual", keepsBoth: true},
		{name: "a damaged identity", usual: moved(1), other: moved(2), damaged: "other",
			home: "usual", first: "usual", keepsBoth: true},
		{name: "only a damaged identity", other: moved(1), damaged: "other",
			home: "usual", first: "other", keepsBoth: true},
		{name: "no identity", home: "usual", first: "usual", keepsBoth: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			inCluster(t, "a", func(t *testing.T, c *testCluster) {
				catalogue, stores := c.emptyCatalogue(), make(map[string]*store.Store)
				for name, id := range map[string]*identity{"usual": test.usual, "other": test.other} {
					ops := []storage.Op{{Kind: storage.Create, Log: logOf(cluster)}, put(clusterKey, []byte("{}"))}
					if id != nil {
						ops = append(ops, identityOp(*id))
					}
					stores[name] = c.openStore(name)
					c.check(withWriter(t.Context(), stores[name], func(w *storeWriter) error {
						return w.write(t.Context(), ops...)
					}))
				}
				if test.listed != "" {
					c.check(catalogue.Place(logOf(cluster), test.listed, "meta"))
				}
				c.volume(test.damaged).damaged.Store(identityKey, true)
				first := FirstHome(t.Context(), "a", []*store.Store{stores["usual"], stores["other"]}).Name()
				home := c.locate("a", catalogue, stores["usual"], stores["other"])
				if home != test.home || first != test.first {
					t.Errorf("its home is %q, and the first one %q", home, first)
				}
				c.volume(test.damaged).damaged.Clear()
				listed, _ := catalogue.Where(logOf(cluster))
				for name, s := range stores {
					keeps := test.keepsBoth || name == home
					if c.holdsReplica(s, cluster) != keeps || (listed == name) != (keeps && test.listed == name) {
						t.Errorf("%q has a copy: %v; the catalogue says %q", name, !keeps, listed)
					}
				}
				c.logged(0, "level=WARN")
			})
		})
	}
}
