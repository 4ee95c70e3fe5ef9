package engine_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

func namesOf(streams []*engine.Stream) (names []string) {
	for _, s := range streams {
		names = append(names, s.Name().Stream)
	}
	slices.Sort(names)
	return names
}

func (s *server) configure(store string, configured bool) {
	s.disks.edit(func() { s.disks.unconfigured[store] = !configured })
}

// moveShared moves the server's stream, and publishes "c" during the copy. Its commit ends with verdict.
func (s *server) moveShared(to string, verdict error) (committed bool, err error) {
	ctx := s.Context()
	move := engine.NewSharedMove(s.stream, to)
	err = move.Copy(ctx)
	if err == nil {
		err = s.try("c", nil).Err
	}
	if err == nil {
		err = move.Finish(ctx, func(context.Context) error {
			committed = verdict == nil
			return verdict
		})
	}
	return committed, errors.Join(err, move.Close(ctx))
}

func TestSharedMoveEndsWhereItsCommitSays(t *testing.T) {
	t.Parallel()
	for _, way := range [][2]string{{"main", "shared"}, {"shared", "main"}} {
		for _, verdict := range []error{nil, errInjected} {
			subtest(t, fmt.Sprint(way, verdict), func(t *testing.T) {
				current, stale := way[1], way[0]
				if verdict != nil {
					current, stale = stale, current
				}
				s := serverWith(t, engine.Settings{Store: way[0]}, "a", "b")
				s.expect(s.consumer("c", engine.ConsumerSettings{}), 1, 1)
				_, err := s.moveShared(way[1], verdict)
				wantError(t, err, verdict)
				s.elapse(time.Second)
				s.publish("d")
				want(t, "store", s.stream.Settings().Store, current)
				want(t, "reads may be slow", engine.ReadsSlowly(s.stream), current == "shared")
				if verdict == nil { // otherwise the marker stays until the next load
					want(t, "documents", s.documents(current), "cs")
				}
				want(t, "catalogue", s.placed(), []string{current})
				s.wantEmpty(stale)
				s.reboot()
				want(t, "documents after a restart", s.documents(current), "cs")
				want(t, "messages", messagesOf(t, s.stream), "1:a 2:b 3:c 4:d")
				s.expect(s.stream.Consumer("c"), 9, 2, 3, 4)
			})
		}
	}
}

func TestFailedSharedMoveLosesNoMessage(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		s := serverWith(t, engine.Settings{Store: "shared"}, "a", "b")
		id, moved := s.stream.ID(), false
		_ = failing(s, func() (err error) {
			moved, err = s.moveShared("main", nil)
			return err
		})
		s.elapse(time.Second)
		want(t, "has moved", s.stream.Settings().Store == "main", moved)
		seq := s.try("d", nil).Seq
		s.reboot()
		want(t, "has moved after a restart", s.stream.Settings().Store == "main", moved)
		want(t, "messages", s.stream.State().Messages, seq)
		want(t, "the other store", s.stored(map[bool]string{true: "shared", false: "main"}[moved], id), "no log")
	})
}

// undecided returns a server whose stream is closed, and has copies in both "main" and "shared".
func undecided(t *testing.T) (*server, layout.StreamID) {
	s := serverWith(t, engine.Settings{}, "a", "b")
	_, err := s.moveShared("shared", engine.ErrUndecided)
	wantError(t, err, engine.ErrUndecided)
	wantError(t, s.stream.Refusing(), engine.ErrClosed)
	want(t, "streams", len(s.engine.Streams()), 0)
	return s, s.stream.ID()
}

