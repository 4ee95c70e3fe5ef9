package ackstate

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// naiveState is the reference model: one list, scanned for every question.
type naiveState struct {
	policy    Policy
	delivered Position
	all       []*naiveDelivery // by sequence
	now       int64
	queues    int // counts whatever is queued, for the order
	fronts    int
}

type naiveDelivery struct {
	seq, position uint64
	attempts      int
	phase         Phase
	given, due    int64
	order         int
}

func (p *naiveState) find(seq uint64) *naiveDelivery {
	for _, d := range p.all {
		if d.seq == seq {
			return d
		}
	}
	return nil
}

func (p *naiveState) queued() []*naiveDelivery {
	var queue []*naiveDelivery
	for _, d := range p.all {
		if d.phase == Queued {
			queue = append(queue, d)
		}
	}
	slices.SortFunc(queue, func(a, b *naiveDelivery) int { return a.order - b.order })
	return queue
}

func (p *naiveState) settle(seq uint64) {
	p.all = slices.DeleteFunc(p.all, func(d *naiveDelivery) bool { return d.seq == seq })
}

func (p *naiveState) acknowledge(seq uint64) {
	p.all = slices.DeleteFunc(p.all, func(d *naiveDelivery) bool {
		return d.phase < DeadLetterExhausted && (d.seq == seq || p.policy.Mode == AckAll && d.seq < seq)
	})
}

func (p *naiveState) again(d *naiveDelivery) {
	switch {
	case p.policy.MaxDeliver == 0 || d.attempts < int(p.policy.MaxDeliver):
		p.queues++
		d.phase, d.order = Queued, p.queues
	case p.policy.DeadLetters:
		d.phase = DeadLetterExhausted
	default:
		d.phase = Exhausted
	}
}

func (p *naiveState) expire(now int64) {
	p.now = now
	for _, d := range p.all {
		switch {
		case d.phase == Delayed && d.due <= now:
			p.again(d)
		case d.phase == AwaitingAck && len(p.policy.AckWaits) > 0:
			if wait := p.policy.AckWaits[min(max(d.attempts, 1), len(p.policy.AckWaits))-1]; now-d.given >= int64(wait) {
				p.again(d)
			}
		}
	}
}

func (p *naiveState) floor() Position {
	for _, d := range p.all {
		if d.phase <= Queued {
			return Position{d.position - 1, d.seq - 1}
		}
	}
	return p.delivered
}

// modelRun pairs a state with its model and its logged changes.
type modelRun struct {
	*rapid.T
	l       *State
	plain   *naiveState
	changes Changes
	begun   []byte // the snapshot that precedes the changes
}

func drawPolicy(t *rapid.T, ack Mode) Policy {
	waits := rapid.SliceOfN(rapid.Int64Range(1, 50), 0, 3).Draw(t, "waits")
	drawn := Policy{Mode: ack, MaxDeliver: rapid.Uint32Range(0, 3).Draw(t, "max deliver"), DeadLetters: rapid.Bool().Draw(t, "letters")}
	for _, w := range waits {
		drawn.AckWaits = append(drawn.AckWaits, time.Duration(w))
	}
	return drawn
}

// anySeq is mostly one that was delivered.
func (r *modelRun) anySeq() uint64 {
	if len(r.plain.all) > 0 && rapid.IntRange(0, 9).Draw(r.T, "known") > 0 {
		return rapid.SampledFrom(r.plain.all).Draw(r.T, "of").seq
	}
	return rapid.Uint64Range(1, r.plain.delivered.Stream+2).Draw(r.T, "seq")
}

