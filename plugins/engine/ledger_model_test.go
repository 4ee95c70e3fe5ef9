package engine

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// plainLedger is what a ledger means, without any of its short cuts: one list, gone through each time.
type plainLedger struct {
	terms     terms
	delivered Position
	all       []*plainDelivery // by sequence
	now       int64
	queues    int // counts whatever is queued, for the order
	fronts    int
}

type plainDelivery struct {
	seq, position uint64
	attempts      int
	phase         phase
	given, due    int64
	order         int
}

func (p *plainLedger) find(seq uint64) *plainDelivery {
	for _, d := range p.all {
		if d.seq == seq {
			return d
		}
	}
	return nil
}

func (p *plainLedger) queued() []*plainDelivery {
	var queue []*plainDelivery
	for _, d := range p.all {
		if d.phase == queued {
			queue = append(queue, d)
		}
	}
	slices.SortFunc(queue, func(a, b *plainDelivery) int { return a.order - b.order })
	return queue
}

func (p *plainLedger) settle(seq uint64) {
	p.all = slices.DeleteFunc(p.all, func(d *plainDelivery) bool { return d.seq == seq })
}

func (p *plainLedger) acknowledge(seq uint64) {
	p.all = slices.DeleteFunc(p.all, func(d *plainDelivery) bool {
		return d.phase < fallen && (d.seq == seq || p.terms.ack == AckAllBelow && d.seq < seq)
	})
}

func (p *plainLedger) again(d *plainDelivery) {
	switch {
	case p.terms.maxDeliver == 0 || d.attempts < int(p.terms.maxDeliver):
		p.queues++
		d.phase, d.order = queued, p.queues
	case p.terms.letters:
		d.phase = fallen
	default:
		d.phase = exhausted
	}
}

func (p *plainLedger) expire(now int64) {
	p.now = now
	for _, d := range p.all {
		switch {
		case d.phase == delayed && d.due <= now:
			p.again(d)
		case d.phase == waiting && len(p.terms.waits) > 0:
			if wait := p.terms.waits[min(max(d.attempts, 1), len(p.terms.waits))-1]; now-d.given >= int64(wait) {
				p.again(d)
			}
		}
	}
}

func (p *plainLedger) floor() Position {
	for _, d := range p.all {
		if d.phase <= queued {
			return Position{d.position - 1, d.seq - 1}
		}
	}
	return p.delivered
}

// ledgerRun is a ledger, what it means, and its changes so far.
type ledgerRun struct {
	*rapid.T
	l       *ledger
	plain   *plainLedger
	changes changes
	begun   []byte // the image that the changes go on from
}

func drawTerms(t *rapid.T, ack AckPolicy) terms {
	waits := rapid.SliceOfN(rapid.Int64Range(1, 50), 0, 3).Draw(t, "waits")
	drawn := terms{ack: ack, maxDeliver: rapid.Uint32Range(0, 3).Draw(t, "max deliver"), letters: rapid.Bool().Draw(t, "letters")}
	for _, w := range waits {
		drawn.waits = append(drawn.waits, time.Duration(w))
	}
	return drawn
}

func imageOf(l *ledger) []byte {
	var s changes
	l.image(s.put)
	return s.bytes()
}

// anySeq is mostly one that was delivered.
func (r *ledgerRun) anySeq() uint64 {
	if len(r.plain.all) > 0 && rapid.IntRange(0, 9).Draw(r.T, "known") > 0 {
		return rapid.SampledFrom(r.plain.all).Draw(r.T, "of").seq
	}
	return rapid.Uint64Range(1, r.plain.delivered.Stream+2).Draw(r.T, "seq")
}

func (r *ledgerRun) deliver() {
	p := r.plain
	r.l.expireBy(p.now)
	r.l.clock(p.now)
	p.expire(p.now)
	for range rapid.IntRange(1, 8).Draw(r.T, "messages") {
		p.delivered.Consumer++
		if queue := p.queued(); len(queue) > 0 {
			if got := r.l.get(r.l.queue.first).seq; got != queue[0].seq {
				r.Fatalf("%d is given again, want %d", got, queue[0].seq)
			}
			r.l.do(opRedeliver, 1)
			queue[0].phase, queue[0].given = waiting, p.now
			queue[0].attempts++
			continue
		}
		p.delivered.Stream += rapid.SampledFrom([]uint64{1, 1, 1, 2, 7}).Draw(r.T, "distance")
		r.l.give(p.delivered.Stream)
		if p.terms.ack != AckNone {
			p.all = append(p.all, &plainDelivery{seq: p.delivered.Stream, position: p.delivered.Consumer, attempts: 1, given: p.now})
		}
	}
}

func (r *ledgerRun) answer() {
	p, seq := r.plain, r.anySeq()
	d := p.find(seq)
	switch rapid.IntRange(0, 5).Draw(r.T, "answer") {
	case 0, 1:
		if s := r.l.acknowledge(seq); s.Ahead != (seq > p.delivered.Stream) {
			r.Fatalf("acknowledgement of %d at %v: %+v", seq, p.delivered, s)
		}
		if seq <= p.delivered.Stream {
			p.acknowledge(seq)
		}
	case 2:
		r.l.terminate(seq)
		if d != nil && d.phase <= queued && p.terms.letters {
			d.phase = rejected
		}
		if seq <= p.delivered.Stream {
			p.acknowledge(seq)
		}
	case 3:
		delay := rapid.Int64Range(0, 40).Draw(r.T, "delay")
		if d == nil || d.phase > queued {
			r.l.nak(seq, p.delivered.Consumer, time.Duration(delay), p.now)
			break
		}
		r.l.nak(seq, d.position, time.Duration(delay), p.now)
		if delay > 0 {
			d.phase, d.due = delayed, p.now+delay
		} else if d.phase != queued {
			p.again(d)
		}
	case 4:
		r.l.progress(seq, p.now)
		if d != nil && d.phase < queued {
			d.phase, d.given = waiting, p.now
		}
	case 5:
		if d != nil { // it left the stream
			r.l.drop(r.l.find(seq))
			p.settle(seq)
		}
	}
}

