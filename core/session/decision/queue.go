package decision

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// maxQueueing is how long a question waits for a call before that counts as an outage; see Queue.isWorthWaiting.
	maxQueueing = 10 * time.Second
	// overloadWait is the wait from which the newest questions get every other turn. The oldest may belong to clients
	// that are about to give up, or be about subjects that all hang.
	overloadWait = time.Second
)

// ErrCancelled is the error of a question that was not asked, because it is no longer needed.
var ErrCancelled = fmt.Errorf("the question is no longer needed: %w", context.Canceled)

// Batch is the questions that one connection asks together. Once a batch has had a call, it goes before those that have
// had none. OnCall must not block.
type Batch struct {
	// Single is set if the connection knows of no further question.
	Single bool
	// Cancelled is closed when the questions that have had no call yet are no longer needed.
	Cancelled <-chan struct{}
	// OnCall is called when a question has got its turn. If it reports false, the question is cancelled.
	OnCall func() (isNeeded bool)

	hasBegun atomic.Bool
}

// Queue shares the calls of one authorizer among the questions. It is safe for concurrent use.
type Queue struct {
	limit int

	mu           sync.Mutex // guards all below, and every ticket and turn
	running      int
	suspectCalls int // the part of running that is for suspect questions
	origins      origins
	answered     time.Time // when the latest call has succeeded

	turns map[*Batch]*turn
	// singles and batches have had no call yet, and begun has. All three hold *turn, oldest first.
	singles, batches, begun line
	singlesAreNext          bool
}

// line is a list of turns.
type line struct {
	list.List
	newestIsNext bool
}

// turn is the place of a batch in the queue, or that of a question without one.
type turn struct {
	batch   *Batch // or nil
	since   time.Time
	line    *line
	place   *list.Element
	waiting []*ticket
	running int
}

// ticket is one question in the queue.
type ticket struct {
	origin    origin
	turn      *turn
	admitted  chan struct{} // closed when calledAt is set
	calledAt  time.Time
	isSuspect bool // as it was at calledAt
}

// NewQueue returns a queue that allows a number of concurrent calls.
func NewQueue(limit int) *Queue { return &Queue{limit: limit, turns: make(map[*Batch]*turn)} }

// share is the number of calls for one batch, for one origin that has had no good call, and for all suspects.
func (q *Queue) share() int { return max(q.limit/2, 1) }

// IsSuspect reports whether the authorizer has lately failed or been slow for the subject or the user of a question.
func (q *Queue) IsSuspect(question Question) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	o := q.origins.acquire(question.Request)
	defer q.origins.release(o)
	return o.isSuspect()
}

// Do waits for the turn of a question, and then makes its call. It returns the error of the call, wait.ErrQueueTimeout,
// ErrCancelled or that of ctx. A call that returns ErrCancelled counts as not made.
func (q *Queue) Do(ctx context.Context, question Question, call func() error) error {
	t := q.enter(question)
	if question.OnQueued != nil {
		question.OnQueued()
	}
	err := q.await(ctx, t, question.Batch)
	if err != nil {
		q.leave(t, ErrCancelled)
		return err
	}
	err = ErrCancelled
	if question.Batch == nil || question.Batch.OnCall() {
		err = call()
	}
	q.leave(t, err)
	return err
}

func (q *Queue) enter(question Question) *ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &ticket{origin: q.origins.acquire(question.Request), admitted: make(chan struct{})}
	t.turn = q.turnLocked(question.Batch)
	t.turn.waiting = append(t.turn.waiting, t)
	q.dispatchLocked()
	return t
}

// turnLocked returns the turn of a batch, which may be nil, and adds it to its line if it is new.
func (q *Queue) turnLocked(b *Batch) *turn {
	if known := q.turns[b]; known != nil {
		return known
	}
	added := &turn{batch: b, since: time.Now()}
	switch {
	case b == nil || b.Single:
		added.moveTo(&q.singles)
	case b.hasBegun.Load(): // it has had no question in the queue for a moment
		added.moveTo(&q.begun)
	default:
		added.moveTo(&q.batches)
	}
	if b != nil {
		q.turns[b] = added
	}
	return added
}

func (t *turn) moveTo(to *line) {
	if t.line != nil {
		t.line.Remove(t.place)
	}
	t.line = to
	t.place = to.PushBack(t)
}

func (q *Queue) await(ctx context.Context, t *ticket, b *Batch) error {
	var cancelled <-chan struct{}
	if b != nil {
		cancelled = b.Cancelled
	}
	overdue := time.NewTicker(maxQueueing)
	defer overdue.Stop()
	for {
		select {
		case <-t.admitted:
			return nil
		case <-cancelled:
			return ErrCancelled
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-overdue.C:
			if b == nil || !q.isWorthWaiting(t) {
				return wait.ErrQueueTimeout
			}
		}
	}
}

