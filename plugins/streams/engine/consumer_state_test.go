package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestOnlyALiveConsumerGetsAMessageThatIsReplacedAtOnce(t *testing.T) {
	t.Parallel()
	type step func(*server, *engine.Consumer)
	enable := func(_ *server, c *engine.Consumer) { c.EnableLive() }
	fetch := func(s *server, c *engine.Consumer) { s.deliveries(c) }
	publish := func(s *server, _ *engine.Consumer) { s.publish(fmt.Sprint("b.", s.stream.State().Last)) }
	set := func(settings engine.ConsumerSettings) step {
		return func(s *server, c *engine.Consumer) { s.reconfigure(c, settings) }
	}
	pause := func(s *server, c *engine.Consumer) {
		s.reconfigure(c, engine.ConsumerSettings{Paused: s.clock.Now().Add(time.Millisecond)})
		s.deliveries(c)
		s.elapse(time.Second)
	}
	for name, test := range map[string]struct {
		steps []step
		live  bool
	}{
		"not enabled":          {[]step{fetch}, false},
		"enabled":              {[]step{enable}, true},
		"enabled while behind": {[]step{publish, enable}, false},
		"has caught up":        {[]step{publish, enable, fetch}, true},
		"updated":              {[]step{enable, set(engine.ConsumerSettings{AckWait: time.Hour})}, true},
		"with two filters":     {[]step{set(engine.ConsumerSettings{Filters: []string{"a.*", "*.ok"}}), enable}, true},
		"paused":               {[]step{enable, pause}, false},
		"at its limit": {[]step{set(engine.ConsumerSettings{MaxPending: 1}), enable, publish, fetch, publish, fetch,
			set(engine.ConsumerSettings{})}, false},
		"selective": {[]step{enable, func(_ *server, c *engine.Consumer) { c.SetSelector(bySubject{}) }, fetch}, true},
		"keyed": {[]step{enable, func(_ *server, c *engine.Consumer) { c.SetSelector(bySubject{keyed: true}) }, fetch},
			false},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{MaxPerSubject: 1})
			c := s.consumer("c", engine.ConsumerSettings{})
			for _, step := range test.steps {
				step(s, c)
			}
			s.elapse(0)
			first := s.stream.State().Last + 1
			s.appendAll(batchOf("a.ok a.ok a.ok"))
			var got []uint64
			for _, seq := range s.drainAcking(c) {
				if seq >= first {
					got = append(got, seq-first)
				}
			}
			want(t, "delivered", got, map[bool]string{true: "[0 1 2]", false: "[2]"}[test.live])
			want(t, "remaining", c.State().Remaining, 0)
		})
	}
}

func TestLiveConsumersShareACopyUnlessTheMessageIsErased(t *testing.T) {
	t.Parallel()
	for erase, delivered := range map[bool][]uint64{false: {1, 2}, true: {2}} {
		subtest(t, fmt.Sprint("erase ", erase), func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{})
			var consumers []*engine.Consumer
			for _, filter := range []string{">", "a", "a"} {
				c := s.consumer(fmt.Sprint(len(consumers)), engine.ConsumerSettings{Filters: []string{filter}})
				c.EnableLive()
				consumers = append(consumers, c)
			}
			s.publish("a", "a")
			s.elapse(101 * time.Millisecond)
			must(t, s.stream.Remove(t.Context(), 1, erase))
			for _, c := range consumers {
				s.expect(c, 1, delivered[0])
				s.expect(c, 9, delivered[1:]...)
				want(t, "unacknowledged", unacked(c), "[2:awaiting_ack]")
			}
		})
	}
}

func TestLiveConsumerThatKeepsUpNeverReachesItsLimitOfCopies(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{MaxMessages: 1})
		c := s.consumer("c", engine.ConsumerSettings{Ack: engine.AckNone})
		c.EnableLive()
		body := make([]byte, 3<<20)
		for seq := uint64(1); seq < 10; seq += 2 {
			s.appendAll(&engine.Batch{Messages: []engine.Message{{Subject: []byte("a"), Body: body},
				{Subject: []byte("a")}}})
			s.expect(c, 9, seq, seq+1)
		}
	})
}

func TestNewMessagesStayInMemoryOnlyBriefly(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		live           bool
		flushes, reads int
	}{
		"at once":              {false, 0, 0},
		"later":                {false, 1, 1},
		"later for a live one": {true, 1, 0},
		"much later":           {true, 2, 1},
	} {
		for kind, selector := range selectors {
			subtest(t, name+"/"+kind, func(t *testing.T) {
				if !fastpath.Enabled("tail-cache") {
					t.Skip("the cache is turned off")
				}
				s := serverWithoutPages(t, engine.Settings{})
				c := s.selecting(selector, engine.ConsumerSettings{})
				if test.live {
					s.consumer("live", engine.ConsumerSettings{}).EnableLive()
				}
				s.expect(c, 1)
				s.publish("a")
				for range test.flushes {
					s.elapse(101 * time.Millisecond)
				}
				want(t, "reads", s.readsDuring(func() { s.expect(c, 1, 1) }), test.reads)
			})
		}
	}
}

