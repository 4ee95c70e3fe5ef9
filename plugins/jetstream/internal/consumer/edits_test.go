package consumer_test

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// These tests edit, reset and restore consumers that have unfinished work.

func TestDeadLettersOfTwoConsumersHaveDifferentIDs(t *testing.T) {
	onStream(t, func(s *stream) {
		out, dead := s.listen("out"), s.listen("dead")
		s.create(pushed(api.AckExplicit, metakey.DeadLetter, "dead"))
		s.create(named("D", pushed(api.AckExplicit, metakey.DeadLetter, "dead")))
		s.add("1")
		s.answer("+TERM", out.expect("1", "1")...)
		letters := dead.expect("1", "1")
		s.equal("IDs differ", letters[0].field(wire.HeaderMsgID) != letters[1].field(wire.HeaderMsgID), true)
	})
}

func TestLimitAndDeadLettersInOneEditApplyToQueuedMessages(t *testing.T) {
	onStream(t, func(s *stream) {
		dead := s.listen("dead")
		s.create(durable())
		s.add(numbers(1, 3)...)
		for range 4 {
			s.answer("-NAK", s.pull("3").take()...)
		}
		s.create(with(durable(metakey.DeadLetter, "dead"), func(c *config) { c.MaxDeliver = 3 }))
		dead.expect(numbers(1, 3)...)
	})
}

func forwardingFrom(filter, to string, pairs ...string) config {
	return with(durable(append(pairs, metakey.Forward, to)...), func(c *config) {
		c.FilterSubject = filter
		c.MaxAckPending = 2
	})
}

func TestPendingForwardsKeepTheMappingOfTheirFilter(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(forwardingFrom("s.a.>", "to.>"))
		s.add("s.a.x 1", "s.a.y 2")
		s.create(forwardingFrom("s.b.>", "to.>"))
		s.add("s.b.z 3")
		target := s.listen("to.*")
		s.restart()
		copies := target.expect("1", "2")
		s.answer(isStored, copies...)
		copies = append(copies, target.expect("3")...)
		s.equal("subjects", []string{copies[0].subject, copies[1].subject, copies[2].subject}, "[to.x to.y to.z]")
		s.expectMessages(1)
	})
}

func TestHeldForwardsOutlastANewFilter(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(forwardingFrom("s.a.>", "to.>", metakey.OrderBy, "subject"))
		s.add("s.a.x 1", "s.a.x 2", "s.a.x 3")
		s.create(forwardingFrom("s.b.>", "to.>", metakey.OrderBy, "subject"))
		target := s.listen("to.x")
		s.restart()
		for _, body := range numbers(1, 3) {
			s.answer(isStored, target.expect(body)...)
		}
		s.expectMessages(0)
	})
}

func TestPendingForwardsThatNothingMapsFreeTheirSlotsAndStayInTheStream(t *testing.T) {
	t.Parallel()
	retentions := map[string]api.Retention{"interest": api.InterestRetention, "work queue": api.WorkQueueRetention}
	for name, retention := range retentions {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, setup{stream: api.StreamConfig{Retention: retention}}, func(s *stream) {
				s.create(forwardingFrom("s.a.>", "to.>"))
				s.add("s.a.x 1", "s.a.y 2")
				target := s.listen("to.*")
				s.create(forwardingFrom("s.b.*", "to.*"))
				s.add("s.b.z 3")
				elapse(3 * time.Second)
				s.answer(isStored, target.expect("3")...)
				s.equal("pending", s.info().NumAckPending, 0)
				s.contains(s.log.take(), "stays in its stream", "removed the filter")
				s.create(forwardingFrom("s.b.*", "elsewhere.*"))
				s.restart()
				s.expectMessages(2)
			})
		})
	}
}

