package host

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
)

// Usage holds the statistics of one authenticator in the chain since the program started, across all its generations.
type Usage struct {
	Name   string
	Driver string
	// Asked counts attempts. Failures counts those that ended in an error or a timeout.
	Asked, Accepted, Rejected, Failures uint64
	// CallTime is the mean time per attempt, or 0 before the first.
	CallTime time.Duration
}

// linkStats holds the counters of one link. time is the total in nanoseconds.
type linkStats struct {
	asked, accepted, rejected, failures, time atomic.Uint64
	questions, failedQuestions                atomic.Uint64
}

func (l *linkStats) recordQuestion(err error) {
	l.questions.Add(1)
	if err != nil {
		l.failedQuestions.Add(1)
	}
}

// record counts an attempt that started at began.
func (l *linkStats) record(began time.Time, verdict *auth.Verdict, err error) {
	l.asked.Add(1)
	l.time.Add(uint64(time.Since(began)))
	switch {
	case err != nil:
		l.failures.Add(1)
	case verdict.Outcome == auth.Accept:
		l.accepted.Add(1)
	case verdict.Outcome == auth.Reject:
		l.rejected.Add(1)
	}
}

// statsTable holds the counters of the links, by name.
type statsTable struct {
	mu     sync.Mutex
	byName map[string]*linkStats
}

func (l *statsTable) of(name string) *linkStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byName == nil {
		l.byName = make(map[string]*linkStats)
	}
	if l.byName[name] == nil {
		l.byName[name] = new(linkStats)
	}
	return l.byName[name]
}

// retain drops the counters of the links that are not in a chain.
func (l *statsTable) retain(c *chain) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.byName, func(name string, _ *linkStats) bool {
		return !slices.ContainsFunc(c.links, func(g *generation) bool { return g.name == name })
	})
}

// BucketUsage says how full the authenticators' copies of buckets are. Internal use: only the server needs it.
func (a *Authentication) BucketUsage(visit func(account, bucket string, ratio float64)) {
	a.environment.services.BucketUsage(visit)
}

// Usage returns the statistics of each authenticator, in chain order.
func (a *Authentication) Usage() []Usage {
	c := a.hold()
	if c == nil {
		return nil
	}
	defer c.release()
	var all []Usage
	for _, g := range c.links {
		u := Usage{
			Name: g.name, Driver: g.description.Name, Asked: g.stats.asked.Load(),
			Accepted: g.stats.accepted.Load(), Rejected: g.stats.rejected.Load(), Failures: g.stats.failures.Load(),
		}
		if took := g.stats.time.Load(); u.Asked > 0 {
			u.CallTime = time.Duration(took / u.Asked)
		}
		all = append(all, u)
	}
	return all
}

// QuestionCounts reports the questions about subjects of each entry that authorizes. Internal use: only the server
// needs it.
func (a *Authentication) QuestionCounts(report func(entry string, asked, failed uint64)) {
	c := a.current.Load()
	if c == nil {
		return
	}
	for _, g := range c.links {
		if g.authorizes() {
			report(g.name, g.stats.questions.Load(), g.stats.failedQuestions.Load())
		}
	}
}
