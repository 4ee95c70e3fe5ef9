package transforms

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Usage is what a transform has done since the program started, whichever generations of it.
type Usage struct {
	Name   string
	Driver string
	// Calls of the transformer, and Messages that it was shown. What it has answered about
	// a subject once is not counted again.
	Calls, Messages uint64
	// Failures are calls after which messages were without an answer.
	Failures uint64
	// Quarantined are messages that made it fail.
	Quarantined uint64
	// CallTime and MessageTime are how long a call takes, and a message's part of it, on
	// average; 0 before the first was measured.
	CallTime, MessageTime time.Duration
}

// ledger counts what a transform does.
type ledger struct {
	calls, messages, failures, quarantined atomic.Uint64

	// Of some calls: measuring each would cost a good part of what the cheapest take.
	sampled, sampledMessages, sampledTime atomic.Uint64

	mu         sync.Mutex
	told       time.Time     // when a message in quarantine was last logged
	suppressed int           // since then
	kept       []Quarantined // the oldest first
	keptBytes  int
}

// sampleEvery is which share of the calls is measured.
const sampleEvery = 16

// enter counts a call and returns when it began, the zero Time for one that is not
// measured.
func (l *ledger) enter(messages int) time.Time {
	l.messages.Add(uint64(messages))
	if l.calls.Add(1)%sampleEvery == 1 {
		return time.Now()
	}
	return time.Time{}
}

func (l *ledger) leave(began time.Time, messages int) {
	if !began.IsZero() {
		l.sampled.Add(1)
		l.sampledMessages.Add(uint64(messages))
		l.sampledTime.Add(uint64(time.Since(began)))
	}
}

func (l *ledger) usage(p *planned) Usage {
	u := Usage{
		Name: p.Name, Driver: p.description.Name, Calls: l.calls.Load(), Messages: l.messages.Load(), Failures: l.failures.Load(), Quarantined: l.quarantined.Load(),
	}
	took := l.sampledTime.Load()
	if n := l.sampled.Load(); n > 0 {
		u.CallTime = time.Duration(took / n)
	}
	if n := l.sampledMessages.Load(); n > 0 {
		u.MessageTime = time.Duration(took / n)
	}
	return u
}

// ledgers are those of all transforms that there ever were, by name.
type ledgers struct {
	mu     sync.Mutex
	byName map[string]*ledger
}

func (l *ledgers) of(name string) *ledger {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]*ledger)
	}
	if l.byName[name] == nil {
		l.byName[name] = new(ledger)
	}
	return l.byName[name]
}

// usage tells what a transform of a plan has done.
func (l *ledgers) usage(p *Plan, name string) Usage {
	i := slices.IndexFunc(p.stages, func(s planned) bool { return s.Name == name })
	return l.of(name).usage(&p.stages[i])
}

// Usage tells what each transform in force has done, in the order in which messages meet
// them.
func (t *Transforms) Usage() []Usage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	var all []Usage
	for i := range t.current.plan.stages {
		p := &t.current.plan.stages[i]
		all = append(all, t.ledgers.of(p.Name).usage(p))
	}
	return all
}
