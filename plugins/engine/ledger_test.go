package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// deliverNext delivers as a consumer of a stream without gaps would: what is queued first, then new messages. It returns the sequences.
func deliverNext(l *ledger, messages int, now time.Duration) (seqs []uint64) {
	l.expireBy(int64(now))
	l.clock(int64(now))
	for range messages {
		if place := l.queue.first; place != 0 {
			seqs = append(seqs, l.get(place).seq)
			l.do(opRedeliver, 1)
			continue
		}
		seqs = append(seqs, l.next)
		l.give(l.next)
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
func TestLedgerOrderOfRedelivery(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{waits: []time.Duration{time.Second}}, 1)
	expectSeqs(t, deliverNext(l, 6, 0), 1, 2, 3, 4, 5, 6)
	l.nak(5, 5, 0, 0)
	l.nak(2, 2, 0, 0)
	expectSeqs(t, deliverNext(l, 8, time.Second), 5, 2, 1, 3, 4, 6, 7, 8)
	if want := (Position{14, 8}); l.delivered != want {
		t.Errorf("delivered up to %v, want %v", l.delivered, want)
	}
}

// The waits of a back-off follow one another, the last one repeats, and after the last delivery the message is given up.
func TestLedgerBackoff(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{waits: []time.Duration{200 * ms, 400 * ms, 800 * ms}, maxDeliver: 5}, 1)
	deliverNext(l, 1, 0)
	var times []time.Duration
	for {
		at, ok := l.deadline()
		if !ok {
			break
		}
		l.expireBy(at - 1)
		if l.queue.first != 0 {
			t.Fatalf("given again before %v", time.Duration(at))
		}
		l.expireBy(at)
		if l.queue.first != 0 {
			deliverNext(l, 1, time.Duration(at))
			times = append(times, time.Duration(at))
		} else {
			times = append(times, -time.Duration(at))
		}
	}
	if want := []time.Duration{200 * ms, 600 * ms, 1400 * ms, 2200 * ms, -3000 * ms}; !slices.Equal(times, want) {
		t.Errorf("given again at %v, want %v", times, want)
	}
	if !slices.Equal(l.spent, []uint64{1}) || l.pending != 0 || l.redelivered != 1 {
		t.Errorf("exhausted %v, pending %d, redelivered %d", l.spent, l.pending, l.redelivered)
	}
	if s := l.acknowledge(1); !s.Effective || s.Attempts != 5 || l.redelivered != 0 || l.holds(1) {
		t.Errorf("late acknowledgement: %+v, redelivered %d", s, l.redelivered)
	}
}

func TestLedgerFloor(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{}, 11)
	expect := func(what string, want Position) {
		t.Helper()
		if l.floor() != want {
			t.Errorf("%s: floor %v, want %v", what, l.floor(), want)
		}
	}
	expect("new", Position{0, 10})
	for _, seq := range []uint64{12, 15, 16, 20} { // of a filter
		l.give(seq)
	}
	expect("delivered", Position{0, 11})
	l.acknowledge(15)
	expect("15 acknowledged", Position{0, 11})
	l.acknowledge(12)
	expect("12 acknowledged", Position{2, 15})
	l.acknowledge(20)
	expect("20 acknowledged", Position{2, 15})
	l.acknowledge(16)
	expect("all acknowledged", Position{4, 20})
}

