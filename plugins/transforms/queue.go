package transforms

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// maxQueued limits the memory of the messages that wait in one queue. More is accepted if none is waiting.
	maxQueued = 32 << 20
	// congestedAt is the size from which a queue asks its producers to wait.
	congestedAt = 1 << 20
	// maxRoomWait ends that wait, because the queue's receivers may in turn be waiting for the producer.
	maxRoomWait = 2 * time.Second
	// queuedOverhead is the memory of a waiting message beside its parts.
	queuedOverhead = 160
)

// sendQueues holds the messages that transforms cause, until they are sent. A transform runs in the middle of a
// delivery, which must not start another one, so each queue with messages has a goroutine.
type sendQueues struct {
	// drain runs on that goroutine. It calls next until that returns no messages.
	drain func(key queueKey, next func() queued)

	mu     sync.Mutex              // guards queues and their contents
	queues map[queueKey]*sendQueue // an entry exists while its goroutine runs
}

// queueKey identifies a queue. A tenant's transforms have their own, so that they cannot fill the operator's.
type queueKey struct {
	account, tenant string
	prepared        bool // its publications have passed mappings and transforms already
}

// queued is the content of a queue.
type queued struct {
	messages []transform.Publication
	bytes    int
	lost     int // messages that did not fit
}

type sendQueue struct {
	queued
	taken   chan struct{} // closed and replaced when the goroutine has sent what it had, and takes the content
	stalled bool          // a wait for room has timed out since then
}

// add queues all the messages, or counts them as lost. If the queue is congested, it returns a function that waits for
// room.
func (s *sendQueues) add(key queueKey, messages ...transform.Publication) (awaitRoom func()) {
	size := 0
	for i := range messages {
		size += len(messages[i].Subject) + len(messages[i].Header) + len(messages[i].Payload) + queuedOverhead
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queueLocked(key)
	if q.bytes > 0 && q.bytes+size > maxQueued {
		q.lost += len(messages)
	} else {
		q.messages = append(q.messages, messages...)
		q.bytes += size
	}
	if q.bytes < congestedAt || q.stalled {
		return nil
	}
	taken := q.taken
	return func() { s.awaitRoom(q, taken) }
}

func (s *sendQueues) queueLocked(key queueKey) *sendQueue {
	if q := s.queues[key]; q != nil {
		return q
	}
	if s.queues == nil {
		s.queues = make(map[queueKey]*sendQueue)
	}
	q := &sendQueue{taken: make(chan struct{})}
	s.queues[key] = q
	go s.drain(key, func() queued { return s.take(key) })
	return q
}

func (s *sendQueues) awaitRoom(q *sendQueue, taken chan struct{}) {
	timeout := time.NewTimer(maxRoomWait)
	defer timeout.Stop()
	select {
	case <-taken:
	case <-timeout.C:
		s.mu.Lock()
		defer s.mu.Unlock()
		if q.taken == taken {
			q.stalled = true
		}
	}
}

// take empties a queue. If it was empty, take removes it, and the caller's goroutine must end.
func (s *sendQueues) take(key queueKey) queued {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[key]
	content := q.queued
	close(q.taken)
	if len(content.messages) == 0 {
		delete(s.queues, key)
	} else {
		*q = sendQueue{taken: make(chan struct{})}
	}
	return content
}

// flush waits until the messages that are now in the selected queues have been sent. It reports false if ctx ends
// before that.
func (s *sendQueues) flush(ctx context.Context, selects func(queueKey) bool) bool {
	for range 2 { // the first round sees them taken, and the second sent
		for _, taken := range s.nextTakes(selects) {
			select {
			case <-taken:
			case <-ctx.Done():
				return false
			}
		}
	}
	return true
}

func (s *sendQueues) nextTakes(selects func(queueKey) bool) (all []chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, q := range s.queues {
		if selects(key) {
			all = append(all, q.taken)
		}
	}
	return all
}
