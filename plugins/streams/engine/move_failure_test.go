package engine_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// unfaithfulStore changes what it reports of message logs.
type unfaithfulStore struct {
	storage.Store
	page  func(*storage.Frame)
	state func(*storage.LogState)
}

func (s unfaithfulStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := s.Store.Read(ctx, q, f)
	if s.page != nil && len(f.Records) > 0 {
		s.page(f)
	}
	return err
}

func (s unfaithfulStore) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	logs, err := s.Store.Logs(ctx, from, n)
	if s.state != nil && len(logs) > 0 {
		s.state(&logs[0].LogState)
	}
	return logs, err
}

func TestStreamStaysWhereItIsIfItsCopyDiffers(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]unfaithfulStore{
		"checksum":      {page: func(f *storage.Frame) { f.Records[1].Sum++ }},
		"sequence":      {page: func(f *storage.Frame) { f.Records[1].Seq++ }},
		"no message":    {page: func(f *storage.Frame) { f.Records = nil }},
		"a further one": {page: func(f *storage.Frame) { f.Records = append(f.Records, f.Records[0]) }},
		"count":         {state: func(s *storage.LogState) { s.Count++ }},
		"size":          {state: func(s *storage.LogState) { s.Bytes++ }},
	} {
		adapt := func(store string, session *engine.Session) {
			if store == "other" {
				session.Store = unfaithfulStore{session.Store, target.page, target.state}
			}
		}
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b")
			s.adaptSessions(adapt)
			must(t, s.stream.MoveTo(t.Context(), "other"))
			s.elapse(0)
			want(t, "has failed", s.stream.MoveStatus().Err != nil, true)
			s.wantEmpty("other")
			markers, err := storeio.Documents(t.Context(), s.reader("main"), []byte(layout.MovePrefix))
			must(t, err)
			want(t, "looks unfinished to a backup", len(markers) == 1 && len(markers[0].Value) == 0, false)
			s.publish("c")
			want(t, "messages", s.contents(), "1:a 2:b 3:c")
		})
		subtest(t, name+" of a replica", func(t *testing.T) {
			_, members := busyGroup(t, 2)
			m := members[1]
			m.disks.edit(func() { m.disks.adapt = adapt })
			if m.moveTo("other", func() {}, keepDocument) == nil {
				t.Error("the replica has moved")
			}
			want(t, "messages", m.contents(), busyMessages)
		})
	}
}

func TestMoveIsRepeatedAfterAnyFailure(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		s := serverWithoutPages(t, engine.Settings{Duplicates: time.Hour}, "a")
		s.try("b", withID("b"))
		s.expect(s.consumer("c", engine.ConsumerSettings{}), 1, 1)
		s.consumer("volatile", engine.ConsumerSettings{Volatile: true})
		err := failing(s, func() error {
			defer s.elapse(0)
			return s.stream.MoveTo(t.Context(), "other")
		})
		s.elapse(5 * time.Second)
		if err != nil {
			return
		}
		want(t, "status", s.stream.MoveStatus(), engine.MoveStatus{})
		want(t, "logged", s.log.count("Stream was moved"), 1)
		s.crash()
		s.wantEmpty("main")
		want(t, "catalogue", s.placed(), "[other]")
		want(t, "documents", s.documents("other"), "cs")
		want(t, "outcomes", s.outcomes(batchOf("b#b c")), "2d, 3")
		s.expect(s.stream.Consumer("c"), 9, 2, 3)
	})
}

func TestMoveTakesAlongWhatChangesDuringTheCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "d", "e")
		s.disks.pageRecords.Store(4)
		s.afterNextRead(func() {
			s.remove(4, 2, 1)
			s.publish("f", "g")
			s.remove(7)
		})
		must(t, s.stream.MoveTo(t.Context(), "other"))
		s.elapse(0)
		want(t, "messages", s.stored("other", s.stream.ID()), "3:c 5:e 6:f")
		want(t, "warnings", s.log.count("level=WARN"), 0)
		want(t, "catalogue", s.placed(), "[other]")
		s.crash()
		want(t, "next sequence", s.try("h", nil).Seq, 8)
	})
}

func TestMoveFollowsItsLatestDestination(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*server)
		want   string
	}{
		"another store": {func(s *server) { s.update(engine.Settings{Store: "volatile"}) }, "volatile"},
		"its own store": {func(s *server) { s.update(engine.Settings{Store: "main"}) }, "main"},
		"the same":      {func(s *server) { s.update(engine.Settings{Store: "other"}) }, "other"},
		"no store":      {func(s *server) { s.update(engine.Settings{}) }, "other"},
		"deleted":       {func(s *server) { must(s, s.stream.Delete(s.Context())) }, ""},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a")
			s.afterNextRead(func() { test.change(s) })
			must(t, s.stream.MoveTo(t.Context(), "other"))
			s.elapse(time.Second)
			for _, store := range []string{"main", "other", "volatile"} {
				want(t, "is in "+store, s.stored(store, s.stream.ID()) == "1:a", store == test.want)
			}
			want(t, "is running", s.stream.MoveStatus().Running, false)
			want(t, "warnings", s.log.count("level=WARN"), 0)
		})
	}
}