func TestLedgerAnswers(t *testing.T) {
	t.Parallel()
	give := func(ack AckPolicy, maxDeliver uint32) *ledger {
		l := newLedger(terms{ack: ack, waits: []time.Duration{time.Second}, maxDeliver: maxDeliver}, 1)
		deliverNext(l, 5, 0)
		return l
	}
	for _, c := range []struct {
		name      string
		l         *ledger
		answer    func(l *ledger) Settlement
		effective bool
		ahead     bool
		pending   int
		queued    int
	}{
		{"ack", give(AckExplicit, 0), func(l *ledger) Settlement { return l.acknowledge(3) }, true, false, 4, 0},
		{"ack of what is not delivered", give(AckExplicit, 0), func(l *ledger) Settlement { return l.acknowledge(6) }, false, true, 5, 0},
		{"ack twice", give(AckExplicit, 0), func(l *ledger) Settlement { l.acknowledge(3); return l.acknowledge(3) }, false, false, 4, 0},
		{"ack of all below", give(AckAllBelow, 0), func(l *ledger) Settlement { return l.acknowledge(3) }, true, false, 2, 0},
		{"term of all below", give(AckAllBelow, 0), func(l *ledger) Settlement { return l.terminate(4) }, true, false, 1, 0},
		{"older ack of all below", give(AckAllBelow, 0), func(l *ledger) Settlement { l.acknowledge(3); return l.acknowledge(2) }, false, false, 2, 0},
		{"nak", give(AckExplicit, 0), func(l *ledger) Settlement { return l.nak(3, 3, 0, 1) }, true, false, 5, 1},
		{"nak twice", give(AckExplicit, 0), func(l *ledger) Settlement { l.nak(3, 3, 0, 1); return l.nak(3, 3, 0, 1) }, true, false, 5, 1},
		{"nak of a position never reached", give(AckExplicit, 0), func(l *ledger) Settlement { return l.nak(3, 6, 0, 1) }, false, false, 5, 0},
		{"nak below the floor", give(AckExplicit, 0), func(l *ledger) Settlement { l.acknowledge(1); return l.nak(1, 1, 0, 1) }, false, false, 4, 0},
		{"nak of the last delivery", give(AckExplicit, 1), func(l *ledger) Settlement { return l.nak(3, 3, 0, 1) }, true, false, 4, 0},
		{"ack of a queued message", give(AckExplicit, 0), func(l *ledger) Settlement { l.nak(3, 3, 0, 1); return l.acknowledge(3) }, true, false, 4, 0},
		{"ack of a delayed message", give(AckExplicit, 0), func(l *ledger) Settlement { l.nak(3, 3, 1, 1); return l.acknowledge(3) }, true, false, 4, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := c.answer(c.l)
			queued := 0
			for place := c.l.queue.first; place != 0; place = c.l.get(place).next {
				queued++
			}
			if s.Effective != c.effective || s.Ahead != c.ahead || c.l.pending != c.pending || queued != c.queued {
				t.Errorf("%+v, %d pending, %d queued", s, c.l.pending, queued)
			}
		})
	}
}

// A delay counts as it is given, longer or shorter than the ack wait, whose turn comes again after it.
func TestLedgerDelays(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{waits: []time.Duration{time.Second}}, 1)
	deliverNext(l, 3, 0)
	l.nak(1, 1, 3*time.Second, 0)
	l.nak(2, 2, 100*ms, 0)
	l.progress(3, int64(50*ms))
	for _, c := range []struct {
		at   time.Duration
		want []uint64
	}{
		{100 * ms, []uint64{2}}, {1050 * ms, []uint64{3}}, {1100 * ms, []uint64{2}},
		{2050 * ms, []uint64{3}}, {2100 * ms, []uint64{2}}, {3 * time.Second, []uint64{1}},
	} {
		at, _ := l.deadline()
		if time.Duration(at) != c.at {
			t.Fatalf("something is due at %v, want %v", time.Duration(at), c.at)
		}
		l.expireBy(at)
		expectSeqs(t, deliverNext(l, len(c.want), c.at), c.want...)
	}
}

// What comes back as the end of the deliveries never happened; else it is the next to be given and has lost no attempt.
func TestLedgerTakesBack(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{waits: []time.Duration{time.Second}, maxDeliver: 1}, 1)
	deliverNext(l, 5, 0)
	l.takeBack([]uint64{4, 5})
	if want := (Position{3, 3}); l.delivered != want {
		t.Errorf("delivered up to %v, want %v", l.delivered, want)
	}
	l.takeBack([]uint64{1, 2})
	expectSeqs(t, deliverNext(l, 4, 0), 1, 2, 4, 5)
	if want := (Position{7, 5}); l.delivered != want || l.redelivered != 0 {
		t.Errorf("delivered up to %v, want %v; %d redelivered", l.delivered, want, l.redelivered)
	}
}

func TestLedgerCondemns(t *testing.T) {
	t.Parallel()
	l := newLedger(terms{waits: []time.Duration{time.Second}, maxDeliver: 1, letters: true}, 1)
	deliverNext(l, 3, 0)
	l.terminate(2)
	l.acknowledge(1)
	l.expireBy(int64(time.Second))
	if !slices.Equal(l.spent, []uint64{3}) || l.pending != 0 || !l.holds(2) || !l.holds(3) {
		t.Errorf("exhausted %v, %d pending, holds 2: %v, 3: %v", l.spent, l.pending, l.holds(2), l.holds(3))
	}
	if l.acknowledge(3); !l.holds(3) {
		t.Error("an acknowledgement came too late and was taken")
	}
	l.drop(l.find(3))
	if l.holds(3) {
		t.Error("buried and still there")
	}
}

func BenchmarkLedger(b *testing.B) {
	for _, pending := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("pending=", pending), func(b *testing.B) {
			l := newLedger(terms{waits: []time.Duration{30 * time.Second}}, 1)
			l.log = &changes{}
			for range pending {
				l.give(l.next)
			}
			b.ReportAllocs()
			for b.Loop() {
				l.give(l.next)
				l.acknowledge(l.next - uint64(pending) - 1)
				if l.log.size() > 1<<16 {
					l.log.written = l.log.written[:0]
				}
			}
		})
	}
}
