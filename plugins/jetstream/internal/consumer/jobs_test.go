package consumer_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/transform"
)

// onWorkQueue runs a test on a work queue with the deliver transform, with and without replication.
func onWorkQueue(t *testing.T, test func(*stream)) {
	t.Parallel()
	for name, replicated := range map[string]bool{"single": false, "replicated": true} {
		t.Run(name, func(t *testing.T) {
			o := setup{stream: api.StreamConfig{Retention: api.WorkQueueRetention}, replicated: replicated}
			onStreamWith(t, o, func(s *stream) {
				s.install(transform.OnDeliver, "s.")
				test(s)
			})
		})
	}
}

func (s *stream) removeTransform() { s.broker.SetTransforms(nil, func() {}) }

func (s *stream) expectStored(want int) {
	s.t.Helper()
	elapse(time.Second)
	s.equal("stored messages", s.stored.State().Messages, want)
}

func TestJobsThatNoWorkerMaySeeAreRarelyOffered(t *testing.T) {
	for name, c := range map[string]struct {
		config config
		most   uint64 // deliveries in ten minutes
	}{"pull": {durable(), 500}, "push": {pushed(api.AckExplicit), 7000}} {
		t.Run(name, func(t *testing.T) {
			onWorkQueue(t, func(s *stream) {
				s.create(c.config)
				s.add(slices.Repeat([]string{"drop", "reject"}, 5)...)
				s.listen("out")
				s.pull("100")
				elapse(10 * time.Minute)
				s.expectStored(10)
				if n := s.info().Delivered.Consumer; n > c.most {
					t.Errorf("%d deliveries", n)
				}
			})
		})
	}
}

func TestWithheldJobBlocksOnlyItsKey(t *testing.T) {
	onWorkQueue(t, func(s *stream) {
		s.create(with(durable(metakey.OrderBy, "subject"), func(c *config) { c.MaxAckPending = 1 }))
		s.add("s.a drop", "s.a 2", "s.b 3")
		in := s.pull("10")
		s.ack(in.expect("3")...)
		in.expect()
		s.removeTransform()
		elapse(20 * time.Second)
		s.ack(in.expect("drop")...)
		s.ack(in.expect("2")...)
		s.expectStored(0)
	})
}

func TestWithheldJobsKeepToMaxAckPendingWhenTheyGo(t *testing.T) {
	onWorkQueue(t, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.MaxAckPending = 2 }))
		s.add(slices.Repeat([]string{"drop"}, 5)...)
		s.pull(`{"batch": 5, "expires": 1000000000}`)
		elapse(time.Hour)
		s.removeTransform()
		in := s.pull("10")
		s.ack(in.expect("drop", "drop")...)
		s.ack(in.expect("drop", "drop")...)
		s.ack(in.expect("drop")...)
		s.expectStored(0)
	})
}

func TestWithheldJobOutlastsARestart(t *testing.T) {
	onStreamWith(t, setup{stream: api.StreamConfig{Retention: api.WorkQueueRetention}}, func(s *stream) {
		s.install(transform.OnDeliver, "s.")
		s.create(with(durable(), func(c *config) { c.MaxDeliver = 1 }))
		s.add("drop")
		s.pull("1").expect()
		s.restart()
		s.removeTransform()
		in := s.pull("1")
		elapse(30 * time.Second)
		in.expect("drop")
	})
}

func TestWithheldJobsDoNotKeepAnInactiveConsumer(t *testing.T) {
	onWorkQueue(t, func(s *stream) {
		s.create(with(durable(), func(c *config) { c.InactiveThreshold = time.Minute }))
		s.add("drop")
		s.pull(`{"batch": 1, "expires": 1000000000}`)
		elapse(3 * time.Minute)
		s.equal("exists", s.exists("C"), false)
		s.expectStored(1)
	})
}

func TestWorkQueueKeepsWhatIsWithheldFromASourceOrByTheConsumersTransform(t *testing.T) {
	for name, c := range map[string]config{
		"source":    with(pushed(api.AckFlowControl), func(c *config) { c.Sourcing = true }),
		"transform": pushed(api.AckExplicit, metakey.Transform, "by-body"),
	} {
		t.Run(name, func(t *testing.T) {
			onStreamWith(t, setup{stream: api.StreamConfig{Retention: api.WorkQueueRetention}}, func(s *stream) {
				if name == "source" {
					s.install(transform.OnDeliver, "s.")
				}
				s.create(c)
				s.listen("out")
				s.add("drop", "reject")
				s.equal("unacknowledged", s.info().NumAckPending, 0)
				s.expectStored(2)
				s.restart()
				s.expectStored(2)
			})
		})
	}
}

func TestOutagesAndRateLimitsUseUpNoDeliveries(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(with(pushed(api.AckExplicit), func(c *config) { c.MaxDeliver = 1 })))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("fragile", "later")
		elapse(3 * ackWait)
		s.expectProgress(progress{delivered: 2, unacked: 2})
		s.failing.Store(false)
		elapse(ackWait)
		out.expect("fragile")
	})
}

func TestAckAllDoesNotCoverAPostponedMessageAfterARestart(t *testing.T) {
	inBothPlaces(t, func(s *stream, transformed func(config) config) {
		s.create(transformed(pushed(api.AckAll)))
		out := s.listen("out")
		s.failing.Store(true)
		s.add("fragile", "2")
		second := out.expect("2")
		s.restart()
		s.ack(second...)
		s.expectProgress(progress{delivered: 2, unacked: 1})
	})
}

func TestFilterDoesNotPassOverAMessageAboveItsCostLimit(t *testing.T) {
	large := `{"items":[` + strings.Repeat("1,", 450_000) + `1]}`
	for _, policy := range []api.AckPolicy{api.AckExplicit, api.AckAll, api.AckNone} {
		t.Run(policy.String(), func(t *testing.T) {
			onStreamWith(t, setup{stream: api.StreamConfig{Retention: api.InterestRetention}}, func(s *stream) {
				c := pushed(policy, metakey.Filter, "json.items.all(n, n > 0)")
				if policy != api.AckNone {
					c.MaxDeliver = 1
				}
				s.create(c)
				out := s.listen("out")
				s.add("text", `{"other":1}`, large)
				elapse(ackWait + 2*time.Second)
				s.expectStored(1)
				s.contains(s.info().Selection.Stalled, "message 3", "cost limit")
				s.create(with(c, func(c *config) { c.Metadata[metakey.Filter] = `subject != ""` }))
				elapse(ackWait)
				out.expect(message{body: large}.String())
				s.equal("stalled", s.info().Selection.Stalled, "")
			})
		})
	}
}
