package consumer_test

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// wanted is a filter for the bodies that are a number above 1. It fails on other texts.
const wanted = "json > 1"

// reportOf returns the state that an info has in its metadata.
func reportOf(info *api.ConsumerInfo) metadata {
	report := metadata{}
	for key, value := range info.Config.Metadata {
		if name, isReport := strings.CutPrefix(key, api.ReportPrefix); isReport {
			report[name] = value
		}
	}
	return report
}

func TestFilterFollowsUpdatesAndSurvivesARestart(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.Filter, wanted))
		s.add("1", "text", "2")
		in := s.pull("100")
		s.ack(in.expect("2")...)
		counts := metadata{"passed_over": "2", "filter_failures": "1"}
		s.equal("report", reportOf(s.info()), counts)
		s.equal("report of a follower", reportOf(consumer.Describe("S", s.stored.Consumer("C"), 0)), counts)

		c := s.create(durable(metakey.Filter, "json > 2"))
		s.check(c.Pause(s.t.Context(), time.Time{}))
		s.add("2", "3")
		in.expect("3")
		s.restart()
		s.add("2", "4")
		in = s.pull("100")
		in.expect("4")
		s.create(durable())
		s.add("1")
		in.expect("1")
		s.equal("report", reportOf(s.info()), metadata{})
		s.equal("memory", s.usedMemory(), 0)
	})
}

func TestFilterSearchesBeyondOnePage(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.Filter, "json >= 2500"))
		s.add(numbers(1, 2500)...)
		s.pull(`{"no_wait":true}`).expect("2500")
	})
}

func TestFullBudgetRefusesOnlyNewFilters(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.Filter, wanted))
		snapshots := must(s.Snapshot(0))
		s.limitMemory(1)
		s.create(durable(metakey.Filter, wanted))
		s.fails(s.try(durable(metakey.Filter, "json > 2")), api.ErrConsumerCreate)
		s.fails(s.try(named("D", durable(metakey.Filter, wanted))), api.ErrConsumerCreate)
		s.restart()
		s.add("1", "2")
		s.pull("1").expect("2")
		s.contains(reportOf(s.info())["slowed"], "compiled for each use")
		s.check(s.Delete(s.t.Context(), "C"))
		s.fails(s.Restore(s.t.Context(), snapshots[0]), api.ErrConsumerCreate)
	})
}

func TestConsumerStallsWhileItsTransformIsMissing(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(pushed(api.AckNone, metakey.Transform, "by-body"))
		out := s.listen("out")
		for range 2 {
			s.removed.Store(true)
			s.add("secret")
			elapse(5 * time.Second)
			out.expect()
			s.contains(reportOf(s.info())["stalled"], "no such transform")
			s.equal("warnings", len(s.log.take()), 1)
			s.removed.Store(false)
			elapse(time.Second)
			out.expect("masked")
		}
		s.equal("report", reportOf(s.info()), metadata{"passed_over": "0", "filter_failures": "0"})
		s.equal("memory", s.usedMemory(), 0)
	})
}

func TestOrderPerKeyReportsTheOldestBlockedKey(t *testing.T) {
	long := strings.Repeat("k", 300)
	type order struct{ by, key, inMonitoring string }
	inEachCase(t, map[string]order{
		"subject": {"subject", "s.a", "s.a"},
		"header":  {"header:Key", long[:256], ""},
	}, func(s *stream, want order) {
		s.create(durable(metakey.OrderBy, want.by))
		key := headerBlock("Key: " + long)
		s.addMessages(message{"s.a", "", key, "1"}, message{"s.a", "", key, "2"}, message{subject: "s.b", body: "3"})
		in := s.pull("10")
		first := in.expect("1", "3")[0]
		info := s.info()
		s.equal("report", reportOf(info), metadata{
			"held_back": "1", "blocked_keys": "1", "oldest_blocked_key": want.key, "oldest_blocked_seq": "1",
			"oldest_blocked_time": time.Now().UTC().Format(time.RFC3339Nano),
		})
		consumer.RemoveHeaderKey(info)
		s.equal("in monitoring", []string{info.Selection.OldestKey, reportOf(info)["oldest_blocked_key"]},
			[]string{want.inMonitoring, want.inMonitoring})
		s.ack(first)
		in.expect("2")
		s.equal("report", reportOf(s.info()), metadata{"held_back": "0", "blocked_keys": "0"})
		s.check(s.Delete(s.t.Context(), "C"))
	})
}

func TestFilterWaitsUntilItsAccountHasPaidItsDebt(t *testing.T) {
	onStream(t, func(s *stream) {
		s.budgets().SetLimits(func(string) budget.Limits { return budget.Limits{CPU: 100} })
		s.create(durable(metakey.Filter, wanted))
		s.add("1", "2")
		s.budgets().Of(account).Charge(10 * time.Second)
		in := s.pull("1")
		s.pull("1")
		elapse(time.Second)
		in.expect()
		elapse(time.Minute)
		in.expect("2")
	})
}

func TestOrderPerKeyGoesOnWhenTheBudgetHasRoomForHeldMessages(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.OrderBy, "subject"))
		s.limitMemory(1)
		s.add(append(numbers(1, 2000), "s.b other")...)
		in := s.pull("10")
		in.expect("1")
		s.contains(reportOf(s.info())["slowed"], "holds back no more messages")
		s.limitMemory(0)
		elapse(time.Second)
		in.expect("other")
		s.check(s.Delete(s.t.Context(), "C"))
	})
}

func TestTransformedMessageThatNoClientCanTakeStaysUndelivered(t *testing.T) {
	onStream(t, func(s *stream) {
		s.create(durable(metakey.Transform, "by-body"))
		s.add("split")
		s.pull(`{"max_bytes":5}`).expect(wire.StatusExceedsMaxBytes)
		s.pull("1").expect("first", "second")
	})
}
