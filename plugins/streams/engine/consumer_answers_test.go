package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// unacked describes a consumer's unacknowledged messages, such as "[1:queued]".
func unacked(c *engine.Consumer) (states []string) {
	for _, d := range c.Unacked(0, 100, func(engine.DeliveryStatus) bool { return true }) {
		states = append(states, fmt.Sprint(d.Seq, ":", d.State))
	}
	return states
}

func TestUnacknowledgedMessagesCanBeInspected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a.ok", "b.ok", "c.ok", "d.ok", "a.ok", "a.ok")
		c := s.consumer("c", engine.ConsumerSettings{Selective: true, DeadLetters: true})
		c.SetSelector(bySubject{keyed: true})
		s.expect(c, 9, 1, 2, 3, 4)
		c.Acknowledge(engine.Acknowledgement{Kind: engine.Nak, Seq: 2, Position: 2, Delay: time.Hour}, nil)
		s.ack(c, engine.Nak, 3)
		s.ack(c, engine.Term, 4)
		want(t, "states", unacked(c), "[1:awaiting_ack 2:delayed 3:queued 4:dead_letter]")
		found := c.Unacked(0, 9, func(d engine.DeliveryStatus) bool { return d.Blocks > 0 })
		want(t, "blocking", []any{len(found), found[0].Blocks, found[0].Deliveries}, "[1 2 1]")
		want(t, "delivered now", found[0].Time.Equal(s.clock.Now()), true)
		want(t, "a page", len(c.Unacked(3, 1, func(d engine.DeliveryStatus) bool { return d.Seq >= 3 })), 1)
		must(t, c.Update(t.Context(), engine.ConsumerSettings{Selective: true, MaxDeliver: 1}, nil))
		want(t, "states without dead letters", unacked(c), "[1:awaiting_ack 2:delayed 3:exhausted]")
	})
}

func TestSingleMessagesAreAcknowledgedDespiteACumulativePolicy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Retention: engine.WorkQueue}, "a", "b", "c", "d", "e", "f")
		c := s.consumer("c", engine.ConsumerSettings{Ack: engine.AckAllBelow, DeadLetters: true})
		s.expect(c, 9, 1, 2, 3, 4, 5, 6)
		c.AcknowledgeOnly(engine.Acknowledgement{Seq: 4})
		c.AcknowledgeOnly(engine.Acknowledgement{Kind: engine.Term, Seq: 2, Reason: "bad"})
		want(t, "reason", s.event(engine.Terminated, c, 2).Reason, "bad")
		c.AcknowledgeOnly(engine.Acknowledgement{Seq: 2})
		c.AcknowledgeOnly(engine.Acknowledgement{Kind: engine.Term, Seq: 4})
		s.elapse(time.Second)
		want(t, "messages", messagesOf(t, s.stream), "1:a 2:b 3:c 5:e 6:f")
		want(t, "finished", c.AcknowledgeBelow(6, []uint64{2, 3, 4}), "[2 4]")
		s.elapse(time.Second)
		want(t, "messages", messagesOf(t, s.stream), "2:b 3:c 6:f")
		want(t, "events", len(s.frontend.events), 0)
		c.RedeliverPending()
		s.expect(c, 9, 3, 6)
	})
}

func TestUncountedNakTakesOneDeliveryBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a")
		c := s.consumer("c", engine.ConsumerSettings{MaxDeliver: 1})
		for range 3 {
			d := s.fetch(c, 1).Deliveries[0]
			want(t, "attempts", d.Attempts, 1)
			nak := engine.Acknowledgement{Kind: engine.Nak, Uncounted: true, Seq: 1, Position: d.Position - 1,
				Attempt: 1}
			if d.Position > 1 {
				want(t, "a repeat of the last nak counts", c.Acknowledge(nak, nil).Effective, false)
			}
			nak.Position = d.Position
			want(t, "the nak counts", c.Acknowledge(nak, nil).Effective, true)
		}
	})
}

