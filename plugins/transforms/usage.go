package transforms

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/plugins/host/observe"
)

// Usage holds the statistics of a transform since the program started, across all its generations.
type Usage struct {
	Name   string
	Driver string
	// Hooks and Subjects are the transform's options on and subjects, each with spaces between its values.
	Hooks, Subjects string
	// Calls counts the calls of the transformer, and Messages the messages passed to it. Results that the broker has
	// cached by subject are not counted again.
	Calls, Messages uint64
	// Failures counts the calls that left messages without a result.
	Failures uint64
	// Quarantined counts the messages that made the transformer fail.
	Quarantined uint64
	// Verdicts counts the messages by their result.
	Verdicts observe.Verdicts
	// CallTime and MessageTime are the mean time per call and per message, or 0 before the first sample.
	CallTime, MessageTime time.Duration
	// VersionCallTime and VersionMessageTime cover the installed generation alone. Only [Transforms.Usage] sets them.
	VersionCallTime, VersionMessageTime time.Duration
	// Recent covers the installed generation's latest messages. Only [Transforms.Usage] sets it.
	Recent observe.Recent
}

// stats holds the counters and the quarantined messages of one transform.
type stats struct {
	calls, messages, failures, quarantined atomic.Uint64
	verdicts                               verdictCounters
	timing                                 timing

	mu         sync.Mutex
	lastLogged time.Time     // when a quarantined message was last logged
	suppressed int           // messages not logged since then
	kept       []keptMessage // oldest first
	keptBytes  int
}

func (l *stats) usage(p *planned) Usage {
	u := Usage{
		Name: p.Name, Driver: p.description.Name, Calls: l.calls.Load(), Messages: l.messages.Load(),
		Failures: l.failures.Load(), Quarantined: l.quarantined.Load(), Verdicts: l.verdicts.load(),
		Hooks: strings.ToLower(strings.Join(p.On, " ")), Subjects: strings.Join(p.Subjects, " "),
	}
	u.CallTime, u.MessageTime = l.timing.means()
	return u
}

// maxRetired is how many of the operator's removed transforms keep their stats, so that their quarantine can be read.
const maxRetired = 8

// statsTable holds the stats of the current and the retired transforms, by name.
type statsTable struct {
	mu      sync.Mutex
	byName  map[string]*stats
	retired []string // oldest first
}

// retireMissing retires the operator's transforms that the next plan lacks, and drops the oldest retired ones.
func (l *statsTable) retireMissing(previous, next *Plan) {
	installed := make(map[string]bool)
	for i := range next.stages {
		installed[next.stages[i].Name] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range previous.operatorStages() {
		l.retired = append(l.retired, p.Name)
	}
	l.retired = slices.DeleteFunc(l.retired, func(name string) bool { return installed[name] })
	for len(l.retired) > maxRetired {
		delete(l.byName, l.retired[0])
		l.retired = l.retired[1:]
	}
}

func (l *statsTable) of(name string) *stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]*stats)
	}
	if l.byName[name] == nil {
		l.byName[name] = new(stats)
	}
	return l.byName[name]
}

func (l *statsTable) forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byName, name)
}

// usage returns the statistics of the named transform in a plan.
func (l *statsTable) usage(p *Plan, name string) Usage {
	i := slices.IndexFunc(p.stages, func(s planned) bool { return s.Name == name })
	return l.of(name).usage(&p.stages[i])
}

// Usage returns the statistics of each installed transform, in pipeline order.
func (t *Transforms) Usage() []Usage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	var all []Usage
	for i := range t.current.plan.stages {
		p := &t.current.plan.stages[i]
		u := t.stats.of(p.Name).usage(p)
		u.VersionCallTime, u.VersionMessageTime = t.current.generations[i].timing.means()
		u.Recent = t.current.generations[i].recentCounts()
		all = append(all, u)
	}
	return all
}
