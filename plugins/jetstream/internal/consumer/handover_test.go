package consumer_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestSuspendedConsumersFinishTheirDeliveriesAndStartNoMore(t *testing.T) {
	onDistantStream(t, durable(), numbers(1, 2), func(s *stream) {
		before := s.pull("1")
		s.Suspend(s.t.Context())
		before.expect("1")
		during := s.pull("1")
		elapse(time.Second)
		during.expect()
		s.Resume()
		elapse(commitTime)
		during.expect("2")
	})
}

func TestFormerLeaderNamesTheClientsThatMustAskAgain(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		s.create(named("idle", durable()))
		s.create(named("push", pushed(api.AckNone)))
		s.create(config{Name: "mirror", Direct: true, DeliverSubject: "copy", InactiveThreshold: time.Hour})
		first := s.pull("1")
		want := consumer.Pulls{"C": {first.subject}, "mirror": {"copy"}}
		s.equal("pulls", s.WaitingPulls(nil, 0), want)

		elapse(time.Second)
		since, earlier := s.env.Now(), consumer.Pulls{"C": {"earlier"}}
		s.equal("of an unused consumer", s.WaitingPulls(earlier, since),
			consumer.Pulls{"C": {"earlier"}, "mirror": {"copy"}})
		want["C"] = append(want["C"], s.pull("1").subject)
		s.equal("of a used one", s.WaitingPulls(earlier, since), want)

		s.equal("at the end", s.Resign(), want)
		first.expect()
		s.equal("consumers", len(s.All()), 0)
		for _, action := range []api.ConsumerAction{api.CreateOrUpdate, api.UpdateOnly} {
			_, err := s.request(durable(), action, owner)
			s.fails(err, api.ErrClusterNotAvailable)
		}
	})
}

func TestFollowerAndNextLeaderReportWhatTheLeaderDid(t *testing.T) {
	onStream(t, func(s *stream) {
		c := s.create(with(durable(), func(c *config) {
			c.MaxDeliver = 1
			c.PriorityGroups = []string{"g"}
			c.PriorityPolicy = api.PriorityOverflow
		}))
		s.add("1", "2", "3")
		received := s.pull(`{"group":"g","batch":2}`).expect("1", "2")
		elapse(time.Second)
		s.ack(received[0])
		elapse(ackWait)
		s.check(c.Pause(s.t.Context(), time.Now().Add(time.Hour).UTC()))
		describe := func(info *api.ConsumerInfo) string { return string(wire.MustMarshal(info)) }
		led := s.info()
		s.equal("redelivered", led.NumRedelivered, 0)
		s.Resign()
		s.equal("follower", describe(consumer.Describe("S", s.stored.Consumer("C"), time.Now().UnixNano())),
			describe(led))
		s.serveStored()
		s.equal("next leader", describe(s.info()), describe(led))

		s.create(config{Name: "mirror", Direct: true, DeliverSubject: "copy"})
		s.equal("hidden", consumer.Describe("S", s.stored.Consumer("mirror"), 0) == nil, true)
	})
}

func TestPatternsMatchTheRequestsAndAcknowledgementsOfAllConsumers(t *testing.T) {
	onStream(t, func(s *stream) {
		c := s.create(durable())
		s.add("1")
		s.equal("subjects", s.PullSubjects(), "[$JS.API.CONSUMER.MSG.NEXT.S.C]")
		for _, name := range append(s.PullSubjects(), c.AckSubject(s.t.Context(), 1), c.AckSubject(s.t.Context(), 2)) {
			s.equal(name, slices.ContainsFunc(s.Patterns(), func(p string) bool { return subject.Matches(p, name) }),
				true)
		}
	})
}

