package leaderqueue

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/budget"
)

// Stream describes a stream that is assigned to some server of the cluster.
type Stream struct {
	ID            string // differs between streams that have had the same name
	Account, Name string
	Subjects      []string // empty for a deleted stream
	// Dormant says that the stream may be closed on purpose. It then needs no leader until it has been seen with one.
	Dormant bool
	// Alone says that the stream has one replica and is not moving, so that no other server can take over.
	Alone bool
	// NoAck says that the stream stores a message with a reply subject like one without.
	NoAck bool
	// Servers are the names of the servers that may lead it.
	Servers []string
	// MaxQueued bounds the bytes that wait for its leader on this server.
	MaxQueued int64
	// HasLeader reports whether a leader answers. It may wait for an election.
	HasLeader func() bool
	// AwaitStored waits until the leader has stored what this server has sent so far, but for a few seconds at most.
	AwaitStored func()
}

// Location says where a JetStream server is, seen from this one.
type Location struct {
	Cluster    string // empty if it may be any
	AcrossLeaf bool   // a leaf node connection may lie between the two
}

// Host is what the queues need of their server.
type Host interface {
	// Begin starts a batch in an account. It returns nil if the server no longer serves that.
	Begin(account string) Batch
	// FlushPeers makes a round trip on every route and gateway.
	FlushPeers(ctx context.Context)
}

// Config is the fixed configuration of a [Table].
type Config struct {
	Host  Host
	Clock *timing.Clock
	Drops *drops.Log
	Pool  *budget.Pool // that the queues share
}

// Table holds the streams of a cluster, as one server knows them. After Init it is safe for concurrent use.
type Table struct {
	config    Config
	ctx       context.Context                     // ends at shutdown
	locations atomic.Pointer[map[string]Location] // replaced under mu
	leaving   atomic.Bool                         // see Hurry

	mu        sync.Mutex        // guards the field below, and excludes writers of the indexes
	byAccount map[string]*Index // whether that is active or not
}

// Init prepares an empty table. Its queues drop their messages when ctx ends.
func (t *Table) Init(ctx context.Context, c Config) {
	t.ctx, t.config = ctx, c
	t.byAccount = make(map[string]*Index)
}

// Set records the current subjects of a stream, and returns the patterns whose matches change.
func (t *Table) Set(c Stream) (changed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	index := t.byAccount[c.Account]
	if index == nil {
		index = &Index{byID: make(map[string][]*Subject), byName: make(map[string][]*Subject)}
		t.byAccount[c.Account] = index
	}
	changed = index.set(t, c)
	if len(index.byID) == 0 {
		delete(t.byAccount, c.Account)
	}
	return changed
}

// SetStopped records whether the store of a stream has failed, and returns the patterns whose matches change.
func (t *Table) SetStopped(account, id string, stopped bool) (changed []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	index := t.byAccount[account]
	queue := index.QueueOf(id)
	if queue == nil || queue.stopped.Load() == stopped {
		return nil
	}
	queue.stopped.Store(stopped)
	if !stopped {
		queue.noteStoreReturned()
	}
	for _, s := range index.byID[id] { // t.mu excludes writers
		changed = append(changed, s.Pattern)
	}
	return changed
}

// Index returns the streams of an account, or nil if it has none. Only Set and Clear change the result.
func (t *Table) Index(account string) *Index {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byAccount[account]
}

// SetLocations records the locations of the JetStream servers by name, and reports whether they have changed. A server
// without a location may be anywhere.
func (t *Table) SetLocations(locations map[string]Location) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if maps.Equal(t.serverLocations(), locations) {
		return false
	}
	t.locations.Store(&locations)
	return true
}

func (t *Table) serverLocations() map[string]Location {
	if locations := t.locations.Load(); locations != nil {
		return *locations
	}
	return nil
}

// Clear forgets all streams and locations.
func (t *Table) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.byAccount)
	t.locations.Store(nil)
	t.leaving.Store(false)
}

// Hurry is for a server that is about to stop. From now on, no replay waits for its stream's store.
func (t *Table) Hurry() { t.leaving.Store(true) }

// AwaitReplays waits until the queues that have a leader are sent, and their messages have arrived.
func (t *Table) AwaitReplays(ctx context.Context) {
	waited := false
	for _, q := range t.busyQueues() {
		for q.Check(func() {}).IsReplay() && ctx.Err() == nil {
			waited = true
			t.config.Clock.Await(Poll, nil, ctx.Done())
		}
	}
	if waited {
		t.config.Host.FlushPeers(ctx)
	}
}

// Drain prepares for a shutdown. It waits for each queue as long as its clients would have waited for a leader, and
// drops what is left.
func (t *Table) Drain(ctx context.Context) {
	t.Hurry()
	queues := t.busyQueues()
	for _, q := range queues {
		q.drain(ctx)
	}
	if len(queues) > 0 {
		t.config.Host.FlushPeers(ctx)
	}
}

// busyQueues returns the leader queues that have messages.
func (t *Table) busyQueues() (queues []*Queue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, index := range t.byAccount {
		for _, subjects := range index.byID { // t.mu excludes writers
			if q := subjects[0].Queue; q.Busy() {
				queues = append(queues, q)
			}
		}
	}
	return queues
}
