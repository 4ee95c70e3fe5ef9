package delivery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/core/drops"
	"github.com/trellismq/trellis/internal/core/peerproto"
)

const (
	// queuedMessageSize is the approximate size of a queuedMessage in bytes, without its content.
	queuedMessageSize = 256
	// queuePoll is how often a queue checks for a leader.
	queuePoll = 100 * time.Millisecond
	// maxConfirmation is how long a client waits for a queue to learn whether new interest is that of a leader.
	maxConfirmation = time.Second
)

// leaderQueue holds the messages that this server's clients have published to a stream without a leader. Their
// subscribers have them already. It is safe for concurrent use.
type leaderQueue struct {
	dispatcher      *Dispatcher
	account, stream string
	number          uint64        // identifies it in the drop log
	maxBytes        int64         // whatever the budget allows
	accountBytes    *atomic.Int64 // in all queues of the account
	share           budget.Share  // the bytes in this one
	hasLeader       func() bool   // see ClusterStream

	busy atomic.Bool   // some message has not been written to the leader yet
	turn chan struct{} // held during flush

	mu         sync.Mutex // guards the fields below, and changes of busy
	head, tail *queuedMessage
	watched    bool      // a goroutine runs watch
	movedAt    time.Time // when head last changed
	outage     *outage   // nil unless the stream has been without a leader, and none has answered since
}

// outage keeps the messages in a queue. Interest that may lead to the stream does not end it, because that may belong
// to a deposed leader, or to a subscriber behind a connection without stream marks.
type outage struct {
	interestAt time.Time // when interest was first found, or zero
}

type queuedMessage struct {
	next    *queuedMessage
	message Message
}

func queuedSize(m *Message) int64 { return int64(queuedMessageSize + len(m.Subject) + len(m.Payload)) }

func newLeaderQueue(d *Dispatcher, accountBytes *atomic.Int64, c ClusterStream) *leaderQueue {
	return &leaderQueue{
		dispatcher: d, account: c.Account, stream: c.Name, number: lastStreamSubject.Add(1), maxBytes: c.MaxQueued,
		accountBytes: accountBytes, share: budget.Share{Pool: &d.Budgets().Server().Leaderless},
		hasLeader: c.HasLeader, turn: make(chan struct{}, 1),
	}
}

// add keeps a copy of m, and reports whether there was room for it.
func (q *leaderQueue) add(m *Message, inOutage bool) bool {
	size := queuedSize(m)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.hasRoom(size) {
		return false
	}
	q.charge(size)
	added := &queuedMessage{message: BuildMessage(nil, q.account, m.Subject, nil, m.Header(), m.Body())}
	added.message.Connection = m.Connection
	added.message.delegated = m.delegated
	added.message.audience = peerproto.StreamOnly
	if q.head == nil {
		q.head = added
		q.movedAt = q.dispatcher.config.Clock.Now()
	} else {
		q.tail.next = added
	}
	q.tail = added
	if inOutage && q.outage == nil {
		q.outage = new(outage)
	}
	q.busy.Store(true)
	if !q.watched {
		q.watched = true
		go q.watch()
	}
	return true
}

// hasRoom limits a stream and its account by the memory that is still free. A queue may never empty, so an equal share
// would not leave room for those that come later.
func (q *leaderQueue) hasRoom(size int64) bool {
	own, limit := q.share.Bytes()+size, q.share.Pool.Limit()
	free := limit - q.share.Pool.Used() - size
	withinBudget := limit == 0 || own <= free && q.accountBytes.Load()+size <= 2*free
	return own <= q.maxBytes && withinBudget
}

func (q *leaderQueue) charge(bytes int64) {
	q.share.Add(bytes)
	q.accountBytes.Add(bytes)
}

// first returns the oldest message, or nil.
func (q *leaderQueue) first() *Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil {
		return nil
	}
	return &q.head.message
}

func (q *leaderQueue) removeFirst() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.charge(-queuedSize(&q.head.message))
	q.head = q.head.next
	q.movedAt = q.dispatcher.config.Clock.Now()
	if q.head == nil {
		q.tail = nil
		q.outage = nil
	}
}

// noteOutage records that the stream has no leader.
func (q *leaderQueue) noteOutage() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == nil || !q.outage.interestAt.IsZero() {
		q.outage = new(outage)
	}
}

// noteInterest records that the stream may have a leader, and reports whether the messages may be sent.
func (q *leaderQueue) noteInterest() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage != nil && q.outage.interestAt.IsZero() {
		q.outage.interestAt = q.dispatcher.config.Clock.Now()
	}
	return q.outage == nil
}

// expectsLeader reports whether the outage has ended, or has had interest for less than maxConfirmation.
func (q *leaderQueue) expectsLeader() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == nil {
		return true
	}
	since := q.outage.interestAt
	return !since.IsZero() && q.dispatcher.config.Clock.Now().Sub(since) < maxConfirmation
}