func TestFailingMoveIsTriedEverMoreRarelyUntilItIsRedirected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a")
		unblock := engine.StoreReload{Engine: s.engine, Store: "other"}.Block()
		defer unblock()
		must(t, s.stream.MoveTo(t.Context(), "other"))
		s.elapse(2 * time.Minute)
		if attempts := s.log.count("Failed to move stream"); attempts < 5 || attempts > 15 {
			t.Errorf("it has made %d attempts", attempts)
		}
		s.duringNextRead(func() { want(t, "status", s.stream.MoveStatus(), "{volatile true <nil>}") })
		must(t, s.stream.MoveTo(t.Context(), "volatile"))
		s.elapse(0)
		want(t, "store", s.stream.Settings().Store, "volatile")
	})
}

func TestOnlyAStreamThatWouldLoseItsDurabilityIsKeptFromAStore(t *testing.T) {
	t.Parallel()
	for _, way := range [][2]string{{"main", "other"}, {"volatile", "main"}, {"main", "volatile"}} {
		subtest(t, fmt.Sprint(way), func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{Store: way[0]}, "a")
			s.stream.Adopt(durableFrontend{s.frontend})
			must(t, s.stream.MoveTo(t.Context(), way[1]))
			s.elapse(0)
			want(t, "has moved", s.stream.Settings().Store == way[1], way[1] != "volatile")
		})
	}
}

// logState returns the state of a log of the server's stream in the store "main".
func (s *server) logState(log layout.Log) *storage.LogState {
	s.Helper()
	state, err := storeio.LogState(s.Context(), s.reader("main"), layout.StreamID(s.stream.ID()).Log(log))
	must(s, err)
	return state
}

// countingMessages counts the messages that a store returns.
type countingMessages struct {
	storage.Store
	messages *atomic.Int64
}

func (s countingMessages) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := s.Store.Read(ctx, q, f)
	if _, log := layout.SplitLogID(q.Log); log == layout.Messages {
		s.messages.Add(int64(len(f.Records)))
	}
	return err
}

func TestIndexIsCheckpointedHoweverAStreamGetsIntoAStore(t *testing.T) {
	t.Parallel()
	fill := func(s *server) { s.appendAll(batchOf(strings.Repeat("a ", 100))) }
	for name, prepare := range map[string]func(*server){
		"closed": func(s *server) {
			s.create("S", engine.Settings{})
			fill(s)
			s.reboot()
		},
		"started after a crash": func(s *server) {
			s.create("S", engine.Settings{})
			fill(s)
			s.crash()
		},
		"moved from a volatile store": func(s *server) {
			s.create("S", engine.Settings{Store: "volatile"})
			fill(s)
			s.elapse(time.Minute)
			s.disks.edit(func() {
				want(s, "logs in a volatile store", len(s.disks.catalogue), len(layout.RequiredLogs))
			})
			s.update(engine.Settings{Store: "main"})
		},
		"its checkpoint is damaged": func(s *server) {
			s.create("S", engine.Settings{})
			fill(s)
			s.reboot()
			s.damage(layout.Checkpoints, corrupt, s.logState(layout.Checkpoints).Last)
			s.reboot()
			want(s, "warnings", s.log.count("Checkpoint is unusable"), 1)
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s, messages := newServer(t), new(atomic.Int64)
			s.adaptSessions(func(_ string, session *engine.Session) {
				session.Store = countingMessages{session.Store, messages}
			})
			prepare(s)
			s.elapse(0)
			messages.Store(0)
			s.crash()
			if read := messages.Load(); read > 5 || s.stream.State().Messages != 100 {
				t.Errorf("the start has read %d messages for %+v", read, s.stream.State())
			}
			want(t, "store of the checkpoints", s.disks.Where(layout.StreamID(s.stream.ID()).Log(layout.Checkpoints)),
				"main")
		})
	}
}

func TestCopyOfAReplicaIsCheckpointed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, members := newGroup(t, engine.Settings{}, 1)
		members[0].appendAll(batchOf(strings.Repeat("a ", 100)))
		m, messages := g.join(), new(atomic.Int64)
		for range 2 {
			must(t, m.catchUp(&copySource{from: members[0]}))
			want(t, "is mostly in pages", m.stream.Paged() > 90, true)
		}
		m.disks.edit(func() {
			m.disks.adapt = func(_ string, session *engine.Session) {
				session.Store = countingMessages{session.Store, messages}
			}
		})
		m.restart()
		want(t, "the start reads few messages", messages.Load() <= 5, true)
		want(t, "warnings", m.log.count("level=WARN"), 0)
		g.wantEqual()
	})
}
