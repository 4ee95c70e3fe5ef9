package engine_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// evictionCase is a stream that keeps one message of each subject, with a consumer of the subject "a".
type evictionCase struct {
	*server
	c *engine.Consumer
}

func (e evictionCase) deliver() { e.expect(e.c, 1, 1) }

func (e evictionCase) answer(kind engine.AckKind) func() { return func() { e.ack(e.c, kind, 1) } }

// evict replaces the first message of "a".
func (e evictionCase) evict() { e.publish("a") }

func TestEvictionCountsOnlyIfTheConsumerStillNeededTheMessage(t *testing.T) {
	t.Parallel()
	const ackWait, patience = 20 * time.Second, 10 * time.Second
	missed, deadLetter := engine.Evicted{Unprocessed: 1, Highest: 1}, engine.Evicted{DeadLetters: 1}
	wait := func(e evictionCase, d time.Duration) func() { return func() { e.elapse(d) } }
	for name, test := range map[string]struct {
		settings       engine.ConsumerSettings
		live, disabled bool
		steps          func(evictionCase) []func() // of which only the last changes the count
		want           engine.Evicted
	}{
		"not delivered": {steps: func(e evictionCase) []func() { return []func(){e.evict} }, want: missed},
		"not counted":   {disabled: true, steps: func(e evictionCase) []func() { return []func(){e.evict} }},
		"purged":        {steps: func(e evictionCase) []func() { return []func(){e.purgeAll} }},
		"other subject": {steps: func(e evictionCase) []func() { return []func(){func() { e.publish("b", "b") }} }},
		"acknowledged": {steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.answer(engine.Ack), e.evict, wait(e, time.Minute)}
		}},
		"acknowledged afterwards": {steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.evict, e.answer(engine.Ack), wait(e, time.Minute)}
		}},
		"refused afterwards": {want: missed, steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.evict, e.answer(engine.Progress), e.answer(engine.Nak)}
		}},
		"never acknowledged": {want: missed, steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.evict, wait(e, ackWait+patience-time.Second), wait(e, 3*time.Second)}
		}},
		"waiting for its redelivery": {want: missed, steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.answer(engine.Nak), e.evict}
		}},
		"exhausted": {settings: engine.ConsumerSettings{MaxDeliver: 1}, steps: func(e evictionCase) []func() {
			return []func(){e.deliver, e.answer(engine.Nak), e.evict, wait(e, time.Minute)}
		}},
		"delivered with cumulative acknowledgements": {
			settings: engine.ConsumerSettings{Ack: engine.AckAllBelow},
			steps:    func(e evictionCase) []func() { return []func(){e.deliver, e.evict, wait(e, time.Minute)} },
		},
		"exhausted dead letter": {
			settings: engine.ConsumerSettings{MaxDeliver: 1, DeadLetters: true}, want: deadLetter,
			steps: func(e evictionCase) []func() { return []func(){e.deliver, e.answer(engine.Nak), e.evict} },
		},
		"terminated dead letter, although nothing else is counted": {
			settings: engine.ConsumerSettings{DeadLetters: true}, disabled: true, want: deadLetter,
			steps: func(e evictionCase) []func() { return []func(){e.deliver, e.answer(engine.Term), e.evict} },
		},
		"no dead letter, and nothing else is counted": {
			settings: engine.ConsumerSettings{DeadLetters: true}, disabled: true,
			steps: func(e evictionCase) []func() { return []func(){e.evict} },
		},
		"its copy is delivered and acknowledged": {live: true, steps: func(e evictionCase) []func() {
			return []func(){e.evict, e.deliver, e.answer(engine.Ack), wait(e, time.Minute)}
		}},
		"its copy is delivered and not acknowledged": {live: true, want: missed, steps: func(e evictionCase) []func() {
			return []func(){e.evict, e.deliver, wait(e, time.Minute)}
		}},
		"its copy needs only a delivery": {
			settings: engine.ConsumerSettings{Ack: engine.AckNone}, live: true,
			steps: func(e evictionCase) []func() { return []func(){e.evict, e.deliver, wait(e, time.Minute)} },
		},
		"its copy is not fetched": {
			settings: engine.ConsumerSettings{Ack: engine.AckNone}, live: true, want: missed,
			steps: func(e evictionCase) []func() {
				return []func(){e.evict, wait(e, patience-time.Second), wait(e, 3*time.Second)}
			},
		},
		"its copy is dropped": {live: true, want: missed, steps: func(e evictionCase) []func() {
			return []func(){e.evict, e.c.Halt}
		}},
	} {
		subtest(t, name, func(t *testing.T) {
			e := evictionCase{server: serverWith(t, engine.Settings{MaxPerSubject: 1})}
			test.settings.Filters = []string{"a"}
			test.settings.AckWait = ackWait
			e.c = e.consumer("c", test.settings)
			if !test.disabled {
				e.c.CountEvictions(false)
			}
			if test.live {
				e.c.EnableLive()
				e.expect(e.c, 1)
			}
			e.publish("a")
			for _, step := range test.steps(e) {
				want(t, "count before the last step", e.c.State().Evicted, engine.Evicted{})
				step()
			}
			want(t, "count", e.c.State().Evicted, test.want)
			warns := test.want != engine.Evicted{} && test.settings.Ack == engine.AckExplicit
			want(t, "warned", e.log.count("limits remove messages") == 1, warns)
		})
	}
}

