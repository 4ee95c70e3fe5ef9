package engine_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// selectors has one for each of the ways in which a consumer fetches.
var selectors = map[string]engine.Selector{"plain": nil, "selective": bySubject{}, "keyed": bySubject{keyed: true}}

// selecting adds the consumer "c" with a selector, which may be nil.
func (s *server) selecting(selector engine.Selector, settings engine.ConsumerSettings) *engine.Consumer {
	c := s.consumer("c", settings)
	c.SetSelector(selector)
	return c
}

func (s *server) reconfigure(c *engine.Consumer, settings engine.ConsumerSettings) {
	s.Helper()
	must(s, c.Update(s.Context(), settings, nil))
}

// deliveries fetches all that is available, and returns each delivery as sequence/attempts/remaining.
func (s *server) deliveries(c *engine.Consumer) string {
	s.Helper()
	var texts []string
	var page engine.Page
	for range 20 {
		must(s, c.Fetch(s.Context(), 9, &page))
		for _, d := range page.Deliveries {
			texts = append(texts, fmt.Sprint(d.Seq, "/", d.Attempts, "/", d.Remaining))
		}
		if !page.More {
			return strings.Join(texts, " ")
		}
	}
	s.Fatalf("the consumer has ever more after %v", texts)
	return ""
}

func TestFetchFollowsWhatHappensDuringItsRead(t *testing.T) {
	t.Parallel()
	type change func(*server, *engine.Consumer)
	for name, test := range map[string]struct {
		change change
		want   string
	}{
		"nothing": {func(*server, *engine.Consumer) {}, "1/2/2 2/2/2 3/1/1 4/1/0"},
		"ack of a redelivery": {
			func(s *server, c *engine.Consumer) { s.ack(c, engine.Ack, 1) }, "2/2/2 3/1/1 4/1/0",
		},
		"delete of a redelivery":  {func(s *server, _ *engine.Consumer) { s.remove(2) }, "1/2/2 3/1/1 4/1/0"},
		"delete of a new message": {func(s *server, _ *engine.Consumer) { s.remove(3) }, "1/2/1 2/2/1 4/1/0"},
		"purge":                   {func(s *server, _ *engine.Consumer) { s.purgeAll() }, ""},
		"publish": {
			func(s *server, _ *engine.Consumer) { s.publish("e") }, "1/2/3 2/2/3 3/1/2 4/1/1 5/1/0",
		},
		"reset": {
			func(s *server, c *engine.Consumer) { must(s, c.Reset(s.Context(), 2)) }, "2/1/2 3/1/1 4/1/0",
		},
		"new filter": {func(s *server, c *engine.Consumer) {
			s.reconfigure(c, engine.ConsumerSettings{Filters: []string{"a", "b", "d"}})
		}, "1/2/1 2/2/1 4/1/0"},
	} {
		for kind, selector := range selectors {
			for moment, when := range map[string]func(*server, func()){
				"before": (*server).duringNextRead, "after": (*server).afterNextRead,
			} {
				subtest(t, fmt.Sprint(kind, "/", name, " ", moment), func(t *testing.T) {
					s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "d")
					c := s.selecting(selector, engine.ConsumerSettings{})
					s.expect(c, 2, 1, 2)
					s.ack(c, engine.Nak, 1, 2)
					when(s, func() { test.change(s, c) })
					want(t, "deliveries", s.deliveries(c), test.want)
					want(t, "pending", c.State().Pending, len(strings.Fields(test.want)))
				})
			}
		}
	}
}

func TestFetchThatReleasesAKeySaysThatThereIsMore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a.1", "a.2", "b.1")
		c := s.keyedConsumer("c")
		s.expect(c, 2, 1, 3)
		s.ack(c, engine.Nak, 3)
		s.afterNextRead(func() { s.ack(c, engine.Ack, 1) })
		want(t, "deliveries", s.deliveries(c), "3/2/1 2/1/0")
	})
}

func TestOneFetchFillsItsPageAndKnowsTheEnd(t *testing.T) {
	t.Parallel()
	for kind, selector := range selectors {
		subtest(t, kind, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "d", "e")
			c := s.selecting(selector, engine.ConsumerSettings{})
			fetch := func() []any {
				page := s.fetch(c, 3)
				return []any{len(page.Deliveries), page.More}
			}
			want(t, "first page", fetch(), "[3 true]")
			s.ack(c, engine.Nak, 1, 2)
			want(t, "with redeliveries", fetch(), "[3 true]")
			want(t, "last page", fetch(), "[1 false]")
		})
	}
}

