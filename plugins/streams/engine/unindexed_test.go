package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
)

// serverLacking returns a server that has started while the messages with a "!" after their subject were damaged.
func serverLacking(t *testing.T, settings engine.Settings, subjects string) *server {
	s := serverWithoutPages(t, settings)
	for word := range strings.FieldsSeq(subjects) {
		subject, damaged := strings.CutSuffix(word, "!")
		if seq := s.try(subject, nil).Seq; damaged {
			s.damage(layout.Messages, corrupt, seq)
		}
	}
	s.reboot()
	return s
}

// recoverMessages repairs all damage, and waits until the stream has noticed.
func (s *server) recoverMessages() {
	s.repair()
	s.elapse(8 * time.Second)
}

func TestRequestFailsOnlyIfALostMessageMayChangeItsResult(t *testing.T) {
	t.Parallel()
	lookUp := func(q engine.Lookup) func(*server) error {
		return func(s *server) error {
			_, _, err := get(s, s.stream, q)
			return err
		}
	}
	last := func(filters ...string) func(*server) error {
		return lookUp(engine.Lookup{Select: engine.Latest, Filters: filters})
	}
	lastOfEach := func(upTo uint64, filters ...string) func(*server) error {
		return lookUp(engine.Lookup{Select: engine.LatestOfEach, Filters: filters, UpTo: upTo, Messages: 9})
	}
	compareAndSet := func(subject, filter string, last uint64) func(*server) error {
		e := engine.Expect{Which: engine.ExpectLastOfSubject, Filter: []byte(filter), LastOfSubject: last}
		return func(s *server) error { return s.try(subject, expecting(e)).Err }
	}
	start := func(start engine.Start, filters ...string) func(*server) error {
		return func(s *server) error {
			_, err := s.stream.AddConsumer(s.Context(), "c", engine.ConsumerSettings{Start: start, Filters: filters},
				nil)
			return err
		}
	}
	for name, test := range map[string]struct {
		request             func(*server) error
		fails, failsWithOne bool // with any number of messages per subject, and with only one
	}{
		"last of an earlier subject":    {last("old.1"), true, false},
		"last of a later subject":       {last("new.1"), false, false},
		"last of an unknown subject":    {last("none"), true, true},
		"last of an earlier pattern":    {last("old.*"), true, true},
		"last of earlier subjects":      {last("old.1", "old.2"), true, true},
		"last of both":                  {last("old.1", "new.1"), false, false},
		"last of all":                   {last(), false, false},
		"last of each earlier subject":  {lastOfEach(0, "old.*"), true, true},
		"last of each later subject":    {lastOfEach(0, "new.*"), false, false},
		"last of each before the loss":  {lastOfEach(2, "old.*"), false, false},
		"last of each up to the loss":   {lastOfEach(3, "old.*"), true, true},
		"last of each without a filter": {lastOfEach(0), false, false},
		"next of a subject": {
			lookUp(engine.Lookup{Select: engine.From, Filters: []string{"old.1"}}), false, false,
		},
		"publish":                          {func(s *server) error { return s.try("old.1", nil).Err }, false, false},
		"update of an earlier subject":     {compareAndSet("old.1", "", 1), true, false},
		"update of a later subject":        {compareAndSet("new.1", "", 4), false, false},
		"creation of a subject":            {compareAndSet("none", "", 0), true, true},
		"update after an earlier pattern":  {compareAndSet("new.1", "old.*", 2), true, true},
		"update after a later pattern":     {compareAndSet("none", "new.*", 4), false, false},
		"consumer of all":                  {start(engine.StartWithAll, "old.1"), false, false},
		"consumer from the last":           {start(engine.StartWithLast), false, false},
		"consumer from an earlier last":    {start(engine.StartWithLast, "old.1"), true, false},
		"consumer from a later last":       {start(engine.StartWithLast, "new.1"), false, false},
		"consumer of each earlier subject": {start(engine.StartWithLastPerSubject, "old.*"), true, false},
	} {
		for perSubject, fails := range []bool{test.fails, test.failsWithOne} {
			subtest(t, fmt.Sprint(name, " with a limit of ", perSubject), func(t *testing.T) {
				s := serverLacking(t, engine.Settings{MaxPerSubject: int64(perSubject)}, "old.1 old.2 lost! new.1")
				if fails {
					wantError(t, test.request(s), engine.ErrUnknownSubject)
				} else {
					must(t, test.request(s))
				}
			})
		}
	}
}

