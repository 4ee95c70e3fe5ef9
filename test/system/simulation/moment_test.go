//go:build simulation

package simulation

import (
	"sync"
	"time"
)

// moments aims faults at the times when a server does something unusual, which a random time would rarely hit. It
// knows no operation: a moment is a log line or a change of the catalogue. Rare kinds are preferred.
type moments struct {
	mu      sync.Mutex
	seen    map[string]int
	waiting []*trigger
}

// cue is a class of moments.
type cue int

const (
	anyWrite cue = iota
	logLine
	catalogueChange
	catchUp // a replica has written the first messages that it copies from another
)

// trigger is a fault that waits for a moment, and then for some writes of the same server.
type trigger struct {
	dice   dice
	cue    cue
	server *server // nil until the moment
	writes int
	strike func(*server)
	done   chan struct{}
}

// atMoment calls strike with a server that is about to write, or with any server after a time limit. That write waits
// for strike, which must not block.
func (w *world) atMoment(d dice, strike func(*server)) (victim *server) {
	c := pick(d, anyWrite, logLine, logLine, logLine, catalogueChange, catalogueChange, catalogueChange, catchUp)
	return w.atCue(d, c, 6*time.Second, strike)
}

// atCue is atMoment for one class of moments.
func (w *world) atCue(d dice, c cue, limit time.Duration, strike func(*server)) (victim *server) {
	a := &trigger{dice: d, cue: c, writes: between(d, 1, pick(d, 2, 8, 32)), strike: strike, done: make(chan struct{})}
	switch c {
	case anyWrite:
		a.server = pick(d, w.servers...)
	case catchUp:
		a.writes = 1 + d.IntN(3)
	}
	m := &w.moments
	m.mu.Lock()
	m.waiting = append(m.waiting, a)
	m.mu.Unlock()
	timer := time.AfterFunc(limit, func() {
		m.fire(pick(d, w.servers...), func(other *trigger) bool { return other == a })
	})
	defer timer.Stop()
	<-a.done
	return a.server
}

// note reports an event on a server.
func (m *moments) note(s *server, c cue, kind string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.seen == nil {
		m.seen = make(map[string]int)
	}
	m.seen[kind]++
	for _, a := range m.waiting {
		if a.server == nil && a.cue == c && a.dice.chance(2/float64(2+m.seen[kind])) {
			a.server = s
		}
	}
}

// beforeWrite runs the faults that are due before a server's next change of its disk.
func (m *moments) beforeWrite(s *server) {
	m.fire(s, func(a *trigger) bool {
		if a.server == s {
			a.writes--
		}
		return a.writes == 0
	})
}

func (m *moments) fire(s *server, isDue func(*trigger) bool) {
	var due, rest []*trigger
	m.mu.Lock()
	for _, a := range m.waiting {
		if isDue(a) {
			due = append(due, a)
		} else {
			rest = append(rest, a)
		}
	}
	m.waiting = rest
	m.mu.Unlock()
	for _, a := range due {
		a.server = s
		a.strike(s)
		close(a.done)
	}
}