func TestEndOfAForwardSettlesItsMessagesOutsideOfTheFilter(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(forwardingFrom("s.a.>", "to.>"))
		s.add("s.a.x 1", "s.a.y 2")
		s.create(forwardingFrom("s.b.>", "to.>"))
		s.create(with(durable(), func(c *config) { c.FilterSubject = "s.b.>" }))
		s.expectMessages(0)
		s.equal("pending", s.info().NumAckPending, 0)
		s.restart()
		s.expectMessages(0)
	})
}

// The stream has no frontend yet while its load removes messages.
func TestStreamLoadsAlthoughItsSweepRemovesPendingMessages(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.FilterSubject = "s.b" }))
		keeper := must(s.stored.AddConsumer(s.t.Context(), "keeper", engine.ConsumerSettings{Volatile: true}, nil))
		s.add("s.a 1")
		pending := engine.ConsumerBackup{
			Delivered: engine.Position{Consumer: 1, Stream: 1},
			Unsettled: []engine.UnackedMessage{{Seq: 1, Position: 1, Attempts: 1, Given: time.Now()}},
		}
		settings := engine.ConsumerSettings{Filters: []string{"s.b"}}
		must(s.stored.RestoreConsumer(s.t.Context(), "refiltered", settings, nil, pending))
		s.equal("remaining", keeper.State().Remaining, 1)
		s.Close()
		s.reload()
		elapse(time.Second)
		s.serveStored()
		s.expectMessages(0)
	})
}

// terminate leaves the consumer C with the dead letters 1 and 2, for which there is no stream.
func (s *stream) terminate() {
	s.create(with(durable(metakey.DeadLetter, "dead"), func(c *config) { c.FilterSubject = "s.a" }))
	s.add("1", "2")
	s.answer("+TERM", s.pull("2").expect("1", "2")...)
}

func TestWaitingDeadLettersOutlastAChangeOfTheirConsumer(t *testing.T) {
	restore := func(s *stream, edit func([]byte) []byte) {
		saved := must(s.Snapshot(2))[0]
		s.create(named("keeper", durable()))
		s.check(s.Delete(s.t.Context(), "C"))
		s.check(s.Restore(s.t.Context(), consumer.Snapshot{Name: "C", Document: edit(saved.Document)}))
		s.check(s.Delete(s.t.Context(), "keeper"))
	}
	listed := regexp.MustCompile(`,"trellis_dead_letters":\{.*?\}\}`)
	changes := map[string]func(*stream){
		"reset": func(s *stream) {
			info := must(must(s.Get("C")).Reset(s.t.Context(), 0))
			s.equal("position", info.Delivered.Consumer, 1)
		},
		"reset ahead": func(s *stream) { must(must(s.Get("C")).Reset(s.t.Context(), 3)) },
		"new filter": func(s *stream) {
			s.create(with(durable(metakey.DeadLetter, "dead"), func(c *config) { c.FilterSubject = "s.b" }))
		},
		"restore": func(s *stream) { restore(s, func(document []byte) []byte { return document }) },
		"restore from 0.11": func(s *stream) {
			restore(s, func(document []byte) []byte { return listed.ReplaceAll(document, nil) })
		},
	}
	t.Parallel()
	for name, change := range changes {
		for suffix, restarts := range map[string]bool{"": false, " and restart": true} {
			t.Run(name+suffix, func(t *testing.T) {
				onStreamWith(t, interest, func(s *stream) {
					s.terminate()
					change(s)
					if restarts {
						s.restart()
					}
					elapse(0)
					dead := s.listen("dead")
					elapse(time.Second)
					s.answer(isStored, dead.expect("1")...)
					s.answer(isStored, dead.expect("2")...)
					s.expectMessages(0)
				})
			})
		}
	}
}

func TestResetTakesBackTheDeadLettersThatItDeliversAgain(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.terminate()
		elapse(0)
		must(must(s.Get("C")).Reset(s.t.Context(), 2))
		dead := s.listen("dead")
		elapse(time.Second)
		s.answer(isStored, dead.expect("1")...)
		elapse(time.Minute)
		dead.expect()
		s.answer("+TERM", s.pull("1").expect("2")...)
		s.answer(isStored, dead.expect("2")...)
		s.expectMessages(0)
	})
}

