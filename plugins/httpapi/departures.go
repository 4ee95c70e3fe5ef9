package httpapi

import (
	"sync"
	"time"
)

// keptDepartures is how many of the latest positions a server remembers at least.
const keptDepartures = 1 << 14

// departures remembers where the responses of readers have ended. An event's ID is a bare sequence, which does not
// show whether its stream has been replaced since. The zero value is ready, and safe for concurrent use.
type departures struct {
	mu                sync.Mutex
	current, previous map[departure]time.Time // two generations of position.reachedAt
}

// readerIdentity names a user and the stream that it reads.
type readerIdentity struct{ account, user, domain, stream string }

type departure struct {
	readerIdentity
	after uint64
}

// note records the position at which a response has ended. It replaces the time of an earlier response that has ended
// there, since a reader of the new stream must not get a gap each time it resumes.
func (d *departures) note(reader readerIdentity, p position) {
	if p.after == 0 || p.reachedAt.IsZero() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current == nil || len(d.current) == keptDepartures {
		d.previous = d.current
		d.current = make(map[departure]time.Time)
	}
	d.current[departure{reader, p.after}] = p.reachedAt
}

// reachedAt returns the time of the latest position at a sequence, or the zero time.
func (d *departures) reachedAt(reader readerIdentity, after uint64) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := departure{reader, after}
	if at, found := d.current[key]; found {
		return at
	}
	return d.previous[key]
}