func (r *modelRun) deliver() {
	p := r.plain
	r.l.Expire(p.now)
	r.l.SetClock(p.now)
	p.expire(p.now)
	for range rapid.IntRange(1, 8).Draw(r.T, "messages") {
		p.delivered.Consumer++
		if queue := p.queued(); len(queue) > 0 {
			if got := r.l.at(r.l.queue.first).Seq; got != queue[0].seq {
				r.Fatalf("%d is redelivered, want %d", got, queue[0].seq)
			}
			r.l.do(opRedeliver, 1)
			queue[0].phase, queue[0].given = AwaitingAck, p.now
			queue[0].attempts++
			continue
		}
		p.delivered.Stream += rapid.SampledFrom([]uint64{1, 1, 1, 2, 7}).Draw(r.T, "distance")
		r.l.Deliver(p.delivered.Stream)
		if p.policy.Mode != AckNone {
			p.all = append(p.all, &naiveDelivery{seq: p.delivered.Stream, position: p.delivered.Consumer, attempts: 1, given: p.now})
		}
	}
}

func (r *modelRun) answer() {
	p, seq := r.plain, r.anySeq()
	d := p.find(seq)
	switch rapid.IntRange(0, 5).Draw(r.T, "answer") {
	case 0, 1:
		if s := r.l.Ack(seq); s.Ahead != (seq > p.delivered.Stream) {
			r.Fatalf("acknowledgement of %d at %v: %+v", seq, p.delivered, s)
		}
		if seq <= p.delivered.Stream {
			p.acknowledge(seq)
		}
	case 2:
		r.l.Term(seq)
		if d != nil && d.phase <= Queued && p.policy.DeadLetters {
			d.phase = DeadLetterTerminated
		}
		if seq <= p.delivered.Stream {
			p.acknowledge(seq)
		}
	case 3:
		delay := rapid.Int64Range(0, 40).Draw(r.T, "delay")
		if d == nil || d.phase > Queued {
			r.l.Nak(seq, p.delivered.Consumer, time.Duration(delay), p.now)
			break
		}
		r.l.Nak(seq, d.position, time.Duration(delay), p.now)
		if delay > 0 {
			d.phase, d.due = Delayed, p.now+delay
		} else if d.phase != Queued {
			p.again(d)
		}
	case 4:
		r.l.Progress(seq, p.now)
		if d != nil && d.phase < Queued {
			d.phase, d.given = AwaitingAck, p.now
		}
	case 5:
		if d != nil { // it left the stream
			r.l.drop(r.l.find(seq))
			p.settle(seq)
		}
	}
}

// back takes the last deliveries back, or others.
func (r *modelRun) back() {
	p := r.plain
	if len(p.all) == 0 {
		return
	}
	from := rapid.IntRange(0, len(p.all)-1).Draw(r.T, "from")
	to := rapid.IntRange(from, len(p.all)-1).Draw(r.T, "to")
	var seqs []uint64
	for _, d := range p.all[from : to+1] {
		seqs = append(seqs, d.seq)
	}
	rewound := to == len(p.all)-1
	for i, d := range p.all[from : to+1] {
		rewound = rewound && d.phase == AwaitingAck && d.attempts == 1 && d.position == p.delivered.Consumer-uint64(to-from-i)
	}
	rewound = rewound && p.delivered.Stream == seqs[len(seqs)-1]
	r.l.Return(seqs)
	if rewound {
		p.all = p.all[:from]
		p.delivered = Position{p.delivered.Consumer - uint64(len(seqs)), seqs[0] - 1}
		return
	}
	for _, d := range slices.Backward(p.all[from : to+1]) {
		if d.phase == AwaitingAck && d.attempts > 0 {
			p.fronts--
			d.phase, d.order = Queued, p.fronts
			d.attempts--
		}
	}
}

// begin takes a snapshot and starts a new log, sometimes under another policy.
func (r *modelRun) begin() {
	if rapid.Bool().Draw(r.T, "other policy") {
		r.plain.policy = drawPolicy(r.T, r.plain.policy.Mode)
		r.l.SetPolicy(r.plain.policy)
	}
	r.begun = r.l.Snapshot()
	r.changes = Changes{}
}