func TestDroppedMessageHidesOnlyWhatIsOlder(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		subjects string
		declared bool
		hides    bool
	}{
		"the last of its subject": {"old lost new", false, true},
		"declared before":         {"old lost new", true, false},
		"replaced since":          {"old new new", false, false},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWithoutPages(t, engine.Settings{}, strings.Fields(test.subjects)...)
			s.damage(layout.Messages, map[bool]readFault{true: missing, false: corrupt}[test.declared], 2)
			if test.declared {
				_, err := s.stream.DeclareLost(t.Context(), engine.Declaration{Apply: true})
				must(t, err)
			}
			must(t, s.stream.MoveTo(t.Context(), "other"))
			s.elapse(time.Second)
			want(t, "reported", s.log.count("Removed lost messages"), 1)
			want(t, "loss", s.stream.Lost(), "{[{2 2}] 0 messages 2 to 2 were lost, and are no longer in the store}")
			want(t, "warnings", s.stream.Warnings(), "[]")
			_, _, err := get(t, s.stream, latest("old"))
			want(t, "the older subject is unknown", errors.Is(err, engine.ErrUnknownSubject), test.hides)
			want(t, "newer subject", s.lookUp(latest("new")), "3:new +0")
			for upTo, fails := range map[uint64]bool{1: false, 2: test.hides} {
				_, _, err := get(t, s.stream,
					engine.Lookup{Select: engine.LatestOfEach, Filters: []string{"old"}, UpTo: upTo})
				want(t, fmt.Sprint("fails up to ", upTo), err != nil, fails)
			}
		})
	}
}

func TestRemovalsApplyToLostMessagesWhenTheyReturn(t *testing.T) {
	t.Parallel()
	purges := func(purges ...engine.Purge) func(*server) {
		return func(s *server) {
			for _, p := range purges {
				s.purge(p)
				s.crash()
			}
		}
	}
	rollUp := func(r engine.Rollup) func(*server) {
		return func(s *server) { s.try("a", func(m *engine.Message) { m.Rollup = r }) }
	}
	below := func(seq uint64) engine.Purge { return engine.Purge{Filter: "a", Before: seq} }
	for name, test := range map[string]struct {
		remove func(*server)
		want   string
	}{
		"nothing":               {purges(), "1:x 2:a 3:x 4:a 5:b 6:x"},
		"below the first":       {purges(below(2)), "1:x 2:a 3:x 4:a 5:b 6:x"},
		"below the second":      {purges(below(4)), "1:x 3:x 4:a 5:b 6:x"},
		"a longer purge later":  {purges(below(3), below(5)), "1:x 3:x 5:b 6:x"},
		"a shorter purge later": {purges(below(5), below(3)), "1:x 3:x 5:b 6:x"},
		"two subjects":          {purges(below(3), engine.Purge{Filter: "b"}), "1:x 3:x 4:a 6:x"},
		"all below":             {purges(engine.Purge{Before: 5}), "5:b 6:x"},
		"all":                   {purges(engine.Purge{}), ""},
		"delete":                {func(s *server) { s.remove(4) }, "1:x 2:a 3:x 5:b 6:x"},
		"delete of the first":   {func(s *server) { s.remove(1, 3) }, "2:a 4:a 5:b 6:x"},
		"rollup of a subject":   {rollUp(engine.RollupOfSubject), "1:x 3:x 5:b 6:x 7:a"},
		"rollup of all":         {rollUp(engine.RollupOfAll), "7:a"},
		"range": {func(s *server) {
			must(s, s.stream.RemoveRange(1, 4))
			must(s, s.stream.Barrier(s.Context()))
		}, "5:b 6:x"},
		"age limit": {func(s *server) {
			s.elapse(time.Second)
			s.publish("y")
			s.update(engine.Settings{MaxAge: time.Second / 2})
			s.update(engine.Settings{})
		}, "7:y"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverLacking(t, engine.Settings{}, "x a! x a! b! x")
			test.remove(s)
			s.recoverMessages()
			want(t, "served messages", messagesOf(t, s.stream), test.want)
			want(t, "stored messages", s.contents(), test.want)
		})
	}
}