func TestRelayCarriesRequestsAndAcknowledgementsToTheNextLeader(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable())
		s.create(named("push", pushed(api.AckNone)))
		s.add("1", "2", "3")
		in := s.pull(fmt.Sprintf(`{"batch":5,"expires":%d,"idle_heartbeat":%d}`, time.Minute, 20*time.Second))
		received := in.expect("1", "2", "3")
		short := s.pull(fmt.Sprintf(`{"expires":%d}`, time.Second))
		relay := must(s.StartRelay())
		relay.TakePulls(s.t.Context(), "")
		s.equal("left", s.Resign(), consumer.Pulls{})
		confirmations := s.newInbox()
		s.publish(message{subject: received[0].reply, reply: confirmations.subject, body: "+TERM"},
			message{subject: received[1].reply, reply: confirmations.subject, body: "+NXT"})
		elapse(2 * time.Second)
		s.serveStored()
		events := s.listen("$JS.EVENT.ADVISORY.CONSUMER.*.S.C")
		relay.Forward()
		confirmations.expect("")
		events.expectEvents("MSG_TERMINATED")
		short.expect(wire.StatusTimeout)
		in.expect(wire.StatusHeartbeat)
		s.expectProgress(progress{floor: 2, delivered: 3, unacked: 1})

		relay.TakePulls(s.t.Context(), "") // too late, so they stay
		s.add("4", "5", "6")
		in.expect("4", "5")
		s.Resign()
		s.ack(received[2])
		s.serveStored()
		relay.Close()
		s.expectProgress(progress{floor: 3, delivered: 5, unacked: 2, left: 1})
		confirmations.expect()
	})
}

func TestRelayedRequestThatFindsNoLeaderIsEnded(t *testing.T) {
	inEachCase(t, map[string]string{"taken": "", "left to its consumer": "C"}, func(s *stream, except string) {
		s.create(durable())
		in := s.pull("1")
		relay := must(s.StartRelay())
		defer relay.Close()
		relay.TakePulls(s.t.Context(), except)
		s.equal("left", len(s.Resign()), len(except))
		relay.Forward()
		if except == "" {
			in.expect(wire.StatusLeaderChanged)
		}
		in.expect()
	})
}

func TestStreamRemembersWhereItsLatestReadersBegan(t *testing.T) {
	onStream(t, func(s *stream) {
		s.add("1", "2")
		late, early := s.create(config{DeliverPolicy: api.DeliverNew}), s.create(config{})
		late.RecordStart([]byte("late"))
		seq, known := early.StartOf([]byte("late"))
		s.equal("start", []any{seq, known}, "[2 true]")
		remembered := 0
		for _, reader := range numbers(1, 1100) {
			early.RecordStart([]byte(reader))
		}
		for _, reader := range append(numbers(1, 1100), "late") {
			if _, known := late.StartOf([]byte(reader)); known {
				remembered++
			}
		}
		s.equal("remembered", remembered, 1024)
	})
}

func TestMessagesThatWereGoneBeforeTheCountAreMissedOnlyIfTheConsumerWantedEach(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stream api.StreamConfig
		filter string
		missed uint64
	}{
		"no filter":              {api.StreamConfig{}, "", 3},
		"filter of all subjects": {api.StreamConfig{}, "s.>", 3},
		"narrow filter":          {api.StreamConfig{}, "s.a", 0},
		"mirror":                 {api.StreamConfig{Mirror: &api.StreamSource{}}, "", 0},
		"sources":                {api.StreamConfig{Sources: []*api.StreamSource{{}}}, "s.>", 0},
		"sources and no filter":  {api.StreamConfig{Sources: []*api.StreamSource{{}}}, "", 3},
		"interest":               {interest.stream, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			c.stream.MaxMsgs = 2
			onStreamWith(t, setup{stream: c.stream}, func(s *stream) {
				reader, resumed := s.create(filtered("C", c.filter)), s.create(filtered("D", c.filter))
				s.add(numbers(1, 5)...)
				s.equal("missed", reader.CountMissed().Unprocessed, c.missed)
				s.equal("missed after 1", resumed.CountMissedAfter(1).Unprocessed, max(c.missed, 1)-1)
				s.add("6")
				s.equal("missed later", reader.CountMissed(), engine.Evicted{Unprocessed: c.missed + 1, Highest: 4})
			})
		})
	}
}
