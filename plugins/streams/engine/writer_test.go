package engine_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestChangesAreSyncedOnlyIfSomebodyWaitsForThem(t *testing.T) {
	t.Parallel()
	const durable, deferred = storage.Durable, storage.Deferred
	plainAck := func(s *server, c *engine.Consumer, seq uint64) {
		c.Acknowledge(engine.Acknowledgement{Seq: seq}, nil)
		synctest.Wait()
	}
	for name, test := range map[string]struct {
		settings engine.Settings
		change   func(*server, *engine.Consumer)
		want     []storage.Durability
	}{
		"publish": {
			change: func(s *server, _ *engine.Consumer) { s.publish("a") }, want: []storage.Durability{durable},
		},
		"publish to a deferred stream": {
			engine.Settings{Deferred: true}, func(s *server, _ *engine.Consumer) { s.publish("a") },
			[]storage.Durability{deferred},
		},
		"refused publish": {change: func(s *server, _ *engine.Consumer) { s.try("a", expecting(lastIs(9))) }},
		"barrier":         {change: func(s *server, _ *engine.Consumer) { must(s, s.stream.Barrier(s.Context())) }},
		"skip backwards":  {change: func(s *server, _ *engine.Consumer) { must(s, s.stream.Skip(s.Context(), 2)) }},
		"plain acks": {change: func(s *server, c *engine.Consumer) {
			plainAck(s, c, 1)
			s.elapse(99 * time.Millisecond)
			plainAck(s, c, 2)
			s.elapse(2 * time.Millisecond)
			want(s, "unwritten", engine.HoldsPlainAck(s.stream), false)
		}, want: []storage.Durability{deferred}},
		"plain ack and publish": {change: func(s *server, c *engine.Consumer) {
			plainAck(s, c, 1)
			s.publish("a")
		}, want: []storage.Durability{durable}},
		"confirmed ack and its repeat": {
			change: func(s *server, c *engine.Consumer) { s.ack(c, engine.Ack, 1, 1) },
			want:   []storage.Durability{durable},
		},
		"confirmed repeat of a plain ack": {change: func(s *server, c *engine.Consumer) {
			plainAck(s, c, 1)
			s.elapse(time.Second)
			must(s, s.stream.Barrier(s.Context()))
			s.try("a", expecting(lastIs(9)))
			s.ack(c, engine.Ack, 1)
		}, want: []storage.Durability{deferred, durable}},
		"volatile consumer": {change: func(s *server, _ *engine.Consumer) {
			c := s.consumer("volatile", engine.ConsumerSettings{Volatile: true})
			s.drainAcking(c)
			s.reconfigure(c, c.Settings())
			must(s, c.Delete(s.Context()))
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, test.settings, "a", "b")
			c := s.consumer("c", engine.ConsumerSettings{})
			s.expect(c, 2, 1, 2)
			s.update(test.settings) // writes the deliveries
			s.elapse(time.Second)
			want(t, "writes", s.writesDuring(func() {
				test.change(s, c)
				s.elapse(time.Second)
			}), test.want)
		})
	}
}

func TestLookupShowsNoUncommittedChange(t *testing.T) {
	t.Parallel()
	publish := func(s *server) { s.stream.Append(batchOf("c")) }
	remove := func(s *server) { go s.remove(2) }
	for name, test := range map[string]struct {
		change func(*server)
		lookup engine.Lookup
		waits  bool
		want   string
	}{
		"a new message":                {publish, engine.Lookup{Seq: 3}, true, "3: +0"},
		"an old message":               {publish, engine.Lookup{Seq: 2}, false, "2:a +0"},
		"a deleted message":            {remove, engine.Lookup{Seq: 2}, true, "not found"},
		"the one before a deleted one": {remove, latest("a"), true, "1:a +0"},
	} {
		for _, grouped := range []bool{false, true} {
			subtest(t, fmt.Sprint(name, " grouped ", grouped), func(t *testing.T) {
				s := serverWithoutPages(t, engine.Settings{}, "a", "a")
				var result <-chan string
				s.withoutCommits(func() {
					test.change(s)
					synctest.Wait()
					result = inBackground(func() string {
						if grouped {
							return lookUpIn(t, engine.NewGetGroup(s.stream, []*engine.Lookup{&test.lookup}), 0)
						}
						return s.lookUp(test.lookup)
					})
					want(t, "waits", len(result) == 0, test.waits)
					want(t, "messages", s.stream.State().Messages, 2)
				})
				want(t, "result", <-result, test.want)
			})
		}
	}
}

