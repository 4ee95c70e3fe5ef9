package delivery

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/subjectindex"
)

// ClusterStream describes a stream that is assigned to some server of the cluster.
type ClusterStream struct {
	ID            string // differs between streams that have had the same name
	Account, Name string
	Subjects      []string // empty for a deleted stream
	// Dormant says that the stream may be closed on purpose. It then needs no leader until it has been seen with one.
	Dormant bool
	// Alone says that the stream has one replica and is not moving, so that no other server can take over.
	Alone bool
	// Servers are the names of the servers that may lead it.
	Servers []string
	// MaxQueued bounds the bytes that wait for its leader on this server.
	MaxQueued int64
	// HasLeader reports whether a leader answers. It may wait for an election.
	HasLeader func() bool
}

// streamIndex holds the subjects of one account's streams in a cluster.
type streamIndex struct {
	queued atomic.Int64 // bytes in the streams' leader queues

	mu        sync.RWMutex // guards the fields below
	bySubject subjectindex.Index[*streamSubject]
	byID      map[string][]*streamSubject
}

// streamSubject is one configured subject of a stream. Times are in Unix nanoseconds.
type streamSubject struct {
	stream, pattern string
	number          uint64       // identifies it in the drop log
	queue           *leaderQueue // shared by the stream's subjects

	dormant, alone  atomic.Bool
	servers         atomic.Pointer[[]string] // that may lead the stream
	leaderlessSince atomic.Int64             // when a client began to wait for a leader; 0 once one is found
	resignedAt      atomic.Int64             // when the stream last unsubscribed on this server, or 0
}

var lastStreamSubject atomic.Uint64

// SetClusterStream records the current subjects of a stream.
func (d *Dispatcher) SetClusterStream(c ClusterStream) {
	d.mu.Lock()
	defer d.mu.Unlock()
	index := d.mu.streams[c.Account]
	if index == nil {
		index = &streamIndex{byID: make(map[string][]*streamSubject)}
		d.mu.streams[c.Account] = index
	}
	changed := index.set(d, c)
	if len(index.byID) == 0 { // d.mu excludes other writers
		delete(d.mu.streams, c.Account)
	}
	if a := d.mu.accounts[c.Account]; a != nil {
		a.streams.Store(d.mu.streams[c.Account])
		for _, pattern := range changed {
			a.interest.InvalidateSubject(pattern)
		}
	}
}

// ClearClusterStreams forgets all streams.
func (d *Dispatcher) ClearClusterStreams() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.mu.streams)
	d.locations.Store(nil)
	for _, a := range d.mu.accounts {
		a.streams.Store(nil)
		a.interest.Invalidate()
	}
}

// set replaces the subjects of a stream, and returns those whose matches change. Those that stay keep their state.
func (x *streamIndex) set(d *Dispatcher, c ClusterStream) (changed []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	old := make(map[string]*streamSubject)
	var queue *leaderQueue
	for _, s := range x.byID[c.ID] {
		old[s.pattern] = s
		queue = s.queue
	}
	if queue == nil {
		queue = newLeaderQueue(d, &x.queued, c)
	}
	var next []*streamSubject
	for _, pattern := range c.Subjects {
		s := old[pattern]
		delete(old, pattern)
		if s == nil {
			s = &streamSubject{stream: c.Name, pattern: pattern, number: lastStreamSubject.Add(1), queue: queue}
			s.dormant.Store(c.Dormant)
			x.bySubject.Add(s, pattern)
			changed = append(changed, pattern)
		} else if !slices.Equal(*s.servers.Load(), c.Servers) {
			changed = append(changed, pattern)
		}
		s.alone.Store(c.Alone)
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
	return changed
}

// find returns the stream subject that overlaps name, or nil. The subjects of an account's streams are disjoint.
func (x *streamIndex) find(name string) *streamSubject {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for s := range x.bySubject.Overlapping(name) {
		return s
	}
	return nil
}

// noteResigned records that a stream on this server unsubscribes from one of its subjects. x may be nil.
func (x *streamIndex) noteResigned(pattern string, now time.Time) {
	if x == nil {
		return
	}
	if s := x.find(pattern); s != nil {
		s.resignedAt.Store(now.UnixNano())
	}
}

// busyQueues returns the leader queues that have messages.
func (d *Dispatcher) busyQueues() (queues []*leaderQueue) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, index := range d.mu.streams {
		for _, subjects := range index.byID { // d.mu excludes writers
			if q := subjects[0].queue; q.busy.Load() {
				queues = append(queues, q)
			}
		}
	}
	return queues
}

// queueOf returns the queue of the stream with an ID, or nil. x may be nil.
func (x *streamIndex) queueOf(id string) *leaderQueue {
	if x == nil {
		return nil
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if subjects := x.byID[id]; len(subjects) > 0 {
		return subjects[0].queue
	}
	return nil
}
