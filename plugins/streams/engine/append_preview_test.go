package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

func TestPreviewTellsWhatAppendWouldDo(t *testing.T) {
	t.Parallel()
	refusal := func(stage engine.Stage) func(*engine.Message) {
		return func(m *engine.Message) { m.Refusals[stage] = errFrontend }
	}
	for name, change := range map[string]func(*engine.Message){
		"plain": func(*engine.Message) {}, "sequence": expecting(lastIs(9)), "ID": expecting(lastIDIs("x")),
		"refused at once": refusal(engine.OnArrival), "refused late": refusal(engine.AfterInterest),
		"large":    func(m *engine.Message) { m.Body = make([]byte, 100) },
		"unwanted": func(m *engine.Message) { m.Subject = []byte("other") },
	} {
		for _, start := range []uint64{1, 2} {
			subtest(t, fmt.Sprint(name, " for a consumer from ", start), func(t *testing.T) {
				s := serverWith(t, engine.Settings{Retention: engine.Interest, MaxBytes: 50, DiscardNew: true})
				s.consumer("c", engine.ConsumerSettings{Filters: []string{"a"}, Start: engine.StartAtSequence,
					StartSeq: start})
				m := engine.Message{Subject: []byte("a")}
				change(&m)
				wanted, err := s.stream.Preview(&m)
				want(t, "last sequence after the preview", s.stream.State().Last, 0)
				outcome := s.appendAll(&engine.Batch{Messages: []engine.Message{m}})[0].Outcome
				want(t, "error", err, outcome.Err)
				if err == nil {
					want(t, "wanted", wanted, s.stream.State().Messages == 1)
				}
			})
		}
	}
}

func TestMirrorStoresBothMessagesWithTheSameID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Duplicates: time.Hour})
		copied := func(all []engine.Message) { all[0].Seq, all[1].Seq = 3, 5 }
		want(t, "outcomes", s.outcomes(batchOf("a#1 b#1 c#1", copied)), "3, 5, 3d")
		s.reboot()
		want(t, "after a restart", s.outcomes(batchOf("c#1")), "3d")
	})
}

func TestUnwantedMessageStillRemovesWhatItReplaces(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*engine.Message)
		want   string
	}{
		"nothing": {nil, "1:a 2:b"},
		"all":     {func(m *engine.Message) { m.Rollup = engine.RollupOfAll }, ""},
		"another": {func(m *engine.Message) { m.Replaces = []byte("b") }, "1:a"},
	} {
		subtest(t, name, func(t *testing.T) {
			s := serverWith(t, interestStream)
			s.consumer("c", engine.ConsumerSettings{Filters: []string{"a", "b"}})
			s.publish("a", "b")
			want(t, "outcome", s.try("c", test.change), engine.Outcome{Seq: 3})
			want(t, "messages", s.contents(), test.want)
		})
	}
}

func TestReusedBatchHasNothingOfItsFormerMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Duplicates: time.Hour})
		b := whole(batchOf("a#1 b#2"))
		want(t, "first use", s.outcomes(b), "1, 2")
		b.Reset()
		subject := []byte("c")
		b.Add(subject, nil, nil, nil)
		subject[0] = 'd'
		b.Add(subject, nil, []byte(strings.Repeat("x", 2000)), nil).Expect = lastIs(9)
		_ = append(b.Messages[0].Subject, "overflow"...)
		b.Add([]byte("e"), nil, nil, nil)
		want(t, "second use", s.outcomes(b), "3, wrong last sequence: 3, 4")
		want(t, "messages", s.contents(), "1:a 2:b 3:c 4:e")
	})
}

func TestReusedBatchAllocatesNothing(t *testing.T) { //nolint:paralleltest // it counts allocations
	b, body := new(engine.Batch), make([]byte, 300)
	fill := func() {
		b.Reset()
		for range 10 {
			b.Add(body[:5], nil, body, nil)
		}
	}
	for range 5 {
		fill()
	}
	want(t, "allocations", testing.AllocsPerRun(20, fill), 0)
}

func TestLongerWindowRevivesNoExpiredID(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, engine.Settings{Duplicates: 10 * time.Second})
		s.try("a", withID("old"))
		s.elapse(6 * time.Second)
		s.try("a", withID("young"))
		s.elapse(6 * time.Second)
		s.update(engine.Settings{Duplicates: time.Hour})
		digest := s.stream.Digest()
		s.crash()
		want(t, "digest", s.stream.Digest(), digest)
		s.elapse(20 * time.Second)
		want(t, "outcomes", s.outcomes(batchOf("a#old a#young")), "3, 2d")
	})
}

func TestLoweredLimitsLeaveWhatTheyMust(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings engine.Settings
		left     int
	}{
		"messages":            {engine.Settings{MaxMessages: 3}, 3},
		"bytes":               {engine.Settings{MaxBytes: 5}, 5},
		"both":                {engine.Settings{MaxMessages: 30, MaxBytes: 4}, 4},
		"per subject":         {engine.Settings{MaxPerSubject: 2}, 4},
		"per subject and all": {engine.Settings{MaxPerSubject: 2, MaxMessages: 3}, 3},
		"discard new":         {engine.Settings{MaxMessages: 3, MaxBytes: 5, DiscardNew: true}, 60},
		"sealed":              {engine.Settings{MaxMessages: 3, MaxPerSubject: 1, Sealed: true}, 60},
		"interest":            {engine.Settings{MaxPerSubject: 2, Retention: engine.Interest}, 4},
	} {
		for kind, start := range map[string]func(*testing.T, engine.Settings, ...string) *server{
			"paged": serverWith, "in memory": serverWithoutPages,
		} {
			subtest(t, name+"/"+kind, func(t *testing.T) {
				s := start(t, engine.Settings{})
				s.appendAll(batchOf(strings.Repeat("a b ", 30)))
				s.reboot()
				c := s.consumer("c", engine.ConsumerSettings{})
				c.CountEvictions(false)
				s.update(test.settings)
				state, gone := s.stream.State(), uint64(60-test.left)
				want(t, "messages and the first", []uint64{state.Messages, state.First}, []any{test.left, gone + 1})
				want(t, "evicted", c.State().Evicted, engine.Evicted{Unprocessed: gone, Highest: gone})
				want(t, "remaining", c.State().Remaining, test.left)
				want(t, "warnings", s.log.count("limits remove messages"), min(gone, 1))
			})
		}
	}
}

func TestNewestMessageCanBeExemptFromTheLimitOfBytes(t *testing.T) {
	t.Parallel()
	for keep, left := range map[bool]string{true: "2:b", false: ""} {
		subtest(t, fmt.Sprint(keep), func(t *testing.T) {
			s := serverWith(t, engine.Settings{MaxBytes: 5, KeepNewest: keep}, "a", "b")
			want(t, "messages", s.contents(), left)
		})
	}
}

func TestSealedStreamKeepsAcknowledgedMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWith(t, interestStream)
		c := s.consumer("c", engine.ConsumerSettings{})
		s.publish("a", "b")
		s.update(engine.Settings{Retention: engine.Interest, Sealed: true})
		s.drainAcking(c)
		must(t, c.Delete(t.Context()))
		wantError(t, s.stream.Remove(t.Context(), 1, false), engine.ErrSealed)
		s.reboot()
		s.elapse(time.Second)
		want(t, "messages", s.contents(), "1:a 2:b")
	})
}