// busyStore refuses batches while it has no room. Each Sync then waits until the test makes some.
type busyStore struct {
	storage.Store
	room *atomic.Int64
	more chan int64
}

func (b busyStore) Submit(batch *storage.Batch, done func(error)) error {
	if b.room.Load() == 0 {
		return storage.ErrBusy
	}
	b.room.Add(-1)
	return b.Store.Submit(batch, done)
}

func (b busyStore) Sync(ctx context.Context) error {
	if b.room.Load() == 0 {
		b.room.Add(<-b.more)
	}
	return b.Store.Sync(ctx)
}

func TestBatchesWaitInOrderForABusyStore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		room, more := new(atomic.Int64), make(chan int64)
		s.adaptSessions(func(_ string, session *engine.Session) {
			session.Store = busyStore{session.Store, room, more}
		})
		room.Store(0)
		s.stream.Append(batchOf("a"))
		synctest.Wait()
		room.Store(1) // which a later batch must not take
		s.stream.Append(batchOf("b"))
		s.stream.Append(batchOf("c"))
		want(t, "messages while it is busy", s.contents(), "")
		more <- 1
		want(t, "messages when it has some room", s.contents(), "1:a 2:b")
		more <- 100
		synctest.Wait()
		s.stream.Append(batchOf("d"))
		want(t, "messages", s.contents(), "1:a 2:b 3:c 4:d")
		want(t, "settled", len(s.frontend.settled), 4)
		want(t, "events", s.happened(), "[]")
	})
}

func TestLargeBatchIsWrittenInTheSizesThatTheStoreAsksFor(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		limit, wish, writes int
	}{
		"no limit": {0, 0, 1}, "limit": {4000, 0, 3}, "wish": {0, 3000, 2}, "wish for less than a message": {0, 10, 6},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{})
			s.adaptSessions(func(_ string, session *engine.Session) {
				session.Description.Limits.Batch, session.Opening.BatchBytes = test.limit, test.wish
			})
			batch := batchOf(strings.Repeat(strings.Repeat("a", 1000)+" ", 6))
			writes := s.writesDuring(func() { want(t, "outcomes", s.outcomes(batch), "1, 2, 3, 4, 5, 6") })
			want(t, "writes", len(writes), test.writes)
		})
	}
}

// accounting is a frontend with a quota, which records each reported change of the stream's size.
type accounting struct {
	*eventFrontend
	quota int64
	calls *[]string
}

func (a accounting) Admit(size, held int64) error {
	*a.calls = append(*a.calls, fmt.Sprint(held, "+", size))
	if held+size > a.quota {
		return errFrontend
	}
	return nil
}

func (a accounting) Shrunk(held int64) { *a.calls = append(*a.calls, fmt.Sprint(held)) }

func TestFrontendAdmitsAndLearnsEveryChangeOfSize(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Overhead: 9, HeaderOverhead: 4})
		var calls []string
		s.stream.Adopt(accounting{s.frontend, 45, &calls})
		step := func(what string, change func(), wanted string) {
			t.Helper()
			change()
			s.elapse(time.Second)
			s.stream.Held(func(bytes int64) {
				want(t, what, calls, wanted)
				want(t, "held", bytes, s.stream.State().Bytes)
				calls = nil
			})
		}
		publish := func(b *engine.Batch, outcomes string) func() {
			return func() { want(t, "outcomes", s.outcomes(b), outcomes) }
		}
		withHeader := func(all []engine.Message) { all[1].Header = []byte("h") }
		step("publish", publish(batchOf("a b", withHeader), "1, 2"), "[0+10 10+15]")
		step("atomic batch", publish(whole(batchOf("a b c")), "chain, chain, "+errFrontend.Error()),
			"[25+10 25+20 25+30]")
		step("over the quota", publish(batchOf("a b c"), "3, 4, "+errFrontend.Error()), "[25+10 35+10 45+10]")
		step("delete", func() { s.remove(2) }, "[30]")
		step("update", func() { s.update(engine.Settings{}) }, "[]")
		step("lower limit", func() { s.update(engine.Settings{MaxMessages: 2}) }, "[20]")
		step("failed write", func() {
			s.update(engine.Settings{})
			s.disks.untilFail.Store(1)
			wantError(t, s.appendAll(batchOf("a"))[0].Outcome.Err, engine.ErrStopped)
		}, "[20+10 20]")
	})
}