func TestStatusDecidesAboutTheCopyThatAMoveHasLeft(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		status       engine.CopyStatus
		loaded, left string
	}{
		"current": {engine.CurrentCopy, "[S]", "s"},
		"unknown": {engine.UnknownCopy, "[]", "ms"},
		"stale":   {engine.StaleCopy, "[]", ""},
		"deleted": {engine.DeletedCopy, "[]", ""},
	} {
		subtest(t, name, func(t *testing.T) {
			s, id := undecided(t)
			status := func([15]byte) engine.CopyStatus { return test.status }
			loaded, err := s.engine.LoadCurrentCopies(t.Context(), "shared", status)
			must(t, err)
			want(t, "loaded", namesOf(loaded), test.loaded)
			want(t, "documents", s.documents("shared"), test.left)
			want(t, "reported", s.log.count("between stores was interrupted") == 1, test.status == engine.UnknownCopy)
			want(t, "the other copy", s.stored("main", id), "1:a 2:b 3:c")
		})
	}
}

func TestCopyThatCountsReplacesTheLoadedOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		s, id := undecided(t)
		missing, err := s.engine.LoadCopy(ctx, id, "other")
		want(t, "copy in a store without one", []any{missing == nil, err}, "[true <nil>]")
		first, err := s.engine.LoadCopy(ctx, id, "main")
		must(t, err)
		s.adopt(first)
		s.publish("d")
		again, err := s.engine.LoadCopy(ctx, id, "main")
		want(t, "loaded again", []any{again == first, err}, "[true <nil>]")
		unserved, err := s.engine.HasUnservedCopy(ctx, id, "shared")
		want(t, "a moved copy is unserved", []any{unserved, err}, "[false <nil>]")

		current, err := s.engine.LoadCopy(ctx, id, "shared")
		must(t, err)
		want(t, "messages", messagesOf(t, current), "1:a 2:b 3:c")
		want(t, "strays", s.strays(), "[4:d]")
		want(t, "the old copy", s.stored("main", id), "no log")
		want(t, "store of its messages", s.disks.Where(id.Log(layout.Messages)), "shared")
		want(t, "mark", s.marks.Get(id).Last, 4)
		wantError(t, first.Refusing(), engine.ErrClosed)
	})
}

func TestCopyThatNoMoveHasLeftIsKeptUntilItIsDiscardedByName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		s, id := undecided(t)
		s.write("shared", storeio.DeleteDocument(id.MoveKey())) // as if it came from a backup
		stream, err := s.engine.LoadCopy(ctx, id, "main")
		must(t, err)
		s.adopt(stream)
		for store, unserved := range map[string]bool{"shared": true, "main": false, "other": false} {
			got, err := s.engine.HasUnservedCopy(ctx, id, store)
			want(t, "unserved in "+store, []any{got, err}, []any{unserved, nil})
		}
		for _, status := range []engine.CopyStatus{engine.UnknownCopy, engine.StaleCopy, engine.CurrentCopy} {
			loaded, err := s.engine.LoadCurrentCopies(ctx, "shared", func([15]byte) engine.CopyStatus { return status })
			want(t, "loaded", []any{loaded, err}, "[[] <nil>]")
		}
		want(t, "warnings", s.log.count("another copy of a stream, which is not served"), 2)
		if _, err := s.moveShared("shared", nil); err == nil {
			t.Error("a move has overwritten the copy")
		}
		must(t, s.engine.DiscardMovedCopy(ctx, id, "shared"))
		must(t, s.engine.DiscardUnservedCopy(ctx, id, "main"))
		want(t, "copies", []string{s.stored("shared", id), s.stored("main", id)}, "[1:a 2:b 3:c 1:a 2:b 3:c]")
		must(t, s.engine.DiscardUnservedCopy(ctx, id, "shared"))
		s.wantEmpty("shared")
	})
}

func TestMovedCopyIsDiscardedWithItsEntriesInTheCatalogue(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, id := undecided(t)
		must(t, s.engine.DiscardMovedCopy(t.Context(), id, "shared"))
		s.wantEmpty("shared")
		stream, err := s.engine.LoadCopy(t.Context(), id, "main")
		must(t, err)
		must(t, engine.DiscardCopy(t.Context(), stream))
		s.wantEmpty("main")
		want(t, "catalogue", s.placed(), "[]")
	})
}

