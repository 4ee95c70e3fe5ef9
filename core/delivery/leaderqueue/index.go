package leaderqueue

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/subjectindex"
)

// Index holds the subjects of one account's streams in a cluster.
type Index struct {
	queued atomic.Int64 // bytes in the streams' leader queues

	mu        sync.RWMutex // guards the fields below
	bySubject subjectindex.Index[*Subject]
	byID      map[string][]*Subject
	byName    map[string][]*Subject // of the latest stream with each name
}

var lastNumber atomic.Uint64

// set replaces the subjects of a stream, and returns those whose matches change. Those that stay keep their state.
func (x *Index) set(t *Table, c Stream) (changed []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := make(map[string]*Subject)
	var queue *Queue
	for _, s := range x.byID[c.ID] {
		old[s.Pattern] = s
		queue = s.Queue
	}
	if queue == nil {
		queue = newQueue(t, &x.queued, c)
	}
	var next []*Subject
	for _, pattern := range c.Subjects {
		s := old[pattern]
		delete(old, pattern)
		if s == nil {
			s = &Subject{
				Account: c.Account, Stream: c.Name, Pattern: pattern, Number: lastNumber.Add(1), Queue: queue,
			}
			s.dormant.Store(c.Dormant)
			x.bySubject.Add(s, pattern)
			changed = append(changed, pattern)
		} else if !slices.Equal(*s.servers.Load(), c.Servers) {
			changed = append(changed, pattern)
		}
		s.alone.Store(c.Alone)
		s.noAck.Store(c.NoAck)
		s.servers.Store(&c.Servers)
		next = append(next, s)
	}
	for pattern, s := range old {
		x.bySubject.Remove(s, pattern)
		changed = append(changed, pattern)
	}
	x.byID[c.ID] = next
	if len(next) == 0 {
		delete(x.byID, c.ID)
	}
	x.setName(c.Name, queue, next)
	if len(old) > 0 { // their messages are to be dropped
		queue.wake()
	}
	return changed
}

// setName records the subjects of the stream with a queue under its name.
func (x *Index) setName(name string, queue *Queue, subjects []*Subject) {
	switch known := x.byName[name]; {
	case len(subjects) > 0:
		x.byName[name] = subjects
	case len(known) > 0 && known[0].Queue == queue: // otherwise a new stream has taken the name
		delete(x.byName, name)
	}
}

// SubjectsOf returns the subjects of the stream with a name. The caller must not modify them. x may be nil.
func (x *Index) SubjectsOf(name string) []*Subject {
	if x == nil {
		return nil
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.byName[name]
}

// Find returns the stream subject that overlaps name, or nil. The subjects of an account's streams are disjoint.
func (x *Index) Find(name string) *Subject {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for s := range x.bySubject.Overlapping(name) {
		return s
	}
	return nil
}

// NoteResigned records that a stream on this server unsubscribes from one of its subjects. x may be nil.
func (x *Index) NoteResigned(pattern string, now time.Time) {
	if x == nil {
		return
	}
	if s := x.Find(pattern); s != nil {
		s.resignedAt.Store(now.UnixNano())
	}
}

// QueueOf returns the queue of the stream with an ID, or nil. x may be nil.
func (x *Index) QueueOf(id string) *Queue {
	if x == nil {
		return nil
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if subjects := x.byID[id]; len(subjects) > 0 {
		return subjects[0].Queue
	}
	return nil
}
