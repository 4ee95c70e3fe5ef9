//go:build integration

package churn

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// period is a span of virtual time. A zero end is open.
type period struct{ start, end time.Time }

func (p period) covers(t time.Time) bool {
	return !t.Before(p.start) && (p.end.IsZero() || t.Before(p.end))
}

// receiver is a subscriber or a queue group that exists throughout.
type receiver struct {
	name    string
	flow    *flow
	denials []period // in which it may not get the messages
	copies  map[int]int

	ordered   bool            // it is a single subscriber, which gets the messages in their order
	highest   int             // of the numbers so far
	overtaken []time.Duration // when the messages were published that came after a later one
}

// ledger records what was published, and who has got it.
type ledger struct {
	began time.Time

	mu        sync.Mutex // guards the fields below, and those of the receivers
	published map[*flow][]time.Time
	receivers []*receiver
	leaks     []string
}

func newLedger(began time.Time) *ledger {
	return &ledger{began: began, published: make(map[*flow][]time.Time)}
}

func (l *ledger) addReceiver(f *flow, name string) *receiver {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &receiver{name: name, flow: f, copies: make(map[int]int)}
	l.receivers = append(l.receivers, r)
	return r
}

// publish returns the number of a flow's next message.
func (l *ledger) publish(f *flow) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.published[f] = append(l.published[f], time.Now())
	return len(l.published[f]) - 1
}

func (l *ledger) receive(r *receiver, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.copies[n]++
	at := l.published[r.flow][n]
	if r.ordered && n < r.highest {
		r.overtaken = append(r.overtaken, at.Sub(l.began))
	}
	r.highest = max(r.highest, n)
	if slices.ContainsFunc(r.denials, func(p period) bool { return p.end.IsZero() && p.covers(at) }) {
		l.leaks = append(l.leaks, fmt.Sprintf("%s of %v got message %d of %v", r.name, r.flow, n, at.Sub(l.began)))
	}
}

// deny records that a denial has taken effect.
func (l *ledger) deny(r *receiver) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.denials = append(r.denials, period{start: time.Now()})
}

// permit records that the denial is about to end.
func (l *ledger) permit(r *receiver) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.denials[len(r.denials)-1].end = time.Now()
}

// mayMissLocked reports whether a receiver need not get a message that was published at a time.
func (l *ledger) mayMissLocked(r *receiver, at time.Time) bool {
	nearDenial := func(p period) bool { return period{p.start.Add(-settle), p.end}.covers(at) }
	return slices.ContainsFunc(r.denials, nearDenial)
}

func (l *ledger) check(t *testing.T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.leaks) > 0 {
		t.Errorf("%d denied messages were delivered; first, %s", len(l.leaks), l.leaks[0])
	}
	for _, r := range l.receivers {
		var lost, repeated []time.Duration
		for n, at := range l.published[r.flow] {
			if r.copies[n] > 1 {
				repeated = append(repeated, at.Sub(l.began))
			}
			if r.copies[n] == 0 && !l.mayMissLocked(r, at) {
				lost = append(lost, at.Sub(l.began))
			}
		}
		report := func(what string, times []time.Duration) {
			if len(times) > 0 {
				t.Errorf("%s of %v: %d of %d messages were %s, published from %v to %v",
					r.name, r.flow, len(times), len(l.published[r.flow]), what, times[0], times[len(times)-1])
			}
		}
		report("lost", lost)
		report("repeated", repeated)
		report("overtaken", r.overtaken)
	}
}