func TestFetchDeliversEverythingFromShortPages(t *testing.T) {
	t.Parallel()
	for kind, selector := range selectors {
		subtest(t, kind, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a", "b", "c", "d", "e", "f")
			s.remove(4)
			c := s.selecting(selector, engine.ConsumerSettings{})
			s.expect(c, 1, 1)
			s.ack(c, engine.Nak, 1)
			s.disks.pageRecords.Store(2)
			want(t, "deliveries", s.deliveries(c), "1/2/4 2/1/3 3/1/2 5/1/1 6/1/0")
			want(t, "failures", s.stream.Warnings(), "[]")
		})
	}
}

func TestConsumerThatIsDeletedDuringAReadDeliversNothing(t *testing.T) {
	t.Parallel()
	for kind, selector := range selectors {
		subtest(t, kind, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a")
			c := s.selecting(selector, engine.ConsumerSettings{})
			s.afterNextRead(func() { must(t, c.Delete(t.Context())) })
			var page engine.Page
			_ = c.Fetch(t.Context(), 1, &page) // it may leave the error to the next one
			want(t, "deliveries", len(page.Deliveries), 0)
			wantError(t, c.Fetch(t.Context(), 1, &page), engine.ErrConsumerGone)
		})
	}
}

func TestUncommittedMessageIsNotDelivered(t *testing.T) {
	t.Parallel()
	for kind, selector := range selectors {
		subtest(t, kind, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a")
			c := s.selecting(selector, engine.ConsumerSettings{})
			s.withoutCommits(func() {
				s.stream.Append(batchOf("b"))
				want(t, "deliveries", s.deliveries(c), "1/1/1")
				want(t, "woken", s.woken(), "[]")
			})
			want(t, "woken by the commit", s.woken(), "[c]")
			want(t, "deliveries after the commit", s.deliveries(c), "2/1/0")
		})
	}
}

func TestWaitingConsumerIsWokenOnlyIfItMayHaveMessages(t *testing.T) {
	t.Parallel()
	type action func(*server, *engine.Consumer)
	answer := func(kind engine.AckKind) action { return func(s *server, c *engine.Consumer) { s.ack(c, kind, 1) } }
	publish := func(subject string) action { return func(s *server, _ *engine.Consumer) { s.publish(subject) } }
	wait := func(d time.Duration) action { return func(s *server, _ *engine.Consumer) { s.elapse(d) } }
	for name, test := range map[string]struct {
		action            action
		caughtUp, atLimit bool // whether it wakes a consumer that has had all messages, and one that is at MaxPending
	}{
		"a matching message":   {publish("a.3"), true, true},
		"another message":      {publish("b"), false, false},
		"an ack":               {answer(engine.Ack), false, true},
		"a nak":                {answer(engine.Nak), true, true},
		"progress":             {answer(engine.Progress), false, false},
		"most of the ack wait": {wait(4 * time.Second), false, false},
		"the ack wait":         {wait(6 * time.Second), true, true},
		"a purge":              {func(s *server, _ *engine.Consumer) { s.purge(engine.Purge{Before: 3}) }, false, true},
		"a single ack": {
			func(_ *server, c *engine.Consumer) { c.AcknowledgeOnly(engine.Acknowledgement{Seq: 1}) }, false, true,
		},
		"a return":            {func(_ *server, c *engine.Consumer) { c.Return([]uint64{1}) }, true, true},
		"an empty return":     {func(_ *server, c *engine.Consumer) { c.Return(nil) }, false, false},
		"a request to repeat": {func(_ *server, c *engine.Consumer) { c.RedeliverPending() }, true, true},
		"a reset":             {func(s *server, c *engine.Consumer) { must(s, c.Reset(s.Context(), 1)) }, true, true},
		"an update": {
			func(s *server, c *engine.Consumer) { s.reconfigure(c, engine.ConsumerSettings{}) }, true, true,
		},
		"a new selector": {func(_ *server, c *engine.Consumer) { c.SetSelector(nil) }, true, true},
		"a delayed nak": {func(s *server, c *engine.Consumer) {
			c.Acknowledge(engine.Acknowledgement{Kind: engine.Nak, Seq: 1, Position: 1, Delay: time.Second}, nil)
			want(s, "woken at once", s.woken(), "[]")
			s.elapse(2 * time.Second)
		}, true, true},
		"its deletion": {func(s *server, c *engine.Consumer) {
			must(s, c.Delete(s.Context()))
			s.publish("a.3")
			s.elapse(6 * time.Second)
		}, false, false},
		"the return of its store": {func(s *server, _ *engine.Consumer) {
			s.disks.untilFail.Store(1)
			s.try("b", nil)
			s.elapse(time.Second)
		}, true, true},
	} {
		for kind, selector := range selectors {
			for maxPending, woken := range []bool{test.caughtUp, test.atLimit} {
				subtest(t, fmt.Sprint(kind, "/", name, " with a limit of ", maxPending), func(t *testing.T) {
					s := serverWithoutPages(t, engine.Settings{}, "a.1", "a.2", "a.2")
					if maxPending == 0 {
						s.remove(3)
					}
					c := s.selecting(selector, engine.ConsumerSettings{
						Filters: []string{"a.*"}, AckWait: 5 * time.Second, MaxPending: maxPending,
					})
					s.deliveries(c)
					s.woken()
					test.action(s, c)
					if kind == "keyed" && !woken {
						return // the release of a key may wake it too
					}
					want(t, "woken", s.woken(), map[bool]string{true: "[c]", false: "[]"}[woken])
				})
			}
		}
	}
}