func TestWhenTheProgressOfAnOrderedConsumerIsWritten(t *testing.T) {
	t.Parallel()
	ordered := engine.ConsumerSettings{Ack: engine.AckNone, Ordered: true}
	for name, test := range map[string]struct {
		retention engine.Retention
		settings  engine.ConsumerSettings
		postponed bool
	}{
		"ordered":       {engine.Limits, ordered, true},
		"with acks":     {engine.Limits, engine.ConsumerSettings{Ordered: true}, false},
		"with interest": {engine.Interest, ordered, false},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{Retention: test.retention})
			c := s.consumer("c", test.settings)
			s.publish("a", "a", "a", "a", "a")
			writes := func(d time.Duration) int { return len(s.writesDuring(func() { s.elapse(d) })) }
			s.expect(c, 1, 1)
			want(t, "writes of the first delivery", writes(time.Second), 1)
			for _, seq := range []uint64{2, 4} {
				s.expect(c, 1, seq)
				want(t, "is postponed", writes(5*time.Second) == 0, test.postponed)
				s.expect(c, 1, seq+1)
				want(t, "writes within ten seconds of the earlier delivery", writes(6*time.Second), 1)
			}
			want(t, "later writes", writes(20*time.Second), 0)
			s.crash()
			want(t, "delivered", s.stream.Consumer("c").State().Delivered, "{5 5}")
		})
	}
}

func TestUsedPositionsAreSkippedOnlyWhereTheyCouldRepeat(t *testing.T) {
	t.Parallel()
	ordered := engine.ConsumerSettings{Ack: engine.AckNone, Ordered: true}
	for name, test := range map[string]struct {
		settings  engine.ConsumerSettings
		delivered int
		removed   []uint64
		want      string
	}{
		"the last is gone":      {ordered, 1, []uint64{3}, "{4 1}"},
		"the next is gone":      {ordered, 2, []uint64{3}, "{4 2}"},
		"the first are gone":    {ordered, 1, []uint64{1, 2}, "{4 1}"},
		"only delivered ones":   {ordered, 1, []uint64{1}, "{1 1}"},
		"nothing was delivered": {ordered, 0, []uint64{2}, "{0 0}"},
		"all were delivered":    {ordered, 3, []uint64{1, 2, 3}, "{3 3}"},
		"not ordered":           {engine.ConsumerSettings{Ack: engine.AckNone}, 1, []uint64{3}, "{1 1}"},
		"with acks":             {engine.ConsumerSettings{Ordered: true}, 1, []uint64{3}, "{1 1}"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{}, "a", "a", "a")
			c := s.consumer("c", test.settings)
			s.fetch(c, test.delivered)
			s.remove(test.removed...)
			c.SkipUsedPositions()
			s.reboot()
			want(t, "delivered", s.stream.Consumer("c").State().Delivered, test.want)
		})
	}
}

func TestRestoredConsumerTakesOnlyWhatFitsItsStream(t *testing.T) {
	t.Parallel()
	type unsettled = []engine.UnackedMessage
	at := func(seq uint64) engine.Position { return engine.Position{Consumer: seq, Stream: seq} }
	for name, test := range map[string]struct {
		backup         engine.ConsumerBackup
		unacked, later string
	}{
		"pending": {
			engine.ConsumerBackup{Delivered: at(3), Unsettled: unsettled{
				{Seq: 1, Position: 1, Attempts: 1}, {Seq: 2, Position: 2}, {Seq: 3, Position: 3, Attempts: -1},
			}}, "[1:awaiting_ack]", "[4 5]",
		},
		"a removed message": {
			engine.ConsumerBackup{Delivered: at(6), Unsettled: unsettled{{Seq: 6, Position: 6, Attempts: 1}}}, "[]",
			"[]",
		},
		"a selection":                {engine.ConsumerBackup{SelectedTo: 4}, "[]", "[3 4 5]"},
		"a selection beyond the end": {engine.ConsumerBackup{SelectedTo: 99}, "[]", "[4 5]"},
		"a selection of one":         {engine.ConsumerBackup{Delivered: at(3), SelectedTo: 4}, "[]", "[4 5]"},
		"replaced in the selection": {
			engine.ConsumerBackup{Delivered: at(5), SelectedTo: 4, Unsettled: unsettled{
				{Seq: 1, Position: 1, Attempts: 1}, {Seq: 2, Position: 2, Attempts: 1, GivenUp: true},
				{Seq: 3, Position: 3, Attempts: 1}, {Seq: 5, Position: 5, Attempts: 1},
			}}, "[2:exhausted 3:awaiting_ack 5:awaiting_ack]", "[]",
		},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{}, "a", "b", "a", "b", "a", "c")
			s.remove(6)
			for i := range test.backup.Unsettled {
				test.backup.Unsettled[i].Given = s.clock.Now()
			}
			_, err := s.stream.RestoreConsumer(t.Context(), "c", engine.ConsumerSettings{}, nil, test.backup)
			must(t, err)
			s.crash()
			c := s.stream.Consumer("c")
			want(t, "unacknowledged", unacked(c), test.unacked)
			want(t, "delivered later", s.drainAcking(c), test.later)
		})
	}
}

