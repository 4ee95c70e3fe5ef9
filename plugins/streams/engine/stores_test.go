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
	"github.com/trellismq/trellis/sdk/storage"
)

func TestOnlyStreamsOfASharedStoreAreLoadedAndClosedTogether(t *testing.T) {
	t.Parallel()
	for store, test := range map[string]struct {
		loading time.Duration
		closing int
	}{"main": {10 * time.Second, 1}, "shared": {3 * time.Second, 10}} { // the first alone, and then eight at a time
		subtest(t, store, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{Store: "other"})
			for i := range 10 {
				s.create(fmt.Sprint("S", i), engine.Settings{Store: store})
				s.publish("a")
				s.expect(s.consumer("c", engine.ConsumerSettings{}), 1, 1) // which leaves something to write
			}
			var closed <-chan error
			s.withoutCommits(func() {
				want(t, "streams that close at once", len(s.writesDuring(func() {
					closed = inBackground(func() error { return s.engine.UnloadStore(t.Context(), store) })
				})), test.closing)
			})
			must(t, <-closed)
			s.disks.beforeRead.Store(new(func() { time.Sleep(time.Second) }))
			began := time.Now()
			loaded, err := s.engine.LoadStore(t.Context(), store)
			want(t, "loaded", []any{len(loaded), err, time.Since(began)}, []any{10, nil, test.loading})
		})
	}
}

// truncatedStore reports that it has lost the end of one kind of log.
type truncatedStore struct {
	storage.Store
	log          layout.Log
	acknowledged bool
}

func (s truncatedStore) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	logs, err := s.Store.Logs(ctx, from, n)
	for i := range logs {
		if _, log := layout.SplitLogID(logs[i].ID); log == s.log {
			logs[i].Cut = &storage.Cut{After: logs[i].Last, Bytes: 77, Acknowledged: s.acknowledged}
		}
	}
	return logs, err
}

func TestTruncatedLogMattersOnlyIfItsEndWasAcknowledged(t *testing.T) {
	t.Parallel()
	for name, log := range map[string]layout.Log{"messages": layout.Messages, "checkpoints": layout.Checkpoints} {
		for _, acknowledged := range []bool{false, true} {
			adapt := func(_ string, session *engine.Session) {
				session.Store = truncatedStore{session.Store, log, acknowledged}
			}
			lost := acknowledged && log == layout.Messages
			subtest(t, fmt.Sprint(name, " ", acknowledged), func(t *testing.T) {
				s := serverWith(t, engine.Settings{})
				s.appendAll(batchOf(strings.Repeat("a ", 20)))
				s.reboot()
				s.adaptSessions(adapt)
				want(t, "messages", s.stream.State().Messages, 20)
				want(t, "has lost bytes", s.stream.Lost().Bytes == 77, lost)
				want(t, "reported", s.log.count("the store was truncated") == 1, lost)
				want(t, "has read all", s.log.count("Checkpoint is unusable") == 1, acknowledged && !lost)
			})
			subtest(t, fmt.Sprint(name, " of a replica ", acknowledged), func(t *testing.T) {
				_, members := busyGroup(t, 2)
				m := members[1]
				m.disks.edit(func() { m.disks.adapt = adapt })
				m.restart()
				want(t, "is incomplete", m.r().Incomplete() != nil, lost)
			})
		}
	}
}

func TestStreamsOfAReturningStoreAreServedOldestFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		for _, name := range []string{"e", "c", "a", "d", "b"} {
			s.create(name, engine.Settings{Store: "other"})
			s.elapse(time.Second)
		}
		s.configure("other", false)
		s.reboot()
		s.configure("other", true)
		order := ""
		reload := engine.StoreReload{Engine: s.engine, Store: "other"}
		must(t, reload.Load(t.Context(), func(streams []*engine.Stream, _ []engine.StoredReplica) {
			for _, stream := range streams {
				order += stream.Name().Stream
			}
		}))
		want(t, "order", order, "ecadb")
	})
}

func TestExpiryInASharedStoreReadsTheFirstTimeOnlyDuringTheLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Store: "shared", MaxAge: time.Minute}, "a", "b")
		s.stop()
		s.start()
		want(t, "reads of the adoption", s.readsDuring(func() { s.adopt(s.engine.Recovered()...) }), 0)
		s.elapse(61 * time.Second)
		want(t, "messages", s.stream.State().Messages, 0)
	})
}

func TestMarksAreSavedWhenAStreamStopsOrIsRefilled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newServer(t)
		var wakes atomic.Int64
		s.marks.Wake = func() { wakes.Add(1) }
		s.create("S", engine.Settings{})
		s.publish("a")
		s.purgeAll()
		s.elapse(2 * time.Second)
		s.marks.Sample()
		want(t, "requests to save before", wakes.Load(), 0)
		s.publish("b", "c")
		want(t, "after a refill", wakes.Load(), 1)
		s.disks.untilFail.Store(1)
		s.try("d", nil)
		s.elapse(0)
		want(t, "after a failure", []any{wakes.Load(), s.marks.Get(s.stream.ID()).Last}, "[2 3]")
	})
}