func TestStreamsOfASharedStoreAreLoadedAllOrNone(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		ctx := t.Context()
		s := serverWith(t, engine.Settings{})
		for _, name := range []string{"T", "U"} {
			s.create(name, engine.Settings{Store: "shared"})
		}
		s.publish("a")
		must(t, s.engine.UnloadStore(ctx, "shared"))
		wantError(t, s.stream.Refusing(), engine.ErrClosed)
		var loaded []*engine.Stream
		load := func() (err error) {
			want(t, "streams before", namesOf(s.engine.Streams()), "[S]")
			loaded, err = s.engine.LoadStore(ctx, "shared")
			return err
		}
		if failing(s, load) != nil {
			must(t, load())
		}
		want(t, "loaded", namesOf(loaded), "[T U]")
		want(t, "streams", namesOf(s.engine.Streams()), "[S T U]")
	})
}

// contested is the frontend of a stream whose store another server may take.
type contested struct{ *eventFrontend }

func (contested) Contested() bool { return true }

func (contested) NeedsConfirmation(b *engine.Batch) bool { return len(b.Messages[0].Reply) > 0 }

func TestAnswersThatStoreNothingNeedAWriteToASharedStore(t *testing.T) {
	t.Parallel()
	stale := engine.Expect{Which: engine.ExpectLast, Last: 9}
	for name, test := range map[string]struct {
		store      string
		message    engine.Message
		needsWrite bool
	}{
		"duplicate":                  {"shared", engine.Message{ID: []byte("a")}, true},
		"duplicate in a local store": {"main", engine.Message{ID: []byte("a")}, false},
		"answered rejection":         {"shared", engine.Message{Expect: stale, Reply: []byte("inbox")}, true},
		"unanswered rejection":       {"shared", engine.Message{Expect: stale}, false},
	} {
		subtest(t, name, func(t *testing.T) {
			s := newServer(t)
			settings := engine.Settings{Store: test.store, Duplicates: time.Hour}
			stream, err := s.engine.Create(t.Context(), named("S"), settings, nil, contested{s.frontend})
			must(t, err)
			s.stream = stream
			must(t, s.try("a", withID("a")).Err)
			synctest.Wait()
			s.disks.untilFail.Store(1)
			outcome := s.appendAll(&engine.Batch{Messages: []engine.Message{test.message}})[0].Outcome
			want(t, "has met the failure", errors.Is(outcome.Err, errInjected), test.needsWrite)
			s.disks.untilFail.Store(0)
			s.elapse(time.Second)
		})
	}
}

func TestStreamsOfAnUnconfiguredStoreAreOfflineUntilAReloadAddsIt(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		g, _ := newGroup(t, engine.Settings{}, 0)
		g.settings.Store = "other"
		m := g.newMember()
		m.attach(func(o *engine.ReplicaOptions) { o.Founder = true })
		m.release()
		m.create("here", engine.Settings{})
		hidden := layout.StreamID(m.create("encrypted", engine.Settings{Store: "other"}).ID()).Log(layout.Messages)
		must(t, m.disks.Place(hidden, "other", engine.LabelHash("test A/encrypted messages")))
		m.stop()
		m.configure("other", false)
		m.start()
		e := m.engine
		want(t, "offline", e.Offline(), []engine.OfflineStream{{Name: named("S"), Store: "other"}})
		want(t, "encrypted stores", e.OfflineEncryptedStores(), "[other]")
		for name, offline := range map[string]bool{"encrypted": true, "here": false} {
			_, got := e.OfflineEncrypted(named(name))
			want(t, name+" is offline", got, offline)
		}

		m.configure("other", true)
		var streams []*engine.Stream
		var replicas []engine.StoredReplica
		load := func() error {
			return engine.StoreReload{Engine: e, Store: "other"}.Load(t.Context(),
				func(s []*engine.Stream, r []engine.StoredReplica) {
					want(t, "offline while they are served", len(e.Offline()), 1)
					streams, replicas = append(streams, s...), append(replicas, r...)
				})
		}
		if failing(m.server, load) != nil {
			must(t, load())
		}
		want(t, "served streams", namesOf(streams), "[encrypted]")
		want(t, "served replicas", replicas, []engine.StoredReplica{{ID: g.id, Name: named("S"), Store: "other"}})
		want(t, "replicas", e.Replicas(), replicas)
		want(t, "recovered", namesOf(e.Recovered()), "[encrypted here]")
		want(t, "offline", []any{e.Offline(), e.OfflineEncryptedStores()}, "[[] []]")
	})
}