func TestNewFilterKeepsPendingMessagesUnlessTheStreamGoesByInterest(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		retention     engine.Retention
		unacked, left string
	}{
		"limits":     {engine.Limits, "[1:awaiting_ack 2:awaiting_ack]", "1:a.ok 2:b.ok 3:a.ok 4:b.ok"},
		"work queue": {engine.WorkQueue, "[1:awaiting_ack 2:awaiting_ack]", "1:a.ok 2:b.ok 3:a.ok 4:b.ok"},
		"interest":   {engine.Interest, "[2:awaiting_ack]", "2:b.ok 4:b.ok"},
	} {
		for _, volatile := range []bool{false, true} {
			subtest(t, fmt.Sprint(name, " volatile ", volatile), func(t *testing.T) {
				s := serverWith(t, engine.Settings{Retention: test.retention})
				c := s.selecting(bySubject{keyed: true}, engine.ConsumerSettings{Volatile: volatile})
				s.publish("a.ok", "b.ok", "a.ok", "b.ok")
				s.expect(c, 9, 1, 2)
				s.elapse(time.Second)
				s.reconfigure(c, engine.ConsumerSettings{Volatile: volatile, Filters: []string{"b.*"}})
				want(t, "unacknowledged", unacked(c), test.unacked)
				want(t, "held back", c.State().Held, 1)
				s.elapse(time.Second)
				want(t, "messages", s.contents(), test.left)
				if !volatile {
					s.reboot()
					c = s.stream.Consumer("c")
				}
				s.purge(engine.Purge{Filter: "a.ok"})
				want(t, "unacknowledged after a purge", unacked(c), "[2:awaiting_ack]")
			})
		}
	}
}

func TestChangeOfRetentionAppliesToExistingConsumers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b", "a", "a", "a")
		c := s.consumer("c", consumerKinds["filtered"])
		s.expect(c, 9, 1, 3, 4, 5)
		s.ack(c, engine.Ack, 3)
		s.update(interestStream)
		want(t, "messages", s.contents(), "1:a 4:a 5:a")
		s.ack(c, engine.Ack, 4)
		s.update(engine.Settings{})
		s.ack(c, engine.Ack, 5)
		want(t, "messages in the end", s.contents(), "1:a 5:a")
	})
}

func TestStartRemovesWhatOnlyAVolatileConsumerHeld(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, interestStream)
		s.consumer("stored", consumerKinds["filtered"])
		s.consumer("volatile", engine.ConsumerSettings{Volatile: true})
		s.publish("b", "a", "b")
		s.reboot()
		s.elapse(time.Second)
		want(t, "messages", s.contents(), "2:a")
	})
}

func TestConsumerGoesBackWithAStreamThatHasLostItsEnd(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "a", "a")
		s.expect(s.consumer("c", engine.ConsumerSettings{}), 9, 1, 2, 3)
		s.consumer("ahead", engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 4})
		s.stop()
		id := layout.StreamID(s.stream.ID())
		s.marks.Forget(id)
		s.write("main", storage.Op{Kind: storage.TruncateAfter, Log: id.Log(layout.Messages), Seq: 1})
		s.reboot()
		c := s.stream.Consumer("c")
		want(t, "unacknowledged", unacked(c), "[1:awaiting_ack]")
		s.publish("b", "b", "b")
		s.expect(c, 9, 2, 3, 4)
		s.expect(s.stream.Consumer("ahead"), 9, 4)
	})
}

