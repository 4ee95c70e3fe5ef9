package pause

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// duration is how long a request to pause lasts.
	duration = 3 * time.Second

	// After a pause, the bytes that clients may send double from slowStartBytes, for the time slowStart. Otherwise they
	// would empty their sockets into the inbox before the next request can arrive.
	slowStartBytes               = 256 << 10
	slowStartDoubling, slowStart = 20 * time.Millisecond, 200 * time.Millisecond
)

// Table holds the requests that a server has got for one account. The zero value is empty, and safe for concurrent use.
type Table struct {
	mu      sync.Mutex               // guards changes of entries
	entries atomic.Pointer[[]*Entry] // nil if there are none
}

// Entry is a request in a [Table]. Only granted changes.
type Entry struct {
	pattern string
	backlog uint64 // that has asked, or 0 for a stream
	hub     any    // that has asked, or nil; it pauses only the clients that publish to it
	until   time.Time
	ended   chan struct{} // closed when another request replaces it
	resumed time.Time     // zero unless it is a request to resume
	granted atomic.Int64  // bytes since then
}

// Any reports whether the table has a request, which may have expired.
func (t *Table) Any() bool { return t.entries.Load() != nil }

// Apply obeys a request. hub identifies the leaf node connection that has brought it, and is otherwise nil.
func (t *Table) Apply(r Request, hub any, now time.Time) {
	next := &Entry{
		pattern: r.Subject, backlog: r.Backlog, hub: hub, until: now.Add(duration), ended: make(chan struct{}),
	}
	if r.Resume {
		next.resumed, next.until = now, now.Add(slowStart)
	}
	t.update(next, now)
}

// update removes the requests that have expired, and adds one unless it is nil.
func (t *Table) update(added *Entry, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var next []*Entry
	if added != nil {
		next = append(next, added)
	}
	if old := t.entries.Load(); old != nil {
		for _, earlier := range *old {
			if !added.replaces(earlier) && earlier.until.After(now) {
				next = append(next, earlier)
			} else {
				defer close(earlier.ended) // once its waiters can find the replacement
			}
		}
	}
	if len(next) == 0 {
		t.entries.Store(nil)
	} else {
		t.entries.Store(&next)
	}
}

// replaces reports whether two requests come from the same asker, for the same subject. e may be nil.
func (e *Entry) replaces(earlier *Entry) bool {
	return e != nil && e.pattern == earlier.pattern && e.backlog == earlier.backlog && e.hub == earlier.hub
}

// Pattern returns the subject of the request.
func (e *Entry) Pattern() string { return e.pattern }

// PausesForStream reports whether e is a stream's request to pause that has not expired.
func (e *Entry) PausesForStream(now time.Time) bool {
	return e.backlog == 0 && e.resumed.IsZero() && e.until.After(now)
}

// nextBatchAt returns when a client may send another batch of this size.
func (e *Entry) nextBatchAt(bytes int64) time.Time {
	if e.resumed.IsZero() {
		return e.until
	}
	doublings := math.Log2(1 + float64(e.granted.Add(bytes))/slowStartBytes)
	return e.resumed.Add(min(time.Duration(doublings*float64(slowStartDoubling)), slowStart))
}