func TestStoppedStreamRefusesChangesAndRetriesEverMoreRarely(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		s := serverWithoutPages(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.expect(c, 1, 1)
		s.disks.readOnly.Store(true)
		c.Acknowledge(engine.Acknowledgement{Kind: engine.Term, Seq: 1}, nil)
		wantError(t, s.stream.Remove(ctx, 2, false), engine.ErrStopped)
		want(t, "events", s.happened(), "[stopped 0]")
		want(t, "holds an ack that it could write", engine.HoldsPlainAck(s.stream), false)
		_, addErr := s.stream.AddConsumer(ctx, "d", engine.ConsumerSettings{Volatile: true}, nil)
		_, previewErr := s.stream.Preview(&engine.Message{Subject: []byte("a")})
		for _, err := range []error{
			s.stream.Refusing(), s.try("c", nil).Err, previewErr, addErr, s.stream.MoveTo(ctx, "other"),
			s.stream.Delete(ctx), s.stream.Flush(ctx), c.Delete(ctx), s.stream.Update(ctx, engine.Settings{}, nil),
		} {
			wantError(t, err, engine.ErrStopped)
		}
		want(t, "messages meanwhile", messagesOf(t, s.stream), "1:a 2:b")
		want(t, "reloads meanwhile", s.readsDuring(func() { s.elapse(time.Minute) }), 0)

		s.disks.readOnly.Store(false)
		s.elapse(15 * time.Second)
		want(t, "events afterwards", s.happened(), "[resumed 0]")
		want(t, "logged", []int{s.log.count("Stream has stopped"), s.log.count("Stream has resumed")}, "[1 1]")
		want(t, "next sequence", s.try("c", nil).Seq, 3)
		want(t, "deliveries", s.drainAcking(c), "[1 2 3]")
	})
}

func TestRequestWhoseWriteFailsReportsThatAndChangesNothing(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]func(*server, *engine.Consumer) error{
		"update": func(s *server, _ *engine.Consumer) error {
			return s.stream.Update(s.Context(), engine.Settings{MaxMessages: 1}, nil)
		},
		"delete": func(s *server, _ *engine.Consumer) error { return s.stream.Delete(s.Context()) },
		"move":   func(s *server, _ *engine.Consumer) error { return s.stream.MoveTo(s.Context(), "other") },
		"skip":   func(s *server, _ *engine.Consumer) error { return s.stream.Skip(s.Context(), 9) },
		"new consumer": func(s *server, _ *engine.Consumer) error {
			_, err := s.stream.AddConsumer(s.Context(), "d", engine.ConsumerSettings{}, nil)
			return err
		},
		"consumer update": func(s *server, c *engine.Consumer) error {
			return c.Update(s.Context(), engine.ConsumerSettings{Filters: []string{"a"}}, nil)
		},
		"consumer reset":  func(s *server, c *engine.Consumer) error { return c.Reset(s.Context(), 9) },
		"consumer delete": func(s *server, c *engine.Consumer) error { return c.Delete(s.Context()) },
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b")
			c := s.consumer("c", engine.ConsumerSettings{})
			before := s.stream.Digest()
			s.disks.untilFail.Store(1)
			wantError(t, request(s, c), errInjected)
			s.elapse(time.Second)
			want(t, "digest", s.stream.Digest(), before)
			want(t, "consumers", len(s.stream.Consumers()), 1)
			s.publish("c")
			want(t, "deliveries", s.drainAcking(s.stream.Consumer("c")), "[1 2 3]")
			want(t, "messages", s.contents(), "1:a 2:b 3:c")
		})
	}
}

func TestStoreThatIsLowOnSpaceTakesOnlyRemovals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		s.disks.crowded.Store(true)
		wantError(t, s.stream.Refusing(), storage.ErrFull)
		wantError(t, s.try("c", nil).Err, storage.ErrFull)
		wantError(t, s.appendAll(whole(batchOf("c")))[0].Outcome.Err, storage.ErrFull)
		s.remove(1)
		s.disks.crowded.Store(false)
		must(t, s.stream.Refusing())
		s.publish("c")
		want(t, "messages", s.contents(), "2:b 3:c")
	})
}

func TestOnlyASecureDeleteErases(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{Retention: engine.WorkQueue}, "a", "b", "c", "d")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.expect(c, 3, 1, 2, 3)
		c.Acknowledge(engine.Acknowledgement{Seq: 3}, nil) // whose removal is not written yet
		must(t, s.stream.Remove(t.Context(), 1, true))
		s.remove(4)
		s.disks.edit(func() { want(t, "erased", s.disks.erased, "[{1 1}]") })
		want(t, "messages", s.contents(), "2:b")
	})
}