func TestRemovalOfAPendingMessageMakesRoomForTheNext(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{MaxPending: 1})
		s.expect(c, 9, 1)
		s.remove(1)
		want(t, "woken", s.woken(), "[c]")
		want(t, "events", s.happened(), "[disappeared 1]")
		s.expect(c, 9, 2)
		s.remove(2)
		want(t, "woken without a further message", s.woken(), "[]")
	})
}

func TestPausedConsumerIsWokenForARedeliveryOnlyAfterItsPause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a")
		c := s.consumer("c", engine.ConsumerSettings{AckWait: time.Second})
		s.expect(c, 1, 1)
		s.reconfigure(c, engine.ConsumerSettings{AckWait: time.Second, Paused: s.clock.Now().Add(5 * time.Second)})
		s.expect(c, 1)
		s.woken()
		s.elapse(4 * time.Second)
		want(t, "woken during the pause", s.woken(), "[]")
		want(t, "queued", c.State().Queued, 1)
		s.elapse(2 * time.Second)
		want(t, "woken", s.woken(), "[c]")
		s.expect(c, 1, 1)
	})
}

func TestConsumerCanAwaitTheNextMessageWhileItHasOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "a")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.expect(c, 1, 1)
		s.publish("a")
		want(t, "woken without waiting", s.woken(), "[]")
		c.Await()
		s.publish("a", "a")
		want(t, "woken", s.woken(), "[c]")
		s.expect(c, 9, 2, 3, 4, 5)

		ahead := s.consumer("ahead", engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 7})
		s.expect(ahead, 1)
		s.publish("a")
		want(t, "woken before the start of one", s.woken(), "[c]")
		s.publish("a")
		want(t, "woken at its start", s.woken(), "[ahead]")
	})
}

func TestNewFilterAppliesOnlyToMessagesThatWereNotPassed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		limit   int
		halt    bool
		scanned uint64
		want    []uint64
	}{
		"waiting":           {limit: 9, scanned: 4},
		"halted":            {limit: 9, halt: true, scanned: 3, want: []uint64{4}},
		"its page was full": {limit: 1, scanned: 1, want: []uint64{2, 3, 4}},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{}, "a", "b")
			c := s.consumer("c", engine.ConsumerSettings{Filters: []string{"a"}})
			s.expect(c, test.limit, 1)
			s.publish("b")
			s.woken()
			if test.halt {
				c.Halt()
			}
			s.publish("b")
			s.woken()
			want(t, "scanned", c.State().Scanned, test.scanned)
			s.reconfigure(c, engine.ConsumerSettings{Filters: []string{"b"}})
			s.expect(c, 9, test.want...)
		})
	}
}

