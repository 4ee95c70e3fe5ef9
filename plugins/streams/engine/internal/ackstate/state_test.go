package ackstate

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// deliverNext delivers queued messages and then consecutive new ones, and returns their sequences.
func deliverNext(l *State, messages int, now time.Duration) (seqs []uint64) {
	l.Expire(int64(now))
	l.SetClock(int64(now))
	for range messages {
		if at := l.queue.first; at != 0 {
			seqs = append(seqs, l.at(at).Seq)
			l.do(opRedeliver, 1)
			continue
		}
		seqs = append(seqs, l.next)
		l.Deliver(l.next)
	}
	return seqs
}

func expectSeqs(t *testing.T, got []uint64, want ...uint64) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("delivered %v, want %v", got, want)
	}
}

const ms = time.Millisecond

// Queued messages come in the order in which they were refused, then those that expired by sequence, then new ones.
func TestOrderOfRedelivery(t *testing.T) {
	t.Parallel()
	l := New(Policy{AckWaits: []time.Duration{time.Second}}, 1)
	expectSeqs(t, deliverNext(l, 6, 0), 1, 2, 3, 4, 5, 6)
	l.Nak(5, 5, 0, 0)
	l.Nak(2, 2, 0, 0)
	expectSeqs(t, deliverNext(l, 8, time.Second), 5, 2, 1, 3, 4, 6, 7, 8)
	if want := (Position{14, 8}); l.delivered != want {
		t.Errorf("delivered up to %v, want %v", l.delivered, want)
	}
}

// The waits of a back-off follow one another, the last one repeats, and after the last delivery the message is given up.
func TestBackoff(t *testing.T) {
	t.Parallel()
	l := New(Policy{AckWaits: []time.Duration{200 * ms, 400 * ms, 800 * ms}, MaxDeliver: 5}, 1)
	deliverNext(l, 1, 0)
	var times []time.Duration
	for {
		at, ok := l.NextDeadline()
		if !ok {
			break
		}
		l.Expire(at - 1)
		if l.queue.first != 0 {
			t.Fatalf("redelivered before %v", time.Duration(at))
		}
		l.Expire(at)
		if l.queue.first != 0 {
			deliverNext(l, 1, time.Duration(at))
			times = append(times, time.Duration(at))
		} else {
			times = append(times, -time.Duration(at))
		}
	}
	if want := []time.Duration{200 * ms, 600 * ms, 1400 * ms, 2200 * ms, -3000 * ms}; !slices.Equal(times, want) {
		t.Errorf("redelivered at %v, want %v", times, want)
	}
	if !slices.Equal(l.NewlyExhausted, []uint64{1}) || l.pending != 0 || l.redelivered != 1 {
		t.Errorf("exhausted %v, pending %d, redelivered %d", l.NewlyExhausted, l.pending, l.redelivered)
	}
	if s := l.Ack(1); !s.Effective || s.Attempts != 5 || l.redelivered != 0 || l.Holds(1) {
		t.Errorf("late acknowledgement: %+v, redelivered %d", s, l.redelivered)
	}
}

func TestFloor(t *testing.T) {
	t.Parallel()
	l := New(Policy{}, 11)
	expect := func(what string, want Position) {
		t.Helper()
		if l.Floor() != want {
			t.Errorf("%s: floor %v, want %v", what, l.Floor(), want)
		}
	}
	expect("new", Position{0, 10})
	for _, seq := range []uint64{12, 15, 16, 20} { // of a filter
		l.Deliver(seq)
	}
	expect("delivered", Position{0, 11})
	l.Ack(15)
	expect("15 acknowledged", Position{0, 11})
	l.Ack(12)
	expect("12 acknowledged", Position{2, 15})
	l.Ack(20)
	expect("20 acknowledged", Position{2, 15})
	l.Ack(16)
	expect("all acknowledged", Position{4, 20})
}