// confirmLeader ends an outage that has interest if a leader answers, and reports whether one did.
func (q *leaderQueue) confirmLeader() bool {
	q.mu.Lock()
	asked := q.outage
	hasInterest := asked != nil && !asked.interestAt.IsZero()
	q.mu.Unlock()
	if !hasInterest || !q.hasLeader() { // it may wait for an election, so the lock is not held
		return false
	}
	q.dispatcher.FlushPeers(q.dispatcher.ctx) // its subscriptions come on another connection than its answer
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == asked { // the answer says nothing about an outage that has begun since
		q.outage = nil
	}
	return true
}

// watch flushes the queue until it is empty.
func (q *leaderQueue) watch() {
	d := q.dispatcher
	for watching := true; watching; watching = q.keepWatching() {
		d.config.Clock.Await(queuePoll, nil, d.ctx.Done())
		if !q.flush(nil) && q.confirmLeader() {
			q.flush(nil)
		}
	}
}

func (q *leaderQueue) keepWatching() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.watched = q.head != nil
	return q.watched
}

// flush sends the messages for as long as the stream has a leader, and reports whether all are written. It gives up
// if done is closed before its turn.
func (q *leaderQueue) flush(done <-chan struct{}) bool {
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
func (q *leaderQueue) sendBatch() (more bool) {
	d := q.dispatcher
	a := d.ActiveAccount(q.account)
	if a == nil || d.ctx.Err() != nil {
		q.dropAll()
		return false
	}
	s := newServiceSource(d, a)
	s.replays = true
	defer s.Close()
	defer s.End() // which obeys a request to pause
	for s.in.Bytes < maxStagedPerTarget && s.in.Messages < maxStagedPerTarget/frameOverhead {
		m := q.first()
		if m == nil || !q.sendFirst(s, m) {
			return false
		}
	}
	return true
}

// sendFirst reports false if m has to stay.
func (q *leaderQueue) sendFirst(s *Source, m *Message) bool {
	e := s.gate.awaitRelease(s.matcher.lookup(m.Subject))
	switch {
	case e.stream == nil || e.stream.queue != q:
		q.dropFirst(drops.StreamClosed, "it was deleted, or lost the subject, before it had a leader")
	case e.leaderless && mistake.QueueLosesMessage.Planted():
		q.removeFirst()
		return false
	case e.leaderless:
		q.noteOutage()
		return false
	case !q.noteInterest():
		return false
	default:
		accepted := s.deliverEach(e, m).accepted
		if !accepted && slices.ContainsFunc(e.plain, isClosedWayToStream) { // the leader has just left
			return false
		}
		s.count(m)
		q.removeFirst()
	}
	return true
}

func isClosedWayToStream(d destination) bool { return d.leadsToStream && d.sub.closed.Load() }

func (q *leaderQueue) dropAll() {
	for q.first() != nil {
		q.dropFirst(drops.NoLeader, "it has had no leader until this server stopped serving the account")
	}
}

func (q *leaderQueue) dropFirst(cause drops.Cause, reason string) {
	q.removeFirst()
	q.dispatcher.drops.Report(cause, 1, q.number, func() string {
		return fmt.Sprintf("stream %q in account %q: %s", q.stream, q.account, reason)
	})
}

// FlushLeaderQueue sends the messages that this server has queued for a [ClusterStream], if that has a leader.
func (d *Dispatcher) FlushLeaderQueue(account, id string) {
	a := d.ActiveAccount(account)
	if a == nil {
		return
	}
	if q := a.streams.Load().queueOf(id); q != nil && q.busy.Load() {
		q.flush(d.ctx.Done())
		d.FlushPeers(d.ctx)
	}
}

// DrainLeaderQueues prepares for a shutdown. It waits for each queue as long as its clients would have waited for a
// leader, and drops what is left.
func (d *Dispatcher) DrainLeaderQueues(ctx context.Context) {
	queues := d.busyQueues()
	for _, q := range queues {
		q.drain(ctx)
	}
	if len(queues) > 0 {
		d.FlushPeers(ctx)
	}
}

func (q *leaderQueue) drain(ctx context.Context) {
	for q.busy.Load() && q.idleTime() < maxLeaderWait && ctx.Err() == nil {
		q.dispatcher.config.Clock.Await(leaderPoll, nil, ctx.Done())
	}
	q.dropUnlessFlushing(ctx.Done())
	if q.busy.Load() && ctx.Err() != nil { // the messages must still be counted
		grace, cancel := context.WithTimeout(context.Background(), queuePoll)
		defer cancel()
		q.dropUnlessFlushing(grace.Done())
	}
}

// dropUnlessFlushing empties the queue. It gives up if done is closed before its turn.
func (q *leaderQueue) dropUnlessFlushing(done <-chan struct{}) {
	select {
	case q.turn <- struct{}{}:
		q.dropAll()
		<-q.turn
	case <-done:
	}
}

// idleTime returns for how long the oldest message has been the oldest.
func (q *leaderQueue) idleTime() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dispatcher.config.Clock.Now().Sub(q.movedAt)
}
