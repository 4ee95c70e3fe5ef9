package leaderqueue

import (
	"context"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/core/drops"
)

// Batch sends queued messages in one account, on one goroutine.
type Batch interface {
	// Find returns the stream that captures a subject now, or nil, and whether that lacks a leader. It waits for holds.
	Find(subject []byte) (stream *Subject, leaderless bool)
	// Send sends all parts of a message on the subject of the last Find. It reports false if the leader has just left.
	Send(m *Message) bool
	// Full reports whether the batch should end.
	Full() bool
	// End writes the messages.
	End()
}

// watch flushes the queue until it is empty.
func (q *Queue) watch() {
	for watching := true; watching; watching = q.keepWatching() {
		q.table.config.Clock.Await(queuePoll, nil, q.table.ctx.Done())
		if !q.Flush(nil) && q.confirmLeader() {
			q.Flush(nil)
		}
	}
}

func (q *Queue) keepWatching() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.watched = q.head != nil
	return q.watched
}

// Flush sends the messages for as long as the stream has a leader, and reports whether all are written. It gives up
// if done is closed before its turn.
func (q *Queue) Flush(done <-chan struct{}) bool {
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-done:
		return false
	}
	for q.sendBatch() {
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy.Store(q.head != nil) // only now are the batches written, so that no later message can overtake them
	return q.head == nil
}

// sendBatch sends or drops the oldest messages, and reports whether it could go on.
func (q *Queue) sendBatch() (more bool) {
	var b Batch
	if q.table.ctx.Err() == nil {
		b = q.table.config.Host.Begin(q.account)
	}
	if b == nil {
		q.dropAll()
		return false
	}
	defer b.End()
	for !b.Full() {
		m := q.first()
		if m == nil || !q.sendFirst(b, m) {
			return false
		}
	}
	return true
}

// sendFirst reports false if m has to stay.
func (q *Queue) sendFirst(b Batch, m *Message) bool {
	stream, leaderless := b.Find(m.Subject)
	switch {
	case stream == nil || stream.Queue != q:
		q.dropFirst(drops.StreamClosed, "it was deleted, or lost the subject, before it had a leader")
	case leaderless && mistake.QueueLosesMessage.Planted():
		q.removeFirst()
		return false
	case leaderless:
		q.noteOutage()
		return false
	case !q.noteInterest():
		return false
	default:
		sent := b.Send(m)
		if !sent {
			return false
		}
		q.removeFirst()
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
	for q.busy.Load() && q.idleTime() < maxLeaderWait && ctx.Err() == nil {
		q.table.config.Clock.Await(Poll, nil, ctx.Done())
	}
	q.dropUnlessFlushing(ctx.Done())
	if q.busy.Load() && ctx.Err() != nil { // the messages must still be counted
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
		<-q.turn
	case <-done:
	}
}

// idleTime returns for how long the oldest message has been the oldest.
func (q *Queue) idleTime() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.table.config.Clock.Now().Sub(q.movedAt)
}
