package meta

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/setaside"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestServerWithDamagedMetadataCopiesItFromAnother(t *testing.T) {
	t.Parallel()
	const stale = streamPrefix + "ffffffffffffffffffffffffffffff"
	for name, damage := range map[string]func(*testCluster){
		"unreadable documents": func(c *testCluster) {
			c.edit("c", put(stale, []byte("{}")))
			c.volume("c").damaged.Store(serverPrefix+"a", true)
			c.volume("c").damaged.Store(stale, true)
		},
		"a malformed document": func(c *testCluster) { c.edit("c", put(stale, []byte("{"))) },
	} {
		t.Run(name, func(t *testing.T) {
			inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
				a := c.servers["a"]
				c.assigned(c.servers["c"].Create(t.Context(), stream("S", 1), ""))
				c.stop("c")
				damage(c)
				c.start("c")
				var told changes
				defer c.servers["c"].Watch(told.add)()
				c.awaitMembers()
				c.logged(1, "metadata is damaged")
				got, want := c.keys(c.servers["c"].options.Store, keyPrefix), c.keys(a.options.Store, keyPrefix)
				if seen := told.take(); !slices.Equal(got, want) || seen != "S" {
					t.Errorf("c has %v and its watcher %q, want %v", got, seen, want)
				}
			})
		})
	}
}

func TestServerWithADamagedClusterIDTakesThatOfTheOthers(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.stop("b")
		c.volume("b").damaged.Store(identityKey, true)
		c.start("b")
		c.awaitMembers()
		c.logged(1, "cluster ID is damaged")
	})
}

func TestCopyOfTheMetadataTellsWatchersWhatHasGone(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		a, lagging := c.servers["a"], c.servers["c"]
		gone := c.assigned(lagging.Create(t.Context(), stream("GONE", 1, "a"), "")).ID
		c.assigned(lagging.Create(t.Context(), stream("KEPT", 1, "a"), ""))
		var told changes
		defer lagging.Watch(told.add)()
		pass(0)
		told.take()

		c.routes.Isolate("c")
		lagging.group.Load().Resync()
		c.assigned(a.Delete(t.Context(), gone))
		a.Release(gone)
		c.soon("the release", func() bool { return a.Get(gone) == nil })
		c.routes.HealAll()
		c.within(10*time.Second, "the copy", func() bool { return lagging.Get(gone) == nil })
		if got := told.take(); got != "GONE deleted from [], KEPT" {
			t.Errorf("the watcher got %q", got)
		}
	})
}

func TestRequestReturnsWithoutALeaderWhenACopyOfTheMetadataBringsItsResult(t *testing.T) {
	inFoundedCluster(t, "abcd", func(t *testing.T, c *testCluster) {
		leader := c.servers["a"].Leader()
		followers := without(letters("abcd"), leader)
		lagging := c.servers[followers[0]]
		c.volume(leader).damaged.Store(serverPrefix+leader, true) // so that it cannot supply the copy
		lagging.group.Load().Resync()
		answered := make(chan error, 1)
		go func() {
			_, err := lagging.Create(t.Context(), stream("S", 1), "")
			answered <- err
		}()
		pass(100 * time.Millisecond)
		if len(c.servers[leader].All()) != 1 || len(answered) > 0 {
			t.Fatal("the request does not wait for a result that the leader has committed")
		}

		copied := make(chan struct{}, 1)
		defer lagging.Watch(func(*Assignment) { signal(copied) })()
		c.stop(leader + followers[1]) // the other two cannot elect a leader
		select {
		case <-copied:
		case <-time.After(time.Minute):
			t.Fatal("the server has got no copy")
		}
		pass(0)
		if len(answered) == 0 {
			t.Fatal("the request still waits, although its server has the result")
		}
		c.check(<-answered)
	})
}

func TestManyDocumentsAreWrittenAndReadInParts(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		var ops []storage.Op
		for i := range 4100 {
			ops = append(ops, put(fmt.Sprintf("x/%04d", i), []byte("v")))
		}
		s := c.openStore("a")
		before := s.Status().Counts.Batches
		c.check(withWriter(t.Context(), s, func(w *storeWriter) error {
			c.check(w.write(t.Context(), ops...))
			documents, err := readDocuments(t.Context(), w, "x/")
			sameKey := func(d storage.Document, op storage.Op) bool { return string(d.Key) == string(op.Document.Key) }
			if !slices.EqualFunc(documents, ops, sameKey) {
				t.Errorf("%d of %d documents were read", len(documents), len(ops))
			}
			return err
		}))
		if n := s.Status().Counts.Batches - before; n != uint64(len(ops)/maxStepOps+1) {
			t.Errorf("it took %d batches", n)
		}
	})
}

func TestMalformedDocumentsAreRefused(t *testing.T) {
	t.Parallel()
	id := ID{1}.String()
	remove := func(key string) storage.Op {
		return storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(key)}}
	}
	ops := []storage.Op{
		put(keyPrefix+"unknown", []byte("{}")), put(consumerPrefix+"no ID", []byte("{}")),
		remove(streamPrefix + "no ID"), remove(serverPrefix + "a"), remove(clusterKey),
	}
	for _, key := range []string{
		clusterKey, serverPrefix + "a", streamPrefix + id, storePrefix + "db", deployPrefix + "x",
		consumerPrefix + id, consumerPrefix + id + "/x",
	} {
		ops = append(ops, put(key, []byte("{")))
	}
	for _, op := range ops {
		_, err := newState(FormatLevel).apply(&op)
		wantText(t, err, string(op.Document.Key))
	}
	unknown := remove(streamPrefix + id)
	if changed, err := newState(FormatLevel).apply(&unknown); changed != nil || err != nil {
		t.Errorf("deleting an unknown stream gives %+v, %v", changed, err)
	}
}

func TestRestoreNoteLastsUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	catalogue, err := store.OpenCatalogue("")
	if err != nil {
		t.Fatal(err)
	}
	if err := catalogue.Place(setaside.RestoreNote(ID{1}), "main", "S"); err != nil {
		t.Fatal(err)
	}
	notes := RestoreNotes{catalogue}
	if !notes.Has(ID{1}) || notes.Has(ID{2}) || (RestoreNotes{}).Has(ID{1}) {
		t.Error("the wrong streams have notes")
	}
	RestoreNotes{}.Forget(ID{1})
	notes.Forget(ID{1})
	if notes.Has(ID{1}) {
		t.Error("the note stays")
	}
}