// watchedPlaces calls a function before each change of the catalogue.
type watchedPlaces struct {
	*serverStores
	before func()
}

func (w watchedPlaces) Place(id storage.LogID, store, label string) error {
	w.before()
	return w.serverStores.Place(id, store, label)
}

func TestReloadKnowsAStreamThatIsBeingCreated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		s.stop()
		var e *engine.Engine
		held := func(store string) []engine.Name { return engine.StoreReload{Engine: e, Store: store}.Held() }
		stores := watchedPlaces{s.disks, func() {
			want(t, "held", []any{held("other"), held("main")}, []any{[]engine.Name{named("S")}, "[]"})
		}}
		e, err := engine.Open(t.Context(), engine.Options{Stores: stores, Clock: s.clock})
		must(t, err)
		stream, err := e.Create(t.Context(), named("S"), engine.Settings{Store: "other"}, nil, s.frontend)
		must(t, err)
		must(t, stream.Delete(t.Context()))
		want(t, "held after the deletion", held("other"), "[]")
		must(t, e.Close(t.Context()))
	})
}

func TestReloadTakesTheStreamsOfARemovedStoreOffline(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		_, members := newGroup(t, engine.Settings{}, 1)
		s := members[0].server
		s.create("stays", engine.Settings{})
		s.create("goes", engine.Settings{Store: "other"})
		members[0].restart()
		reload := engine.StoreReload{Engine: s.engine, Store: "other"}
		want(t, "held", reload.Held(), []engine.Name{named("goes")})
		want(t, "held in the other store", len(engine.StoreReload{Engine: s.engine, Store: "main"}.Held()), 2)
		unblock := reload.Block()
		if _, err := s.engine.Create(ctx, named("new"), engine.Settings{Store: "other"}, nil, s.frontend); err == nil {
			t.Error("a stream has entered a store that is closing")
		}
		s.configure("other", false)
		var stopped []*engine.Stream
		reload.Unload(ctx, func(streams []*engine.Stream) {
			stopped = streams
			want(t, "offline", s.engine.Offline(), []engine.OfflineStream{{Name: named("goes"), Store: "other"}})
			want(t, "streams", namesOf(s.engine.Streams()), "[stays]")
			must(t, streams[0].Refusing())
		})
		want(t, "stopped", namesOf(stopped), "[goes]")
		wantError(t, stopped[0].Refusing(), engine.ErrClosed)
		want(t, "recovered", namesOf(s.engine.Recovered()), "[stays]")
		unblock()
		s.configure("other", true)
		s.create("new", engine.Settings{Store: "other"})
	})
}

func TestStartServesOnlyTheCopyThatCounts(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		catalogue, unconfigured string
		ahead                   string // the store whose copy has another message
		served, left            string
	}{
		"named by the catalogue":         {catalogue: "shared", served: "[shared]", left: "main"},
		"newer than the catalogue says":  {catalogue: "main", ahead: "shared", served: "[shared]", left: "main"},
		"newer, as the catalogue says":   {catalogue: "main", ahead: "main", served: "[main]", left: "shared"},
		"without a catalogue":            {served: "[main]", left: "shared"},
		"in a store that is not at hand": {catalogue: "shared", unconfigured: "shared", served: "[]"},
	} {
		subtest(t, name, func(t *testing.T) {
			s, id := undecided(t)
			s.stop()
			messages := id.Log(layout.Messages)
			must(t, s.disks.Place(messages, test.catalogue, ""))
			s.configure(test.unconfigured, false)
			if test.ahead != "" {
				records := []storage.Record{{Seq: 4, Subject: []byte("d")}}
				s.write(test.ahead, storage.Op{Kind: storage.Append, Log: messages, Records: records})
			}
			s.start()
			var served []string
			for _, stream := range s.engine.Streams() {
				served = append(served, stream.Settings().Store)
			}
			want(t, "served from", served, test.served)
			for _, store := range []string{"main", "shared"} {
				want(t, "the copy in "+store+" is gone", s.stored(store, id) == "no log", store == test.left)
			}
		})
	}
}