// back takes the last deliveries back, or others.
func (r *ledgerRun) back() {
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
		rewound = rewound && d.phase == waiting && d.attempts == 1 && d.position == p.delivered.Consumer-uint64(to-from-i)
	}
	rewound = rewound && p.delivered.Stream == seqs[len(seqs)-1]
	r.l.takeBack(seqs)
	if rewound {
		p.all = p.all[:from]
		p.delivered = Position{p.delivered.Consumer - uint64(len(seqs)), seqs[0] - 1}
		return
	}
	for _, d := range slices.Backward(p.all[from : to+1]) {
		if d.phase == waiting && d.attempts > 0 {
			p.fronts--
			d.phase, d.order = queued, p.fronts
			d.attempts--
		}
	}
}

// begin writes an image down, from which the changes go on, perhaps under other terms.
func (r *ledgerRun) begin() {
	if rapid.Bool().Draw(r.T, "other terms") {
		r.plain.terms = drawTerms(r.T, r.plain.terms.ack)
		r.l.adopt(r.plain.terms)
	}
	r.begun = imageOf(r.l)
	r.changes = changes{}
}

// again makes another ledger of what was written, which must be the same.
func (r *ledgerRun) again() *ledger {
	restored := newLedger(r.plain.terms, 99)
	for _, written := range [][]byte{r.begun, r.changes.bytes()} {
		if err := readChanges(written, restored.apply); err != nil {
			r.Fatal(err)
		}
	}
	if got, want := imageOf(restored), imageOf(r.l); !bytes.Equal(got, want) {
		r.Fatalf("the changes lead to another ledger:\n%s\ninstead of\n%s", told(got), told(want))
	}
	return restored
}

func told(written []byte) (text string) {
	_ = readChanges(written, func(s change) error { text += s.String() + "\n"; return nil })
	return text
}

func (r *ledgerRun) check() {
	p := r.plain
	pending, redelivered := 0, 0
	var seqs []uint64
	for _, d := range p.all {
		seqs = append(seqs, d.seq)
		if d.phase <= queued {
			pending++
		}
		if d.attempts > 1 {
			redelivered++
		}
	}
	var got []uint64
	for place := r.l.first; place != 0; place = r.l.get(place).higher {
		d, want := r.l.get(place), p.find(r.l.get(place).seq)
		if want == nil || d.phase != want.phase || int(d.attempts) != want.attempts || d.given != want.given || d.position != want.position {
			r.Fatalf("delivery %+v, want %+v", d, want)
		}
		got = append(got, d.seq)
	}
	if !slices.Equal(got, seqs) || r.l.pending != pending || r.l.redelivered != redelivered || r.l.floor() != p.floor() || r.l.delivered != p.delivered {
		r.Fatalf("holds %v, want %v; %d pending, want %d; %d redelivered, want %d; floor %v, want %v; delivered %v, want %v",
			got, seqs, r.l.pending, pending, r.l.redelivered, redelivered, r.l.floor(), p.floor(), r.l.delivered, p.delivered)
	}
}

// Whatever happens to a ledger, it is what the plain one is, and its changes make it again.
func TestLedgerModel(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		drawn := drawTerms(t, rapid.SampledFrom([]AckPolicy{AckExplicit, AckExplicit, AckAllBelow, AckNone}).Draw(t, "policy"))
		r := &ledgerRun{T: t, l: newLedger(drawn, 1), plain: &plainLedger{terms: drawn}}
		r.l.log = &r.changes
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
				r.l.expireBy(r.plain.now)
				r.plain.expire(r.plain.now)
			},
			"restart": func(*rapid.T) {
				r.l = r.again()
				r.l.log = &r.changes
			},
		})
	})
}

// Damaged changes are refused, and what is taken can be written and read again.
func FuzzChanges(f *testing.F) {
	l := newLedger(terms{waits: []time.Duration{time.Second}}, 1)
	l.log = &changes{}
	deliverNext(l, 20, 0)
	l.nak(3, 3, time.Second, 0)
	l.nak(4, 4, 0, 0)
	l.acknowledge(9)
	deliverNext(l, 20, 5*time.Second)
	f.Add(l.log.bytes())
	f.Add(imageOf(l))
	f.Fuzz(func(t *testing.T, written []byte) {
		if len(written) > 200 { // a few bytes deliver thousands of messages
			return
		}
		l := newLedger(terms{waits: []time.Duration{time.Second, time.Minute}, maxDeliver: 3}, 1)
		if readChanges(written, l.apply) != nil {
			return
		}
		again := newLedger(l.terms, 1)
		if err := readChanges(imageOf(l), again.apply); err != nil {
			t.Fatalf("%v\n%s", err, told(imageOf(l)))
		}
		if !bytes.Equal(imageOf(again), imageOf(l)) {
			t.Fatalf("the image makes another ledger:\n%s\ninstead of\n%s", told(imageOf(again)), told(imageOf(l)))
		}
	})
}