func TestAcknowledgementResults(t *testing.T) {
	t.Parallel()
	give := func(ack Mode, maxDeliver uint32) *State {
		l := New(Policy{Mode: ack, AckWaits: []time.Duration{time.Second}, MaxDeliver: maxDeliver}, 1)
		deliverNext(l, 5, 0)
		return l
	}
	for _, c := range []struct {
		name      string
		l         *State
		answer    func(l *State) Result
		effective bool
		ahead     bool
		pending   int
		queued    int
	}{
		{"ack", give(AckExplicit, 0), func(l *State) Result { return l.Ack(3) }, true, false, 4, 0},
		{"ack of what is not delivered", give(AckExplicit, 0), func(l *State) Result { return l.Ack(6) }, false, true, 5, 0},
		{"ack twice", give(AckExplicit, 0), func(l *State) Result { l.Ack(3); return l.Ack(3) }, false, false, 4, 0},
		{"ack of all below", give(AckAll, 0), func(l *State) Result { return l.Ack(3) }, true, false, 2, 0},
		{"term of all below", give(AckAll, 0), func(l *State) Result { return l.Term(4) }, true, false, 1, 0},
		{"older ack of all below", give(AckAll, 0), func(l *State) Result { l.Ack(3); return l.Ack(2) }, false, false, 2, 0},
		{"nak", give(AckExplicit, 0), func(l *State) Result { return l.Nak(3, 3, 0, 1) }, true, false, 5, 1},
		{"nak twice", give(AckExplicit, 0), func(l *State) Result { l.Nak(3, 3, 0, 1); return l.Nak(3, 3, 0, 1) }, true, false, 5, 1},
		{"nak of a position never reached", give(AckExplicit, 0), func(l *State) Result { return l.Nak(3, 6, 0, 1) }, false, false, 5, 0},
		{"nak below the floor", give(AckExplicit, 0), func(l *State) Result { l.Ack(1); return l.Nak(1, 1, 0, 1) }, false, false, 4, 0},
		{"nak of the last delivery", give(AckExplicit, 1), func(l *State) Result { return l.Nak(3, 3, 0, 1) }, true, false, 4, 0},
		{"ack of a queued message", give(AckExplicit, 0), func(l *State) Result { l.Nak(3, 3, 0, 1); return l.Ack(3) }, true, false, 4, 0},
		{"ack of a delayed message", give(AckExplicit, 0), func(l *State) Result { l.Nak(3, 3, 1, 1); return l.Ack(3) }, true, false, 4, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := c.answer(c.l)
			queued := 0
			for at := c.l.queue.first; at != 0; at = c.l.at(at).next {
				queued++
			}
			if s.Effective != c.effective || s.Ahead != c.ahead || c.l.pending != c.pending || queued != c.queued {
				t.Errorf("%+v, %d pending, %d queued", s, c.l.pending, queued)
			}
		})
	}
}

// A delay counts as it is given, longer or shorter than the ack wait, whose turn comes again after it.
func TestDelays(t *testing.T) {
	t.Parallel()
	l := New(Policy{AckWaits: []time.Duration{time.Second}}, 1)
	deliverNext(l, 3, 0)
	l.Nak(1, 1, 3*time.Second, 0)
	l.Nak(2, 2, 100*ms, 0)
	l.Progress(3, int64(50*ms))
	for _, c := range []struct {
		at   time.Duration
		want []uint64
	}{
		{100 * ms, []uint64{2}}, {1050 * ms, []uint64{3}}, {1100 * ms, []uint64{2}},
		{2050 * ms, []uint64{3}}, {2100 * ms, []uint64{2}}, {3 * time.Second, []uint64{1}},
	} {
		at, _ := l.NextDeadline()
		if time.Duration(at) != c.at {
			t.Fatalf("something is due at %v, want %v", time.Duration(at), c.at)
		}
		l.Expire(at)
		expectSeqs(t, deliverNext(l, len(c.want), c.at), c.want...)
	}
}

// The newest deliveries are rewound. Others are redelivered first and lose no attempt.
func TestReturnUndoesDeliveries(t *testing.T) {
	t.Parallel()
	l := New(Policy{AckWaits: []time.Duration{time.Second}, MaxDeliver: 1}, 1)
	deliverNext(l, 5, 0)
	l.Return([]uint64{4, 5})
	if want := (Position{3, 3}); l.delivered != want {
		t.Errorf("delivered up to %v, want %v", l.delivered, want)
	}
	l.Return([]uint64{1, 2})
	expectSeqs(t, deliverNext(l, 4, 0), 1, 2, 4, 5)
	if want := (Position{7, 5}); l.delivered != want || l.redelivered != 0 {
		t.Errorf("delivered up to %v, want %v; %d redelivered", l.delivered, want, l.redelivered)
	}
}

func TestDeadLettersIgnoreAcks(t *testing.T) {
	t.Parallel()
	l := New(Policy{AckWaits: []time.Duration{time.Second}, MaxDeliver: 1, DeadLetters: true}, 1)
	deliverNext(l, 3, 0)
	l.Term(2)
	l.Ack(1)
	l.Expire(int64(time.Second))
	if !slices.Equal(l.NewlyExhausted, []uint64{3}) || l.pending != 0 || !l.Holds(2) || !l.Holds(3) {
		t.Errorf("exhausted %v, %d pending, holds 2: %v, 3: %v", l.NewlyExhausted, l.pending, l.Holds(2), l.Holds(3))
	}
	if l.Ack(3); !l.Holds(3) {
		t.Error("an acknowledgement came too late and was taken")
	}
	l.drop(l.find(3))
	if l.Holds(3) {
		t.Error("the dead letter is still held")
	}
}

func BenchmarkDeliverAndAck(b *testing.B) {
	for _, pending := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("pending=", pending), func(b *testing.B) {
			l := New(Policy{AckWaits: []time.Duration{30 * time.Second}}, 1)
			l.Log = &Changes{}
			for range pending {
				l.Deliver(l.next)
			}
			b.ReportAllocs()
			for b.Loop() {
				l.Deliver(l.next)
				l.Ack(l.next - uint64(pending) - 1)
				if len(l.Log.encoded) > 1<<16 {
					l.Log.Reset()
				}
			}
		})
	}
}