func TestReplicaThatHasMovedToAnUnconfiguredStoreIsStale(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := busyGroup(t, 1)
		m := members[0]
		move := m.r().NewMove("other")
		must(t, move.Copy(t.Context()))
		m.release()
		must(t, move.Finish(t.Context(), keepDocument))
		m.disks.readOnly.Store(true) // so the old copy stays
		_ = move.Close(t.Context())
		m.disks.readOnly.Store(false)
		m.configure("other", false)
		m.reboot()
		store, stale := m.engine.StaleReplica(g.id)
		want(t, "stale", []any{store, stale, m.engine.Replicas(), m.stored("main", g.id)},
			"[other true [] "+busyMessages+"]")
		m.configure("other", true)
		reload := engine.StoreReload{Engine: m.engine, Store: "other"}
		must(t, reload.Load(t.Context(), func([]*engine.Stream, []engine.StoredReplica) {}))
		_, stale = m.engine.StaleReplica(g.id)
		want(t, "stale after a reload", stale, false)
		m.reboot()
		m.wantEmpty("main")
	})
}

func TestReplicaInAStoreThatWasSetAsideIsRememberedUntilItIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, id := newServer(t), layout.NewStreamID()
		must(t, s.disks.Place(id.Log(layout.SetAside), "main", ""))
		want(t, "set aside", []any{s.engine.IsSetAside(id), s.engine.SetAsideFrom(id)}, "[true main]")
		s.engine.ForgetSetAside(id)
		want(t, "set aside", s.engine.IsSetAside(id), false)
		for store, volatile := range map[string]bool{"main": false, "volatile": true, "unknown": false} {
			want(t, store+" is volatile", s.engine.Volatile(t.Context(), store), volatile)
		}
	})
}

func TestReassignedStreamsBelongToAnotherAccount(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a")
		moved := layout.StreamID(s.stream.ID()).Log(layout.Messages)
		kept := layout.StreamID(s.create("T", engine.Settings{}).ID()).Log(layout.Messages)
		s.stop()
		renamed := engine.Name{Kind: "test", Account: "B", Stream: "S"}
		var done []engine.Name
		must(t, engine.Reassign(t.Context(), s.disks, "main", []engine.Name{named("S")}, "B", func(n engine.Name) {
			done = append(done, n)
		}))
		want(t, "done", done, []engine.Name{renamed})
		session, _ := s.stores["main"].Session()
		names, err := engine.Names(t.Context(), session)
		must(t, err)
		want(t, "names", names, map[storage.LogID]engine.Name{moved: renamed, kept: named("T")})
		s.configure("main", false)
		s.start()
		want(t, "named in the catalogue", slices.Contains(s.engine.Offline(), engine.OfflineStream{
			Name: renamed, Store: "main",
		}), true)
	})
}

func TestMoveCanBeWatchedAndStopped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		s := serverWith(t, engine.Settings{}, "a")
		s.disks.crowded.Store(true)
		must(t, s.stream.MoveTo(ctx, "other"))
		synctest.Wait()
		status := s.stream.MoveStatus()
		want(t, "status", []any{status.Destination, status.Running, status.Err != nil}, "[other true true]")
		must(t, s.stream.StopMove(ctx))
		want(t, "status after the stop", s.stream.MoveStatus(), engine.MoveStatus{})
		must(t, s.stream.StopMove(ctx))
		s.wantEmpty("other")
		s.disks.crowded.Store(false)
		s.reboot()
		want(t, "store after a restart", s.stream.Settings().Store, "other")
		want(t, "status after the move", s.stream.MoveStatus(), engine.MoveStatus{})
	})
}