// isWorthWaiting reports whether a question of a batch waits only because of a crowd. That is no outage: a refused
// client would back off, and leave the backend idle.
func (q *Queue) isWorthWaiting(t *ticket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(q.answered) < maxQueueing && !t.origin.isFailing()
}

// leave removes a ticket. err is that of its call, or ErrCancelled without one.
func (q *Queue) leave(t *ticket, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.calledAt.IsZero() {
		t.turn.remove(t)
	} else {
		q.countLocked(t, -1)
	}
	if !errors.Is(err, ErrCancelled) {
		q.origins.record(t.origin, time.Since(t.calledAt), err)
	}
	if err == nil {
		q.answered = time.Now()
	}
	q.origins.release(t.origin)
	if t.turn.running == 0 && len(t.turn.waiting) == 0 {
		t.turn.line.Remove(t.turn.place)
		delete(q.turns, t.turn.batch)
	}
	q.dispatchLocked()
}

func (t *turn) remove(waiting *ticket) {
	t.waiting = slices.DeleteFunc(t.waiting, func(other *ticket) bool { return other == waiting })
}

// countLocked counts the start of a call with 1, and its end with -1.
func (q *Queue) countLocked(t *ticket, change int) {
	q.running += change
	t.turn.running += change
	if t.isSuspect {
		q.suspectCalls += change
	} else { // the calls for a hanging room must not use up the share of a user who is also in other rooms
		t.origin.countCall(change)
	}
}

// dispatchLocked starts the calls for which there is room.
func (q *Queue) dispatchLocked() {
	for q.running < q.limit {
		t := q.nextLocked()
		if t == nil {
			return
		}
		t.turn.remove(t)
		t.calledAt = time.Now()
		t.isSuspect = t.origin.isSuspect()
		q.countLocked(t, 1)
		if t.turn.line == &q.batches {
			t.turn.batch.hasBegun.Store(true)
			t.turn.moveTo(&q.begun)
		}
		close(t.admitted)
	}
}

// nextLocked returns the question that gets the next call, or nil. Single questions take turns with those of batches,
// so that neither a crowd that returns nor clients that flood hold up a client that joins one room.
func (q *Queue) nextLocked() *ticket {
	var t *ticket
	if q.singlesAreNext {
		t = q.takeLocked(&q.singles)
	}
	if t == nil {
		t = q.findLocked(q.begun.Front(), (*list.Element).Next)
	}
	if t == nil {
		t = q.takeLocked(&q.batches)
	}
	if t == nil && !q.singlesAreNext {
		t = q.takeLocked(&q.singles)
	}
	if t != nil {
		q.singlesAreNext = t.turn.line != &q.singles
	}
	return t
}

// takeLocked returns the oldest question of a line that may have a call. In an overload, it is the newest every other
// time.
func (q *Queue) takeLocked(from *line) *ticket {
	t := q.findLocked(from.Front(), (*list.Element).Next)
	if t == nil || time.Since(t.turn.since) < overloadWait {
		return t
	}
	if from.newestIsNext {
		t = q.findLocked(from.Back(), (*list.Element).Prev)
	}
	from.newestIsNext = !from.newestIsNext
	return t
}

// findLocked returns the first question that may have a call, in the turns from start on.
func (q *Queue) findLocked(start *list.Element, step func(*list.Element) *list.Element) *ticket {
	for e := start; e != nil; e = step(e) {
		candidate := e.Value.(*turn)
		if candidate.running >= q.share() {
			continue
		}
		for _, t := range candidate.waiting {
			if q.hasRoomLocked(t.origin) {
				return t
			}
		}
	}
	return nil
}

// hasRoomLocked reports whether the shares of a subject and a user allow another call.
func (q *Queue) hasRoomLocked(o origin) bool {
	if o.isSuspect() {
		hasIdleCall := q.origins.areAllSlow() && q.running+1 < q.limit // the last is kept for other questions
		return q.suspectCalls < q.share() || hasIdleCall
	}
	limit := q.share()
	// Until the first timeout, nothing tells whether the subject or the user is what hangs. So a question that has
	// only one of them in common with the running calls gets one call more, unless that is the last.
	if o.pair.calls == 0 && limit+1 < q.limit {
		limit++
	}
	return (o.subject.isGood || o.subject.calls < limit) && (o.user.isGood || o.user.calls < limit)
}