// again rebuilds the state from the snapshot and the log, and compares it with the original.
func (r *modelRun) again() *State {
	restored := New(r.plain.policy, 99)
	for _, written := range [][]byte{r.begun, r.changes.Bytes()} {
		if err := restored.Replay(written); err != nil {
			r.Fatal(err)
		}
	}
	if got, want := restored.Snapshot(), r.l.Snapshot(); !bytes.Equal(got, want) {
		r.Fatalf("the changes lead to another state:\n%s\ninstead of\n%s", Describe(got), Describe(want))
	}
	return restored
}

func (r *modelRun) check() {
	p := r.plain
	pending, redelivered := 0, 0
	var seqs []uint64
	for _, d := range p.all {
		seqs = append(seqs, d.seq)
		if d.phase <= Queued {
			pending++
		}
		if d.attempts > 1 {
			redelivered++
		}
	}
	var got []uint64
	for at := r.l.first; at != 0; at = r.l.at(at).higher {
		d, want := r.l.at(at), p.find(r.l.at(at).Seq)
		if want == nil || d.Phase != want.phase || int(d.Attempts) != want.attempts ||
			d.Time != want.given || d.ConsumerSeq != want.position {
			r.Fatalf("delivery %+v, want %+v", d, want)
		}
		got = append(got, d.Seq)
	}
	if !slices.Equal(got, seqs) || r.l.pending != pending || r.l.redelivered != redelivered ||
		r.l.Floor() != p.floor() || r.l.delivered != p.delivered {
		r.Fatalf("holds %v, want %v; %d pending, want %d; %d redelivered, want %d; floor %v, want %v; delivered %v, want %v",
			got, seqs, r.l.pending, pending, r.l.redelivered, redelivered, r.l.Floor(), p.floor(), r.l.delivered, p.delivered)
	}
}

// After any history the state equals the model, and replaying its log reproduces it.
func TestStateMatchesNaiveModel(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		drawn := drawPolicy(t, rapid.SampledFrom([]Mode{AckExplicit, AckExplicit, AckAll, AckNone}).Draw(t, "policy"))
		r := &modelRun{T: t, l: New(drawn, 1), plain: &naiveState{policy: drawn}}
		r.l.Log = &r.changes
		r.begin()
		t.Repeat(map[string]func(*rapid.T){
			"":        func(*rapid.T) { r.check() },
			"deliver": func(*rapid.T) { r.deliver() },
			"answer":  func(*rapid.T) { r.answer() },
			"answers": func(*rapid.T) { r.answer() },
			"back":    func(*rapid.T) { r.back() },
			"begin":   func(*rapid.T) { r.begin() },
			"time": func(t *rapid.T) {
				r.plain.now += rapid.Int64Range(0, 30).Draw(t, "passes")
				r.l.Expire(r.plain.now)
				r.plain.expire(r.plain.now)
			},
			"restart": func(*rapid.T) {
				r.l = r.again()
				r.l.Log = &r.changes
			},
		})
	})
}

// Corrupt changes are refused, and any accepted state survives a snapshot.
func FuzzChanges(f *testing.F) {
	l := New(Policy{AckWaits: []time.Duration{time.Second}}, 1)
	l.Log = &Changes{}
	deliverNext(l, 20, 0)
	l.Nak(3, 3, time.Second, 0)
	l.Nak(4, 4, 0, 0)
	l.Ack(9)
	deliverNext(l, 20, 5*time.Second)
	f.Add(l.Log.Bytes())
	f.Add(l.Snapshot())
	f.Fuzz(func(t *testing.T, written []byte) {
		if len(written) > 200 { // a few bytes deliver thousands of messages
			return
		}
		l := New(Policy{AckWaits: []time.Duration{time.Second, time.Minute}, MaxDeliver: 3}, 1)
		if l.Replay(written) != nil {
			return
		}
		again := New(l.policy, 1)
		if err := again.Replay(l.Snapshot()); err != nil {
			t.Fatalf("%v\n%s", err, Describe(l.Snapshot()))
		}
		if !bytes.Equal(again.Snapshot(), l.Snapshot()) {
			t.Fatalf("the snapshot gives another state:\n%s\ninstead of\n%s", Describe(again.Snapshot()), Describe(l.Snapshot()))
		}
	})
}
