package leaderqueue

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/internal/base/mistake"
)

const (
	// queuePoll is how often a queue checks whether the interest in its subject has changed.
	queuePoll = 100 * time.Millisecond
	// maxIdle is how long a queue goes without a lookup. The removal of its account does not wake it.
	maxIdle = 5 * time.Second
)

// Batch sends queued messages in one account, on one goroutine.
type Batch interface {
	// Find returns the stream that captures a subject now, or nil, and whether that lacks a leader. It waits for holds.
	Find(subject []byte) (stream *Subject, leaderless bool)
	// Stamp returns the stamp of the last Find.
	Stamp() Stamp
	// Send sends all parts of a message on the subject of the last Find. It reports false if the leader has just left.
	Send(m *Message) bool
	// Full reports whether the batch should end.
	Full() bool
	// End writes the messages.
	End()
}

// Stamp tells whether a lookup would still give the same result.
type Stamp interface{ Fresh() bool }

// staleStamp is the stamp of a result that may change at any time.
type staleStamp struct{}

func (staleStamp) Fresh() bool { return false }

// watch sends the queue until it is empty.
func (q *Queue) watch() {
	var noLeader Stamp = staleStamp{}
	for watching := true; watching; watching = q.keepWatching() {
		q.awaitChange(noLeader)
		noLeader = q.flush()
		if q.confirmLeader() {
			noLeader = q.flush()
		}
	}
}

func (q *Queue) keepWatching() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.watched = q.head != nil
	return q.watched
}

// wake makes the queue look for a leader at once.
func (q *Queue) wake() {
	select {
	case q.woken <- struct{}{}:
	default: // it is about to look
	}
}

// noteStoreReturned wakes the queue, and makes a shutdown wait for it again.
func (q *Queue) noteStoreReturned() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.movedAt = q.table.config.Clock.Now()
	q.wake()
}

// awaitChange returns when it is worth looking for a leader again. noLeader is the stamp of the last lookup.
func (q *Queue) awaitChange(noLeader Stamp) {
	t := q.table
	for waited := time.Duration(0); waited < maxIdle; {
		interval := queuePoll
		if q.stopped.Load() { // the return of the store wakes it
			interval = maxIdle
		}
		isWoken := t.config.Clock.Await(interval, q.woken, t.ctx.Done())
		if isWoken || t.ctx.Err() != nil || !noLeader.Fresh() {
			return
		}
		waited += interval
	}
}

// flush sends the messages for as long as the stream has a leader. If it has none, the result says when that changes.
func (q *Queue) flush() (noLeader Stamp) {
	q.turn <- struct{}{}
	defer func() { <-q.turn }()
	f := flusher{Queue: q, noLeader: staleStamp{}}
	f.run()
	return f.noLeader
}

// flusher is one turn at sending a queue.
type flusher struct {
	*Queue
	pace     Pace
	unsent   int64 // bytes of the current portion
	noLeader Stamp
}

func (f *flusher) run() {
	clock := f.table.config.Clock
	began := clock.Now()
	f.unsent = f.pace.Portion()
	for {
		isBlocked := !f.sendBatch()
		isEmpty := f.endIfEmpty()
		if isEmpty || isBlocked {
			return
		}
		if f.unsent > 0 {
			continue
		}
		if f.isPaced() {
			f.awaitStored()
		}
		f.pace.NoteStored(clock.Now().Sub(began))
		began = clock.Now()
		f.unsent = f.pace.Portion()
	}
}

// isPaced reports whether each portion waits for the one before. After a planned change it does not, since the
// requests behind the queue wait for its end.
func (q *Queue) isPaced() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.followsOutageLocked() && !q.table.leaving.Load()
}

// endIfEmpty lets clients send to the leader again, if the queue is empty. Its batches must be written, so that no
// later message can overtake them.
func (q *Queue) endIfEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head != nil {
		return false
	}
	q.period.Store(0)
	q.replay = replay{}
	return true
}

// sendBatch sends or drops the oldest messages. It reports false if one has to stay.
func (f *flusher) sendBatch() bool {
	var b Batch
	if f.table.ctx.Err() == nil {
		b = f.table.config.Host.Begin(f.account)
	}
	if b == nil {
		f.dropAll()
		return true
	}
	defer b.End()
	for m := f.first(); m != nil && !b.Full() && f.unsent > 0; m = f.first() {
		if !f.sendFirst(b, m) {
			return false
		}
	}
	return true
}

// sendFirst reports false if m has to stay.
func (f *flusher) sendFirst(b Batch, m *Message) bool {
	stream, leaderless := b.Find(m.Subject)
	switch {
	case stream == nil || stream.Queue != f.Queue:
		f.dropFirst(drops.StreamClosed, "it was deleted, or lost the subject, before it had a leader")
	case leaderless && mistake.QueueLosesMessage.Planted():
		f.removeFirst()
		return false
	case leaderless:
		f.noteOutage()
		f.noLeader = b.Stamp()
		return false
	case !f.noteInterest():
		return false
	default:
		sent := b.Send(m)
		if !sent {
			return false
		}
		f.unsent -= m.Size()
		f.removeFirst()
	}
	return true
}

func (q *Queue) dropAll() {
	for q.first() != nil {
		q.dropFirst(drops.NoLeader, "it has had no leader until this server stopped serving the account")
	}
}

func (q *Queue) dropFirst(cause drops.Cause, reason string) {
	q.removeFirst()
	q.table.config.Drops.Report(cause, 1, q.number, func() string {
		return fmt.Sprintf("stream %q in account %q: %s", q.stream, q.account, reason)
	})
}

func (q *Queue) drain(ctx context.Context) {
	for q.Busy() && q.idleTime() < maxLeaderWait && ctx.Err() == nil {
		q.table.config.Clock.Await(Poll, nil, ctx.Done())
	}
	q.dropUnlessFlushing(ctx.Done())
	if q.Busy() && ctx.Err() != nil { // the messages must still be counted
		grace, cancel := context.WithTimeout(context.Background(), queuePoll)
		defer cancel()
		q.dropUnlessFlushing(grace.Done())
	}
}

// dropUnlessFlushing empties the queue. It gives up if done is closed before its turn.
func (q *Queue) dropUnlessFlushing(done <-chan struct{}) {
	select {
	case q.turn <- struct{}{}:
		q.dropAll()
		q.endIfEmpty()
		<-q.turn
	case <-done:
	}
}

// idleTime returns for how long the queue has made no progress.
func (q *Queue) idleTime() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.table.config.Clock.Now().Sub(q.movedAt)
}
