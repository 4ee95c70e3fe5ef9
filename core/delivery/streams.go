package delivery

import (
	"context"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/dropack"
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// Streams is what a server knows of streams, also of those that other servers lead. It is safe for concurrent use.
type Streams struct {
	dispatcher   *Dispatcher
	queues       leaderqueue.Table // changed under Dispatcher.mu
	remote       leaderqueue.Table // likewise; see UseRemote
	usesRemote   atomic.Bool
	directory    atomic.Pointer[StreamDirectory]
	ackDirectory atomic.Pointer[dropack.Directory]
}

// Streams returns what the server knows of streams.
func (d *Dispatcher) Streams() *Streams { return &d.streams }

// StreamDirectory returns the name of the account's stream that captures a subject, even without a leader, or "".
type StreamDirectory func(account string, subject []byte) string

// SetDirectory replaces the stream directory. nil removes it.
func (ss *Streams) SetDirectory(f StreamDirectory) { ss.directory.Store(&f) }

// SetAckDirectory replaces the directory of the streams that acknowledge. nil removes it.
func (ss *Streams) SetAckDirectory(f dropack.Directory) { ss.ackDirectory.Store(&f) }

// acking returns the name of the stream that captures a subject and acknowledges its messages, or "".
func (ss *Streams) acking(account string, subject []byte) string {
	directory := ss.ackDirectory.Load()
	if directory == nil || *directory == nil {
		return ""
	}
	return (*directory)(account, subject).Name
}

// areKnown reports whether JetStream runs on this server, or other servers have told it their streams.
func (ss *Streams) areKnown() bool {
	directory := ss.ackDirectory.Load()
	return directory != nil && *directory != nil || ss.usesRemote.Load()
}

// Set records the current subjects of a stream.
func (ss *Streams) Set(c leaderqueue.Stream) {
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := ss.queues.Set(c)
	if a := d.mu.accounts[c.Account]; a != nil {
		a.streams.Store(ss.queues.Index(c.Account))
	}
	ss.invalidateLocked(c.Account, changed)
}

// SetStopped records whether the store of a stream has failed.
func (ss *Streams) SetStopped(account, id string, stopped bool) {
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	ss.invalidateLocked(account, ss.queues.SetStopped(account, id, stopped))
}

// invalidateLocked has the entries of an account's subjects that match the patterns built again.
func (ss *Streams) invalidateLocked(account string, patterns []string) {
	if a := ss.dispatcher.mu.accounts[account]; a != nil {
		for _, pattern := range patterns {
			a.interest.InvalidateSubject(pattern)
		}
	}
}

// LeaderQueue returns the queue of a stream, or nil if no subjects are recorded for it.
func (ss *Streams) LeaderQueue(account, id string) *leaderqueue.Queue {
	return ss.queues.Index(account).QueueOf(id)
}

// SetServerLocations records the locations of the JetStream servers by name. One without a location may be anywhere.
func (ss *Streams) SetServerLocations(locations map[string]leaderqueue.Location) {
	ss.setLocations(&ss.queues, locations)
}

func (ss *Streams) setLocations(table *leaderqueue.Table, locations map[string]leaderqueue.Location) {
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := table.SetLocations(locations)
	if changed {
		ss.invalidateAllLocked()
	}
}

func (ss *Streams) invalidateAllLocked() {
	for _, a := range ss.dispatcher.mu.accounts {
		a.interest.Invalidate()
	}
}

// Clear forgets all streams.
func (ss *Streams) Clear() {
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	ss.queues.Clear()
	for _, a := range d.mu.accounts {
		a.streams.Store(nil)
		a.interest.Invalidate()
	}
}

// HurryQueues is [leaderqueue.Table.Hurry].
func (ss *Streams) HurryQueues() { ss.queues.Hurry() }

// AwaitReplays is [leaderqueue.Table.AwaitReplays].
func (ss *Streams) AwaitReplays(ctx context.Context) { ss.queues.AwaitReplays(ctx) }

// DrainQueues is [leaderqueue.Table.Drain].
func (ss *Streams) DrainQueues(ctx context.Context) { ss.queues.Drain(ctx) }