func TestOnlyTheNewestDeliveriesWithoutAcksCanBeReturned(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		returned []uint64
		want     string
	}{
		"the last":       {[]uint64{4}, "4/1/1 5/1/0"},
		"all":            {[]uint64{1, 3, 4}, "1/1/3 3/1/2 4/1/1 5/1/0"},
		"not the last":   {[]uint64{1, 3}, "5/1/0"},
		"with a gap":     {[]uint64{1, 4}, "5/1/0"},
		"more than were": {[]uint64{1, 2, 3, 4}, "5/1/0"},
	} {
		for kind, selector := range selectors {
			subtest(t, kind+"/"+name, func(t *testing.T) {
				s := serverWith(t, engine.Settings{}, "a", "other", "b", "a", "b")
				c := s.selecting(selector, engine.ConsumerSettings{Ack: engine.AckNone, Filters: []string{"a", "b"}})
				s.expect(c, 3, 1, 3, 4)
				c.Return(test.returned)
				want(t, "deliveries", s.deliveries(c), test.want)
				want(t, "delivered", c.State().Delivered, "{4 5}")
			})
		}
	}
}

func TestReturnedPartOfAStartSelectionSurvivesARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "x", "b", "x", "c")
		settings := engine.ConsumerSettings{Ack: engine.AckNone, Start: engine.StartWithLastPerSubject}
		c := s.consumer("c", settings)
		s.expect(c, 2, 1, 3)
		s.reconfigure(c, settings) // writes a snapshot
		c.Return([]uint64{1, 3})
		s.reboot()
		s.expect(s.stream.Consumer("c"), 9, 1, 3, 4, 5)
	})
}

func TestTentativeDeliveryHoldsItsMessageUntilItIsReleased(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		end  func(*server, *engine.Consumer, *engine.Page)
		want string
	}{
		"released": {func(_ *server, c *engine.Consumer, p *engine.Page) { c.Release(p) }, "3:c"},
		"partly returned": {func(_ *server, c *engine.Consumer, p *engine.Page) {
			c.Return([]uint64{2})
			c.Release(p)
		}, "2:b 3:c"},
		"deleted": {func(s *server, c *engine.Consumer, p *engine.Page) {
			must(s, c.Delete(s.Context()))
			c.Release(p)
		}, ""},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, interestStream)
			c := s.consumer("c", engine.ConsumerSettings{Ack: engine.AckNone})
			other := s.consumer("other", engine.ConsumerSettings{})
			s.publish("a", "b", "c")
			page := engine.Page{Tentative: true}
			must(t, c.Fetch(t.Context(), 2, &page))
			s.drainAcking(other)
			want(t, "messages before", s.contents(), "1:a 2:b 3:c")
			test.end(s, c, &page)
			s.elapse(time.Second)
			want(t, "messages", s.contents(), test.want)
		})
	}
}

// drainAcking acknowledges all that a consumer delivers, and returns the sequences.
func (s *server) drainAcking(c *engine.Consumer) (seqs []uint64) {
	s.Helper()
	for more := true; more; {
		page := s.fetch(c, 9)
		for _, d := range page.Deliveries {
			s.ack(c, engine.Ack, d.Seq)
			seqs = append(seqs, d.Seq)
		}
		more = page.More || len(page.Deliveries) > 0
	}
	return seqs
}

// rejecting is a selector that fails on the messages of one subject.
type rejecting struct {
	bySubject
	subject string
}

func (r rejecting) Select(ctx context.Context, records []storage.Record, verdicts []engine.Verdict) (int, error) {
	n, err := r.bySubject.Select(ctx, records, verdicts)
	for i := range n {
		if string(records[i].Subject) == r.subject {
			verdicts[i].Skip, verdicts[i].Failed = true, true
		}
	}
	return n, err
}

func TestRedeliveryThatTheSelectorSkipsCountsAsAcknowledged(t *testing.T) {
	t.Parallel()
	messagesLeft := map[engine.Retention]string{engine.Interest: "2:a.2", engine.WorkQueue: "1:a.1 2:a.2"}
	for retention, left := range messagesLeft {
		for _, keyed := range []bool{false, true} {
			subtest(t, fmt.Sprint(retention, " keyed ", keyed), func(t *testing.T) {
				s := serverWith(t, engine.Settings{Retention: retention})
				c := s.selecting(bySubject{keyed: keyed}, engine.ConsumerSettings{})
				s.publish("a.1", "a.2")
				s.expect(c, 1, 1)
				s.ack(c, engine.Nak, 1)
				c.SetSelector(rejecting{bySubject{keyed: keyed}, "a.1"})
				s.deliveries(c)
				state := c.State()
				want(t, "skipped and failed", []uint64{state.Skipped, state.Failures}, "[1 1]")
				want(t, "unacknowledged", unacked(c), "[2:awaiting_ack]")
				s.elapse(time.Second)
				want(t, "messages", s.contents(), left)
			})
		}
	}
}