func TestEvictionOfAMessageThatTheStartLeftOutDoesNotCount(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{MaxMessages: 2}, "a", "a")
		c := s.consumer("c", engine.ConsumerSettings{Start: engine.StartWithLastPerSubject})
		c.CountEvictions(false)
		s.publish("b", "b")
		want(t, "count", c.State().Evicted, engine.Evicted{Unprocessed: 1, Highest: 2})
	})
}

func TestEvictionsInDoubtAreBounded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const inDoubt, messages = 1 << 16, 66_000
		s := newServer(t)
		s.options = engine.Options{}
		s.reboot()
		s.frontend.events = make(chan engine.Event, messages)
		s.create("S", engine.Settings{})
		s.fill(messages, 1)
		c := s.consumer("c", engine.ConsumerSettings{Volatile: true})
		c.CountEvictions(false)
		for c.State().Remaining > 0 {
			s.fetch(c, 4096)
		}
		must(t, s.stream.Update(t.Context(), engine.Settings{MaxMessages: 1}, nil))
		want(t, "count", c.State().Evicted, engine.Evicted{Unprocessed: messages - 1 - inDoubt, Highest: messages - 1})
	})
}

func TestEvictionsAreCountedForAReaderThatWasAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{MaxMessages: 1})
		late, filtered := s.consumer("late", engine.ConsumerSettings{}), s.consumer("some", engine.ConsumerSettings{})
		s.publish("a", "a", "a")
		for range 2 {
			late.CountEvictions(true)
			filtered.CountEvictions(false)
		}
		want(t, "count from before the call", late.State().Evicted, engine.Evicted{Unprocessed: 2, Highest: 2})
		want(t, "count of one that wants only some", filtered.State().Evicted, engine.Evicted{})

		reader := func(after uint64, wantsAll bool, filters ...string) engine.Evicted {
			c := s.consumer("reader", engine.ConsumerSettings{Volatile: true, Filters: filters})
			defer func() { must(t, c.Delete(t.Context())) }()
			c.CountEvictions(wantsAll)
			c.CountEvictionsAfter(after, wantsAll)
			return c.State().Evicted
		}
		want(t, "first count", reader(0, false, "a"), engine.Evicted{})
		want(t, "first count of all", reader(1, true), engine.Evicted{Unprocessed: 1, Highest: 2})
		s.publish("b", "a", "b", "b")
		want(t, "count after an absence", reader(0, false, "a"), engine.Evicted{Unprocessed: 2, Highest: 5})
		want(t, "count after a position", reader(3, false, "a"), engine.Evicted{Unprocessed: 1, Highest: 5})
		want(t, "count of all", reader(1, true), engine.Evicted{Unprocessed: 5, Highest: 6})
	})
}