func TestConsumerLogStaysShortAndKeepsIdleConsumers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a", "a")
		s.expect(s.consumer("idle", engine.ConsumerSettings{}), 1, 1)
		must(t, s.consumer("deleted", engine.ConsumerSettings{}).Delete(t.Context()))
		s.expect(s.consumer("busy", engine.ConsumerSettings{}), 2, 1, 2)
		work := func(reports int) (bytes uint64) {
			c := s.stream.Consumer("busy")
			for range reports {
				c.Acknowledge(engine.Acknowledgement{Kind: engine.Progress, Seq: 1}, nil)
			}
			must(t, s.stream.Barrier(t.Context()))
			return s.logState(layout.Consumers).Bytes
		}
		for round := range 3 {
			want(t, "a short log stays", work(3000) > 4<<10, true)
			if round == 1 {
				s.reboot()
			}
			s.elapse(16 * time.Second)
			want(t, "it is shortened when idle", work(0) < 1<<10, true)
			want(t, "later writes", s.writesDuring(func() {
				work(1)
				s.elapse(20 * time.Second)
			}), []any{storage.Durable})
		}
		digest := s.stream.Digest()
		s.crash()
		want(t, "digest", s.stream.Digest(), digest)
		want(t, "unacknowledged", unacked(s.stream.Consumer("idle")), "[1:awaiting_ack]")
	})
}

func TestUncountedNakNeedsItsAttemptAndIsForgottenAtAReset(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a")
		c := s.consumer("c", engine.ConsumerSettings{MaxDeliver: 2})
		nak := func(position uint64, attempt int) bool {
			a := engine.Acknowledgement{Kind: engine.Nak, Uncounted: true, Seq: 1, Position: position, Attempt: attempt}
			return c.Acknowledge(a, nil).Effective
		}
		s.expect(c, 1, 1)
		want(t, "for another attempt", nak(1, 2), false)
		want(t, "for its attempt", nak(1, 1), true)
		must(t, c.Reset(t.Context(), 1))
		s.expect(c, 1, 1)
		want(t, "for the same position after a reset", nak(1, 1), true)
	})
}

func TestOnlyADeadLetterIsReleasedAsOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Retention: engine.WorkQueue}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{DeadLetters: true})
		s.expect(c, 2, 1, 2)
		s.ack(c, engine.Term, 2, 2)
		want(t, "events", s.happened(), "[terminated 2]")
		for seq := range uint64(4) {
			c.DeadLettered(seq)
		}
		s.elapse(time.Second)
		want(t, "messages", s.contents(), "1:a")
		want(t, "events afterwards", s.happened(), "[]")
	})
}

func TestRemovalOfManyMessagesReportsOnlyThePendingOnes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a ", 40)))
		c := s.consumer("c", engine.ConsumerSettings{MaxDeliver: 1, Start: engine.StartAtSequence, StartSeq: 36})
		s.expect(c, 4, 36, 37, 38, 39)
		s.ack(c, engine.Nak, 36)
		s.ack(c, engine.Ack, 37)
		want(t, "events before", s.happened(), "[exhausted 36]")
		s.update(engine.Settings{MaxMessages: 2})
		want(t, "events", s.happened(), "[disappeared 38]")
		want(t, "unacknowledged", unacked(c), "[39:awaiting_ack]")
		want(t, "remaining", c.State().Remaining, 1)
	})
}

func TestEvictionsAreCountedOncePerConsumerAndLoggedOncePerMinute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{MaxMessages: 1})
		settings := engine.ConsumerSettings{Filters: []string{"a.*", "*.b"}}
		c := s.consumer("c", settings)
		c.CountEvictions(false)
		s.publish("a.b", "a.b", "a.b")
		s.reconfigure(c, settings)
		s.elapse(59 * time.Second)
		s.publish("a.b")
		want(t, "warnings", s.log.count("limits remove messages"), 1)
		s.elapse(time.Second)
		s.publish("a.b")
		want(t, "warnings after a minute", s.log.count("limits remove messages"), 2)
		want(t, "evicted", c.State().Evicted, engine.Evicted{Unprocessed: 4, Highest: 4})
	})
}

func TestEvictionsAreRememberedForOnlySoManyFilters(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{MaxMessages: 1})
		count := func(filters ...string) uint64 {
			c := s.consumer("c", engine.ConsumerSettings{Volatile: true, Filters: filters})
			defer func() { must(t, c.Delete(t.Context())) }()
			c.CountEvictionsAfter(0, false)
			return c.State().Evicted.Unprocessed
		}
		var filters []string
		for i := range 1024 {
			filters = append(filters, fmt.Sprint("a.", i))
		}
		count(filters...)
		s.publish("a.0", "a.1", "a.2", "b")
		want(t, "at the limit", count("a.0"), 1)
		count("c", "d")
		want(t, "beyond it", []uint64{count("a.2"), count("a.1")}, "[1 0]")
	})
}
