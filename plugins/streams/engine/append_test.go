package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

var errFrontend = errors.New("refused by the frontend")

// ask appends one message and tells what became of it.
func (f *frontend) tryPublish(s *engine.Stream, subject, body string, change func(*engine.Message)) engine.Outcome {
	b := new(engine.Batch)
	m := b.Add([]byte(subject), nil, []byte(body), nil)
	if change != nil {
		change(m)
	}
	s.Append(b)
	b = <-f.settled
	return b.Messages[0].Outcome
}

func expecting(e engine.Expect) func(*engine.Message) {
	return func(m *engine.Message) { m.Expect = e }
}

// What is expected of a stream is compared with it as the message finds it.
func TestExpectations(t *testing.T) {
	t.Parallel()
	s, f := open(t, engine.Settings{Duplicates: time.Hour})
	for _, name := range []string{"a.1", "a.2", "b.1"} {
		f.publish(t, s, name, "")
	}
	if o := f.tryPublish(s, "a.1", "", func(m *engine.Message) { m.ID = []byte("x") }); o.Seq != 4 || o.Err != nil {
		t.Fatalf("%+v", o)
	}
	for _, c := range []struct {
		expect engine.Expect
		want   string
	}{
		{engine.Expect{Which: engine.ExpectLast, Last: 3}, "wrong last sequence: 4"},
		{engine.Expect{Which: engine.ExpectLastOfSubject, LastOfSubject: 3}, "wrong last sequence: 0"},
		{engine.Expect{Which: engine.ExpectLastOfSubject, Filter: []byte("a.2")}, "wrong last sequence: 2"},
		{engine.Expect{Which: engine.ExpectLastOfSubject, Filter: []byte("*.1"), LastOfSubject: 3}, "wrong last sequence: 4"},
		{engine.Expect{Which: engine.ExpectLastID, LastID: []byte("y")}, "wrong last msg ID: x"},
	} {
		if o := f.tryPublish(s, "new", "", expecting(c.expect)); o.Err == nil || o.Err.Error() != c.want {
			t.Errorf("%+v: %+v, want %s", c.expect, o, c.want)
		}
	}
	for _, e := range []engine.Expect{
		{Which: engine.ExpectLast | engine.ExpectLastOfSubject | engine.ExpectLastID, Last: 4, LastID: []byte("x")},
		{Which: engine.ExpectLastOfSubject | engine.ExpectLastID, LastOfSubject: 5},
		{Which: engine.ExpectLastOfSubject, Filter: []byte("b.>"), LastOfSubject: 3},
	} {
		if o := f.tryPublish(s, "new", "", expecting(e)); o.Err != nil {
			t.Errorf("%+v: %+v", e, o)
		}
	}
}

// Clients rely on which of several faults they are told.
func TestOrderOfChecks(t *testing.T) {
	t.Parallel()
	s, f := open(t, engine.Settings{Duplicates: time.Hour, MaxMessages: 1, DiscardNew: true})
	f.tryPublish(s, "a", "", func(m *engine.Message) { m.ID = []byte("x") })
	everything := func(from int) func(*engine.Message) {
		return func(m *engine.Message) {
			steps := []func(){
				func() { m.Refusals[engine.OnArrival] = errFrontend },
				func() { m.Expect.Which |= engine.ExpectLast },
				func() { m.Refusals[engine.AfterSequences] = errFrontend },
				func() { m.ID = []byte("x") },
				func() { m.Expect.Which |= engine.ExpectLastID },
				func() { m.Refusals[engine.AfterDuplicates] = errFrontend },
				func() { m.Refusals[engine.AfterInterest] = errFrontend },
			}
			for _, step := range steps[from:] {
				step()
			}
		}
	}
	for from, want := range []string{
		errFrontend.Error(), "wrong last sequence: 1", errFrontend.Error(), "duplicate", "wrong last msg ID: x", errFrontend.Error(), errFrontend.Error(),
		engine.ErrMaxMessages.Error(),
	} {
		o := f.tryPublish(s, "b", "", everything(from))
		got := "duplicate"
		if !o.Duplicate {
			got = fmt.Sprint(o.Err)
		}
		if got != want {
			t.Errorf("without the first %d: %s, want %s", from, got, want)
		}
	}
}

func TestDiscard(t *testing.T) {
	t.Parallel()
	fill := strings.Repeat
	for _, c := range []struct {
		name     string
		settings engine.Settings
		subject  string
		body     string
		rollup   engine.Rollup
		err      error
		messages uint64
	}{
		{"oldest goes", engine.Settings{MaxMessages: 4}, "a", "", 0, nil, 4},
		{"larger than all", engine.Settings{MaxBytes: 44}, "a", fill("x", 100), 0, nil, 0},
		{"no room", engine.Settings{MaxMessages: 4, DiscardNew: true}, "a", "", 0, engine.ErrMaxMessages, 4},
		{"replaces", engine.Settings{MaxMessages: 4, DiscardNew: true, MaxPerSubject: 2}, "a", "", 0, nil, 4},
		{"too large", engine.Settings{MaxBytes: 55, DiscardNew: true}, "a", fill("x", 10), 0, engine.ErrMaxBytes, 4},
		{"replaces enough", engine.Settings{MaxBytes: 55, DiscardNew: true, MaxPerSubject: 2}, "a", fill("x", 10), 0, nil, 4},
		{"replaces too little", engine.Settings{MaxBytes: 55, DiscardNew: true, MaxPerSubject: 2}, "a", fill("x", 11), 0, engine.ErrMaxBytes, 4},
		{"subject is full", engine.Settings{DiscardNew: true, DiscardNewPerSubject: true, MaxPerSubject: 2}, "a", "", 0, engine.ErrMaxPerSubject, 4},
		{"rollup of a full subject", engine.Settings{DiscardNew: true, DiscardNewPerSubject: true, MaxPerSubject: 2}, "a", "", engine.RollupOfSubject, nil, 3},
		{"rollup of all", engine.Settings{}, "a", "", engine.RollupOfAll, nil, 1},
		{"rollup of what matches", engine.Settings{}, "*", "", engine.RollupOfSubject, nil, 1},
		{"rollup of what does not match", engine.Settings{}, "a.*", "", engine.RollupOfSubject, nil, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, f := open(t, c.settings)
			for _, name := range []string{"a", "b", "a", "b"} {
				f.publish(t, s, name, fill("y", 10))
			}
			o := f.tryPublish(s, c.subject, c.body, func(m *engine.Message) { m.Rollup = c.rollup })
			if !errors.Is(o.Err, c.err) || s.State().Messages != c.messages {
				t.Errorf("%+v, then %+v", o, s.State())
			}
		})
	}
}

// Copies of other streams keep their sequences.
func TestGivenSequences(t *testing.T) {
	t.Parallel()
	s, f := open(t, engine.Settings{})
	for _, c := range []struct {
		seq uint64
		err error
	}{{3, nil}, {7, nil}, {7, engine.ErrSequence}, {1 << 40, nil}} {
		o := f.tryPublish(s, "a", "", func(m *engine.Message) { m.Seq, m.Time = c.seq, int64(c.seq) })
		if !errors.Is(o.Err, c.err) || c.err == nil && o.Seq != c.seq {
			t.Errorf("%d: %+v", c.seq, o)
		}
	}
	if state := s.State(); state.First != 3 || state.Last != 1<<40 || state.Messages != 3 || state.LastTime != 1<<40 {
		t.Errorf("%+v", state)
	}
}