func TestDeletedConsumerReleasesDeadLettersOutsideOfItsFilter(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.terminate()
		s.create(with(durable(metakey.DeadLetter, "dead"), func(c *config) { c.FilterSubject = "s.b" }))
		s.expectMessages(2)
		s.check(s.Delete(s.t.Context(), "C"))
		s.expectMessages(0)
	})
}

func TestRestoredConsumerDoesNothingUntilItIsStarted(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(forwarding())
		s.add("1", "2")
		saved := must(s.Snapshot(2))[0]
		s.check(s.Delete(s.t.Context(), "C"))
		target := s.listen("to")
		s.check(s.Set.Restore(s.t.Context(), saved))
		s.info()
		elapse(time.Minute)
		target.expect()
		s.Start()
		target.expect("1", "2")
	})
}

func TestConsumerFromBeforeAScaleUpOfItsInterestStreamIsRestored(t *testing.T) {
	onStreamWith(t, interest, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.Replicas = 1 }))
		s.reconfigure(func(c *api.StreamConfig) { c.Replicas = 3 })
		saved := must(s.Snapshot(0))[0]
		s.check(s.Delete(s.t.Context(), "C"))
		s.check(s.Restore(s.t.Context(), saved))
		s.expectResolved()
	})
}

// follow makes the request of a source in another account, which has copied the stream up to a sequence.
func (s *stream) follow(after uint64) *consumer.Consumer {
	return s.create(config{
		Name: "JS_SRC_x", Direct: true, Sourcing: true, DeliverSubject: "copy", AckPolicy: api.AckNone,
		DeliverPolicy: api.DeliverByStartSequence, StartSequence: after + 1, FlowControl: true,
		IdleHeartbeat: time.Second,
	})
}

func (s *stream) changeRetention(to api.Retention, outcome error) error {
	next := *s.config.Load()
	next.Retention = to
	change, err := s.BeginRetentionChange(s.t.Context(), &next, nil)
	if err != nil {
		return err
	}
	if outcome != nil {
		change.Abort(s.t.Context())
		return outcome
	}
	defer change.Finish(s.t.Context())
	s.config.Store(&next)
	settings := s.stored.Settings()
	settings.Retention = retentions[to]
	return s.stored.Update(s.t.Context(), settings, nil)
}

func TestConsumerOfADownstreamSuitsTheRetention(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add(numbers(1, 4)...)
		s.follow(1)
		copies := s.listen("copy")
		copies.expect("2", "3", "4")

		refused := errors.New("refused")
		s.equal("refused", errors.Is(s.changeRetention(api.InterestRetention, refused), refused), true)
		s.equal("durable after a failure", s.exists("JS_SRC_x"), false)

		s.check(s.changeRetention(api.InterestRetention, nil))
		copies.expect(wire.StatusLeaderChanged)
		copies.leave()
		s.restart()
		s.expectMessages(3)
		s.equal("inactive threshold", s.follow(2).Config().InactiveThreshold, time.Duration(0))
		copies = s.listen("copy")
		copies.expect("2", "3", "4")

		s.check(s.changeRetention(api.LimitsRetention, nil))
		copies.expect(wire.StatusLeaderChanged)
		s.follow(4)
		s.equal("durable at last", s.exists("JS_SRC_x"), false)
	})
}

func TestConsumerForADownstreamThatNeverReturnsIsDeleted(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1")
		s.follow(0)
		s.check(s.changeRetention(api.InterestRetention, nil))
		elapse(59 * time.Minute)
		s.expectMessages(1)
		elapse(2 * time.Minute)
		s.expectMessages(0)
	})
}

// expectMessages checks the number of the stream's messages, once the removals are committed.
func (s *stream) expectMessages(want int) {
	s.t.Helper()
	elapse(0)
	s.check(s.stored.Barrier(s.t.Context()))
	s.equal("messages", s.stored.State().Messages, want)
}