// failing is a selector that examines nothing.
type failing struct{ bySubject }

func (failing) Select(context.Context, []storage.Record, []engine.Verdict) (int, error) {
	return 0, errInjected
}

func TestFailureOfTheSelectorSkipsNoMessage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a")
		c := s.selecting(failing{}, engine.ConsumerSettings{})
		wantError(t, c.Fetch(t.Context(), 9, new(engine.Page)), errInjected)
		want(t, "is unavailable", c.Unavailable(), nil)
		c.SetSelector(bySubject{})
		want(t, "deliveries", s.deliveries(c), "1/1/0")
	})
}

func TestSuccessorWaitsForTheCommitOfItsPredecessorsAck(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		volatile bool
		next     string
		waits    bool
	}{
		"same key":  {next: "a.ok", waits: true},
		"other key": {next: "b.ok"},
		"volatile":  {volatile: true, next: "a.ok"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, "a.ok", "c.ok", test.next)
			c := s.selecting(bySubject{keyed: true}, engine.ConsumerSettings{Volatile: test.volatile})
			s.expect(c, 2, 1, 2)
			var fetched <-chan string
			s.withoutCommits(func() {
				c.Acknowledge(engine.Acknowledgement{Seq: 1}, nil)
				s.elapse(time.Second)
				c.Acknowledge(engine.Acknowledgement{Seq: 2}, nil)
				fetched = inBackground(func() string { return s.deliveries(c) })
				want(t, "waits", len(fetched) == 0, test.waits)
			})
			want(t, "deliveries", <-fetched, "3/1/0")
		})
	}
}

func TestSuccessorIsNotSentIfItsPredecessorsAckIsNotWritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a.ok", "a.ok")
		c := s.keyedConsumer("c")
		s.expect(c, 9, 1)
		c.Acknowledge(engine.Acknowledgement{Seq: 1}, nil)
		s.disks.readOnly.Store(true)
		var page engine.Page
		wantError(t, c.Fetch(t.Context(), 9, &page), engine.ErrStopped)
		want(t, "page", []any{page.Deliveries, page.More}, "[[] false]")
		s.crash()
	})
}

func TestBlockedKeysAreKnownAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a.ok", "b.ok", "c.ok", "b.ok", "c.ok", "c.ok")
		s.expect(s.keyedConsumer("c"), 9, 1, 2, 3)
		s.reboot()
		c := s.stream.Consumer("c")
		c.SetSelector(bySubject{keyed: true})
		s.disks.pageRecords.Store(2)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		want(t, "without time to read", c.Blockage(ended), engine.Blockage{})
		want(t, "blockage", c.Blockage(t.Context()), engine.Blockage{Keys: 2, Seq: 2})
		want(t, "delivered", c.State().Delivered.Consumer, 3)
	})
}

func TestSelectorSeesFewMoreMessagesThanAreNeeded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{})
		s.appendAll(batchOf(strings.Repeat("a.skip ", 60) + strings.Repeat("a.ok ", 200)))
		probe := &lockProbe{h: s.fixture}
		c := s.selecting(probe, engine.ConsumerSettings{})
		for seq := uint64(61); seq < 75; seq++ {
			probe.largest = 0
			s.expect(c, 1, seq)
		}
		want(t, "messages of the last page", probe.largest, 1)
	})
}

func TestPassedMessagesStayPassedAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{Ack: engine.AckExplicit, Filters: []string{"a"}})
		s.expect(c, 9, 1)
		c.Halt()
		s.publish("b")
		s.reboot()
		c = s.stream.Consumer("c")
		s.reconfigure(c, engine.ConsumerSettings{Ack: engine.AckExplicit, Filters: []string{"b"}})
		s.expect(c, 9, 3)
	})
}

// A paused consumer does not search again after the restart.
func TestMessagesPassedBeforeAPauseStayPassedAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		settings := engine.ConsumerSettings{Ack: engine.AckExplicit, Filters: []string{"a"}}
		c := s.consumer("c", settings)
		s.expect(c, 9, 1)
		settings.Paused = time.Now().Add(time.Hour)
		s.reconfigure(c, settings)
		s.publish("b")
		s.reboot()
		c = s.stream.Consumer("c")
		s.reconfigure(c, engine.ConsumerSettings{Ack: engine.AckExplicit, Filters: []string{"b"}})
		s.expect(c, 9, 3)
	})
}