func TestLateAnswerReleasesItsKeyOnlyWhenTheNextWorkerIsDone(t *testing.T) {
	t.Parallel()
	answer := func(kind engine.AckKind) func(*server, *engine.Consumer) {
		return func(_ *server, c *engine.Consumer) {
			c.Acknowledge(engine.Acknowledgement{Kind: kind, Seq: 1, Position: 2, Attempt: 2}, nil)
		}
	}
	for name, test := range map[string]struct {
		late engine.AckKind
		then func(*server, *engine.Consumer)
		next uint64 // the message that is delivered afterwards
	}{
		"ack, and the next worker refuses":  {engine.Ack, answer(engine.Nak), 2},
		"term, and the next worker is done": {engine.Term, answer(engine.Ack), 2},
		"ack, and the next worker times out": {
			engine.Ack, func(s *server, _ *engine.Consumer) { s.elapse(6 * time.Second) }, 2,
		},
		"ack, and the next worker takes longer": {engine.Ack, func(s *server, c *engine.Consumer) {
			s.elapse(4 * time.Second)
			answer(engine.Progress)(s, c)
			s.elapse(4 * time.Second)
			s.expect(c, 9)
			s.elapse(2 * time.Second)
		}, 2},
		"ack, and the ack wait is raised": {engine.Ack, func(s *server, c *engine.Consumer) {
			must(s, c.Update(s.Context(), engine.ConsumerSettings{Selective: true, AckWait: 9 * time.Second}, nil))
			s.elapse(6 * time.Second)
			s.expect(c, 9)
			s.elapse(4 * time.Second)
		}, 2},
		"nak":      {engine.Nak, answer(engine.Nak), 1},
		"progress": {engine.Progress, answer(engine.Nak), 1},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, engine.Settings{}, "a.ok", "a.ok")
			c := s.consumer("c", engine.ConsumerSettings{Selective: true, AckWait: 5 * time.Second})
			c.SetSelector(bySubject{keyed: true})
			s.expect(c, 9, 1)
			s.elapse(6 * time.Second)
			s.expect(c, 9, 1)
			late := engine.Acknowledgement{Kind: test.late, Seq: 1, Position: 1, Attempt: 1}
			want(t, "accepted", c.Acknowledge(late, nil).Effective, test.next == 2)
			if test.next == 2 {
				late.Kind = engine.Term
				want(t, "a second answer is accepted", c.Acknowledge(late, nil).Effective, false)
			}
			s.expect(c, 9)
			test.then(s, c)
			s.expect(c, 9, test.next)
			synctest.Wait()
			want(t, "terminated", len(s.frontend.events) == 1, test.late == engine.Term)
		})
	}
}

func TestAcknowledgementForTheMessageOfAnotherStreamIsIgnored(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"main", "shared"} {
		for _, restart := range []bool{false, true} {
			subtest(t, fmt.Sprint(store, " restart ", restart), func(t *testing.T) {
				s := serverWith(t, engine.Settings{Store: store}, "a", "b", "c", "d")
				c := s.consumer("c", engine.ConsumerSettings{})
				times := map[uint64]int64{}
				for _, d := range s.fetch(c, 4).Deliveries {
					times[d.Seq] = d.Time
				}
				if restart {
					s.reboot()
					c = s.stream.Consumer("c")
				}
				result := func(seq uint64, time int64, answered bool) string {
					r := c.Acknowledge(engine.Acknowledgement{Seq: seq, Time: time, Answered: answered}, nil)
					return fmt.Sprint("foreign ", r.Foreign && r.Ahead, ", effective ", r.Effective)
				}
				const foreign, own, repeated = "foreign true, effective false", "foreign false, effective true",
					"foreign false, effective false"
				want(t, "other time", result(4, 1, false), foreign)
				want(t, "beyond the end", result(5, 1, false), foreign)
				want(t, "own time", result(4, times[4], false), own)
				want(t, "other time, without effect", result(4, 1, false), repeated)
				want(t, "other time, to be answered", result(4, 1, true), foreign)
				want(t, "own time, to be answered", result(4, times[4], true), repeated)
				must(t, s.stream.Remove(t.Context(), 4, false))
				want(t, "removed", result(4, 1, true), repeated)
				s.disks.down.Store(true)
				if restart && store == "main" { // a shared store has supplied the times around the first one
					want(t, "unavailable", result(2, times[2], false), foreign)
				} else {
					want(t, "known", result(2, times[2], false), own)
				}
				s.disks.down.Store(false)
			})
		}
	}
}

