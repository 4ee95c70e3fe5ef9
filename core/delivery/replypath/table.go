package replypath

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
)

const (
	// Window is how long a subscription counts as new, and how long a prefix is remembered.
	Window = 2 * time.Second
	// sweepInterval is the interval at which expired prefixes are removed.
	sweepInterval = 250 * time.Millisecond
	// maxPaths bounds the remembered prefixes of an account. Further responses follow the interest.
	maxPaths = 250_000
)

// Path is the way back to the server of a requester in another cluster.
type Path struct {
	Prefix [PrefixLen]byte
	Via    any   // identifies the leaf node connection or entry server that the request came from, or is nil
	Expiry int64 // Unix nanoseconds
}

// Matches are the cached matches of an account, which depend on its paths.
type Matches interface{ InvalidateSubject(name string) }

// Table holds an account's paths by reply subject. After Init it is safe for concurrent use.
type Table struct {
	clock   *timing.Clock
	matches Matches
	active  atomic.Bool // there are paths, and the timer is armed

	mu    sync.Mutex // guards the fields below
	paths map[string]*Path
	timer clock.Timer
}

// Init prepares an empty table.
func (t *Table) Init(c *timing.Clock, m Matches) { t.clock, t.matches = c, m }

// Find returns the path for a reply subject.
func (t *Table) Find(reply []byte) (path Path, found bool) {
	if !t.active.Load() {
		return path, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.paths[string(reply)]; p != nil {
		return *p, true
	}
	return path, false
}

// Remember records the path for a reply subject.
func (t *Table) Remember(reply []byte, path Path) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.paths[string(reply)]; old != nil && old.Prefix == path.Prefix && old.Via == path.Via {
		old.Expiry = path.Expiry
		return
	}
	if len(t.paths) >= maxPaths {
		return
	}
	wasActive := t.active.Swap(true)
	if !wasActive {
		t.paths = make(map[string]*Path)
		t.clock.Arm(&t.timer, sweepInterval, t.sweep)
	}
	name := string(reply)
	t.paths[name] = new(path)
	t.matches.InvalidateSubject(name)
}

func (t *Table) sweep(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, path := range t.paths {
		if path.Expiry <= now.UnixNano() {
			delete(t.paths, name)
			t.matches.InvalidateSubject(name)
		}
	}
	if len(t.paths) > 0 {
		t.clock.Arm(&t.timer, sweepInterval, t.sweep)
	} else {
		t.paths = nil
		t.active.Store(false)
	}
}