func TestRollupThatNoConsumerWantsAppliesToALostMessage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverLacking(t, engine.Settings{}, "a! b!")
		s.update(interestStream)
		s.try("a", func(m *engine.Message) { m.Rollup = engine.RollupOfSubject })
		s.update(engine.Settings{})
		s.recoverMessages()
		want(t, "messages", s.contents(), "2:b")
	})
}

func TestOnlySoManyPurgesWaitForALostMessage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverLacking(t, engine.Settings{}, "a! b")
		long := func(letter string) string { return strings.Repeat(letter, 50<<10) }
		purge := func(letter string) error {
			_, err := s.stream.Purge(t.Context(), engine.Purge{Filter: long(letter)})
			return err
		}
		must(t, purge("a"))
		must(t, purge("b"))
		wantError(t, purge("c"), engine.ErrUnknownSubject)
		rollup := func(m *engine.Message) { m.Rollup = engine.RollupOfSubject }
		wantError(t, s.try(long("c"), rollup).Err, engine.ErrUnknownSubject)
		must(t, purge("b"))
		must(t, s.try(long("c"), nil).Err)
		s.remove(1)
		must(t, purge("c"))

		s.reboot() // which ends the waiting purges
		s.elapse(time.Second)
		s.damage(layout.Messages, corrupt, 2)
		s.crash()
		must(t, purge("d"))
		must(t, purge("e"))
	})
}

func TestNewConsumerGetsALostMessageOnlyIfItStartsBeforeIt(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings engine.ConsumerSettings
		resetTo  uint64
		want     []uint64
	}{
		"all": {want: []uint64{1, 3}},
		"from it": {
			settings: engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 3}, want: []uint64{3},
		},
		"after it": {settings: engine.ConsumerSettings{Start: engine.StartAtSequence, StartSeq: 4}},
		"reset to it": {
			settings: engine.ConsumerSettings{Start: engine.StartWithNew}, resetTo: 3, want: []uint64{3},
		},
		"reset after it":            {resetTo: 4},
		"other subject":             {settings: engine.ConsumerSettings{Filters: []string{"b"}}},
		"ordered":                   {settings: engine.ConsumerSettings{Ack: engine.AckNone, Ordered: true}},
		"of a mirror":               {settings: engine.ConsumerSettings{Hidden: true}},
		"volatile":                  {settings: engine.ConsumerSettings{Volatile: true}, want: []uint64{1, 3}},
		"volatile and without acks": {settings: engine.ConsumerSettings{Volatile: true, Ack: engine.AckNone}},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverLacking(t, engine.Settings{}, "a! b a! b")
			c := s.consumer("c", test.settings)
			if test.resetTo != 0 {
				must(t, c.Reset(t.Context(), test.resetTo))
			}
			for _, d := range s.fetch(c, 9).Deliveries {
				s.ack(c, engine.Ack, d.Seq)
			}
			s.recoverMessages()
			s.expect(c, 9, test.want...)
			s.ack(c, engine.Ack, test.want...)
			want(t, "ack floor", c.State().Floor.Stream, 4)
		})
	}
}
