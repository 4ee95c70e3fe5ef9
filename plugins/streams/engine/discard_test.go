package engine_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Each message is written as its subject of one letter, followed by its body. So "a12" takes three bytes.
func TestDiscardNewRejectsAMessageUnlessItMakesRoomForItself(t *testing.T) {
	t.Parallel()
	type limits = engine.Settings
	for name, test := range map[string]struct {
		settings    limits
		stored, new string // several new messages are an atomic batch
		rollup      engine.Rollup
		want        error
	}{
		"below the limits":     {limits{MaxMessages: 2, MaxBytes: 7}, "a12", "b12", 0, nil},
		"too many":             {limits{MaxMessages: 2}, "a b", "a", 0, engine.ErrMaxMessages},
		"too many and large":   {limits{MaxMessages: 1, MaxBytes: 2}, "a", "b12", 0, engine.ErrMaxMessages},
		"too many, replacing":  {limits{MaxMessages: 2, MaxPerSubject: 1}, "a b", "a", 0, nil},
		"too many, rollup":     {limits{MaxMessages: 1}, "a", "a", engine.RollupOfAll, engine.ErrMaxMessages},
		"reaching the bytes":   {limits{MaxBytes: 6}, "a12", "b12", 0, engine.ErrMaxBytes},
		"with the overhead":    {limits{MaxBytes: 10, Overhead: 4}, "a", "b", 0, engine.ErrMaxBytes},
		"replacing as much":    {limits{MaxBytes: 6, MaxPerSubject: 2}, "a12 a", "a12", 0, nil},
		"replacing less":       {limits{MaxBytes: 6, MaxPerSubject: 2}, "a a12", "a1", 0, engine.ErrMaxBytes},
		"replacing, with room": {limits{MaxBytes: 9, MaxPerSubject: 1}, "a", "a12", 0, nil},
		"full subject": {
			limits{MaxPerSubject: 1, DiscardNewPerSubject: true}, "a", "a", 0, engine.ErrMaxPerSubject,
		},
		"another subject": {limits{MaxPerSubject: 1, DiscardNewPerSubject: true}, "a", "b", 0, nil},
		"rollup of a full subject": {
			limits{MaxMessages: 1, MaxPerSubject: 1, DiscardNewPerSubject: true}, "a", "a", engine.RollupOfSubject, nil,
		},
		"batch that fits":     {limits{MaxMessages: 3, MaxBytes: 4}, "a", "b c", 0, nil},
		"batch of too many":   {limits{MaxMessages: 2}, "a", "b c", 0, engine.ErrMaxMessages},
		"batch that is large": {limits{MaxBytes: 5}, "a", "b1 c1", 0, engine.ErrMaxBytes},
		"batch that fills a subject": {
			limits{MaxPerSubject: 1, DiscardNewPerSubject: true}, "", "a a", 0, engine.ErrMaxPerSubject,
		},
		"batch that replaces a large and a small message": {
			limits{MaxBytes: 7, MaxPerSubject: 2}, "a123 a", "a123 a123", 0, engine.ErrMaxBytes,
		},
		"batch that replaces each message with as much": {
			limits{MaxBytes: 6, MaxPerSubject: 2}, "a a123", "a a123 a a123", 0, nil,
		},
		"batch that uses the room that it has freed": {
			limits{MaxBytes: 6, MaxPerSubject: 1}, "a123", "a a123", 0, nil,
		},
		"batch that replaces its own message": {limits{MaxMessages: 1, MaxPerSubject: 1}, "", "a a", 0, nil},
		"large batch that replaces its own message": {
			limits{MaxBytes: 5, MaxPerSubject: 1}, "", "a12 a12", 0, engine.ErrMaxBytes,
		},
	} {
		subtest(t, name, func(t *testing.T) {
			test.settings.DiscardNew = true
			s := serverWith(t, test.settings)
			for m := range strings.FieldsSeq(test.stored) {
				s.frontend.publish(t, s.stream, m[:1], m[1:])
			}
			before, b := s.stream.State(), new(engine.Batch)
			for m := range strings.FieldsSeq(test.new) {
				b.Add([]byte(m[:1]), nil, []byte(m[1:]), nil).Rollup = test.rollup
			}
			b.Whole = len(b.Messages) > 1
			if _, err := s.stream.Preview(&b.Messages[0]); !b.Whole && !errors.Is(err, test.want) {
				t.Errorf("the preview says %v", err)
			}
			messages := s.appendAll(b)
			wantError(t, messages[len(messages)-1].Outcome.Err, test.want)
			want(t, "unchanged", s.stream.State() == before, test.want != nil)
		})
	}
}