func TestStreamKnowsWhetherAnUnconfirmedAckIsUnwritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b")
		c := s.consumer("c", engine.ConsumerSettings{})
		s.expect(c, 2, 1, 2)
		c.Acknowledge(engine.Acknowledgement{Kind: engine.Progress, Seq: 1}, nil)
		c.Acknowledge(engine.Acknowledgement{Seq: 9}, nil)
		want(t, "after answers that settle nothing", engine.HoldsPlainAck(s.stream), false)
		c.Acknowledge(engine.Acknowledgement{Seq: 1}, nil)
		want(t, "after an ack", engine.HoldsPlainAck(s.stream), true)
		s.elapse(time.Second)
		want(t, "a second later", engine.HoldsPlainAck(s.stream), false)
	})
}

func TestUpdateThatChangesNothingWritesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{})
		settings := engine.ConsumerSettings{Volatile: true}
		c := s.consumer("c", settings)
		later := s.clock.Now().Add(time.Hour)
		for i, change := range []func(){
			func() {}, // only the configuration differs
			func() { settings.Volatile = false },
			func() { settings.Start = engine.StartWithNew },
			func() { settings.StartSeq = 3 },
			func() { settings.StartTime = later },
			func() { settings.Filters = []string{"a"} },
			func() { settings.Ack = engine.AckAllBelow },
			func() { settings.AckWait = time.Second },
			func() { settings.Backoff = []time.Duration{time.Second} },
			func() { settings.MaxDeliver = 2 },
			func() { settings.MaxPending = 2 },
			func() { settings.Paused = later },
			func() { settings.Hidden = true },
			func() { settings.DeadLetters = true },
			func() { settings.Ordered = true },
			func() { settings.Selective = true },
			func() { settings.KeptUntil = later },
		} {
			change()
			for _, differs := range []bool{true, false} {
				changed, err := c.UpdateIfChanged(t.Context(), settings, nil)
				want(t, fmt.Sprint("update ", i), []any{changed, err}, []any{differs, nil})
			}
		}
		must(t, c.Delete(t.Context()))
		_, err := c.UpdateIfChanged(t.Context(), settings, nil)
		wantError(t, err, engine.ErrConsumerGone)
	})
}

func TestMirrorResumesAtTheSameTimeAsOtherConsumers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{})
		begin := s.clock.Now()
		for range 12 {
			s.clock.Advance(time.Second)
			s.publish("a")
		}
		for _, seq := range []uint64{1, 6, 7, 12} {
			must(t, s.stream.Remove(t.Context(), seq, false))
		}
		for second, first := range []string{"2", "2", "2", "3", "4", "5", "8", "8", "8", "9", "10", "11", "", ""} {
			for _, hidden := range []bool{false, true} {
				c := s.consumer("c", engine.ConsumerSettings{
					Start: engine.StartAtTime, StartTime: begin.Add(time.Duration(second) * time.Second),
					Hidden: hidden,
				})
				got := ""
				for _, d := range s.fetch(c, 1).Deliveries {
					got = fmt.Sprint(d.Seq)
				}
				want(t, fmt.Sprint("first message from second ", second), got, first)
				must(t, c.Delete(t.Context()))
			}
		}
		s.elapse(time.Second)
		s.disks.down.Store(true)
		mirror := engine.ConsumerSettings{Start: engine.StartAtTime, StartTime: begin, Hidden: true}
		_, err := s.stream.AddConsumer(t.Context(), "behind", mirror, nil)
		wantError(t, err, engine.ErrUnavailable)
		mirror.StartTime = s.clock.Now()
		s.consumer("current", mirror) // which needs no read
	})
}

func TestFetchBorrowsItsMemoryFromTheAccountsBuffer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{}, "a", "b", "c")
		c := s.consumer("c", engine.ConsumerSettings{})
		buffer := new(budget.Table).Of("A").NewBuffer(1<<20, func() {})
		ctx := budget.With(t.Context(), buffer)
		var page engine.Page
		for _, subject := range []string{"a", "b", "c"} {
			must(t, c.Fetch(ctx, 1, &page))
			want(t, "body", string(page.Deliveries[0].Payload), "body of "+subject)
			c.Release(&page)
			buffer.Release()
			want(t, "deliveries after the release", len(page.Deliveries), 0)
		}
	})
}
