package frame_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

func batch(n int) *transform.Batch {
	b := &transform.Batch{Hook: transform.OnDeliver, Account: "SHOP", Connection: "MQTT", Subscriber: "ann"}
	for i := range n {
		m := transform.Message{Subject: fmt.Appendf(nil, "orders.%d", i), Payload: []byte(`{"a": 1}`)}
		if i%2 == 1 {
			m = transform.Message{Subject: m.Subject, Reply: []byte("_INBOX.x"), Header: []byte("NATS/1.0\r\nA: b\r\n\r\n")}
		}
		b.Messages = append(b.Messages, m)
	}
	return b
}

func TestBatchComesBack(t *testing.T) {
	var got transform.Batch
	for _, n := range []int{3, 64, 1} {
		want := batch(n)
		b := frame.AppendBatch([]byte("before"), want)
		if len(b)-6 != frame.BatchSize(want) {
			t.Errorf("%d bytes, foretold were %d", len(b)-6, frame.BatchSize(want))
		}
		if err := frame.ReadBatch(b[6:], &got); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(&got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

// answers has one of each.
func answers() *transform.Answer {
	a := new(transform.Answer)
	a.Keep()
	a.Drop()
	a.Reject("no JSON")
	a.Replace(transform.Change{}.WithSubject([]byte("s")).WithReply(nil), transform.Change{}, transform.Change{}.WithHeader([]byte("h")).WithPayload([]byte("p")))
	a.Keep()
	a.Void(4)
	a.Share(2500)
	a.Keep()
	a.Share(2500)
	a.Once()
	a.Replace(transform.Change{}.WithPayload([]byte{}))
	a.Drop()
	return a
}

// said is everything that an answer says.
func said(a *transform.Answer) (text []string) {
	original := transform.Message{Subject: []byte("S"), Reply: []byte("R"), Header: []byte("H"), Payload: []byte("P")}
	for i := range a.Answered() {
		for j := range a.Alternatives(i) {
			r := a.Result(i, j)
			line := fmt.Sprintf("%d %s %d %t %q", i, r.Verdict, r.Share, r.Once, r.Reason())
			for n := range r.Messages {
				m := r.Message(n, original)
				line += fmt.Sprintf(" [%s: %q %q %q %q]", r.Changes(n), m.Subject, m.Reply, m.Header, m.Payload)
			}
			text = append(text, line)
		}
	}
	return text
}

func TestAnswerComesBack(t *testing.T) {
	want := answers()
	var reader frame.AnswerReader
	for _, failure := range []error{nil, errors.New("out of order")} {
		b := frame.AppendAnswer(nil, want, failure)
		got := new(transform.Answer)
		err := reader.Read(b, got)
		if told := new(frame.FailureError); errors.As(err, &told) != (failure != nil) || failure != nil && err.Error() != failure.Error() {
			t.Errorf("error %v, want %v", err, failure)
		}
		if !reflect.DeepEqual(said(got), said(want)) {
			t.Errorf("got\n%q, want\n%q", said(got), said(want))
		}
	}
}

func TestNothingIsAllocatedPerMessage(t *testing.T) {
	asked, shown, answered, got := batch(64), new(transform.Batch), new(transform.Answer), new(transform.Answer)
	for range asked.Messages {
		answered.Replace(transform.Change{}.WithSubject([]byte("other")))
	}
	var reader frame.AnswerReader
	var question, answer []byte
	pass := func() {
		question = frame.AppendBatch(question[:0], asked)
		answer = frame.AppendAnswer(answer[:0], answered, nil)
		got.Reset()
		if err := errors.Join(frame.ReadBatch(question, shown), reader.Read(answer, got)); err != nil {
			t.Fatal(err)
		}
	}
	pass()
	if n := testing.AllocsPerRun(100, pass); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Each byte of a frame is damaged, and each length tried: what comes out is an error or a value, never a panic.
func TestDamagedFrames(t *testing.T) {
	question, answer := frame.AppendBatch(nil, batch(2)), frame.AppendAnswer(nil, answers(), nil)
	for name, test := range map[string]struct {
		frame []byte
		read  func([]byte) error
	}{
		"batch":  {question, func(b []byte) error { return frame.ReadBatch(b, new(transform.Batch)) }},
		"answer": {answer, func(b []byte) error { return new(frame.AnswerReader).Read(b, new(transform.Answer)) }},
	} {
		for n := range test.frame {
			if test.read(test.frame[:n:n]) == nil {
				t.Errorf("%s: accepted when cut after %d bytes", name, n)
			}
			for _, value := range []byte{0, 1, 0x7f, 0xff} {
				damaged := append([]byte(nil), test.frame...)
				damaged[n] = value
				test.read(damaged) //nolint:errcheck // many a damage is a good frame
			}
		}
	}
}

func TestCutSplitsOnlyAfterAWholeFrame(t *testing.T) {
	t.Parallel()
	one := frame.AppendBatch(nil, batch(3))
	two := frame.AppendBatch(bytes.Clone(one), batch(1))
	for n := range len(two) + 1 {
		first, rest := frame.Cut(two[:n])
		if want := min(n, len(one)); !bytes.Equal(first, two[:want]) || !bytes.Equal(rest, two[want:n]) {
			t.Errorf("%d bytes are cut into %d and %d", n, len(first), len(rest))
		}
	}
}

func FuzzReadBatch(f *testing.F) {
	f.Add(frame.AppendBatch(nil, batch(3)))
	f.Fuzz(func(t *testing.T, b []byte) {
		b, _ = frame.Cut(b)
		read := new(transform.Batch)
		if frame.ReadBatch(b, read) != nil {
			return
		}
		again := new(transform.Batch)
		if err := frame.ReadBatch(frame.AppendBatch(nil, read), again); err != nil || !reflect.DeepEqual(read, again) {
			t.Errorf("%+v comes back as %+v, %v", read, again, err)
		}
	})
}

func FuzzReadAnswer(f *testing.F) {
	f.Add(frame.AppendAnswer(nil, answers(), nil))
	f.Add(frame.AppendAnswer(nil, answers(), errors.New("failed")))
	f.Fuzz(func(t *testing.T, b []byte) {
		read, again := new(transform.Answer), new(transform.Answer)
		if new(frame.AnswerReader).Read(b, read) != nil {
			return
		}
		if err := new(frame.AnswerReader).Read(frame.AppendAnswer(nil, read, nil), again); err != nil || !reflect.DeepEqual(said(read), said(again)) {
			t.Errorf("%q comes back as %q, %v", said(read), said(again), err)
		}
	})
}

func BenchmarkBatch(b *testing.B) {
	asked, answered, got := batch(64), new(transform.Answer), new(transform.Answer)
	for range asked.Messages {
		answered.Replace(transform.Change{}.WithSubject([]byte("other.subject")))
	}
	var reader frame.AnswerReader
	var question []byte
	answer := frame.AppendAnswer(nil, answered, nil)
	for b.Loop() {
		question = frame.AppendBatch(question[:0], asked)
		got.Reset()
		if err := reader.Read(answer, got); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/64, "ns/message")
}
