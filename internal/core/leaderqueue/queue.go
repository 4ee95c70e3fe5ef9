package leaderqueue

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// Message is the stream's copy of a message. It has no reply subject.
type Message struct {
	Subject    []byte
	Payload    []byte // the header block and the body; in a queue, CRLF follows it within its capacity
	HeaderSize int
	Connection uint64
	Delegated  bool
	// Generation is the configuration that the message has passed so far, or nil. A queue holds a reference to it.
	Generation Generation
	// Next is the next part of a split message, or nil. All parts share the generation of the first.
	Next *Message
}

// Clone returns a copy of m and of its further parts that has its own memory.
func (m *Message) Clone() *Message {
	first := m.clonePart()
	for last := first; last.Next != nil; last = last.Next {
		last.Next = last.Next.clonePart()
	}
	return first
}

func (m *Message) clonePart() *Message {
	memory := slices.Concat(m.Subject, m.Payload, []byte("\r\n"))
	part := *m
	part.Subject = memory[:len(m.Subject)]
	part.Payload = memory[len(m.Subject):][:len(m.Payload)]
	return &part
}

// Generation is a reference-counted configuration.
type Generation interface {
	Hold()
	Release()
}

const (
	// queuedMessageSize is the approximate size of a queuedMessage in bytes, without its content.
	queuedMessageSize = 256
	// keptFactor is by how much the messages that a stream keeps may exceed the size of its queue.
	keptFactor = 3
	// queuePoll is how often a queue checks for a leader.
	queuePoll = 100 * time.Millisecond
	// maxConfirmation is how long a client waits for a queue to learn whether new interest is that of a leader.
	maxConfirmation = time.Second
)

// Queue holds the messages that this server's clients have published to a stream without a leader. Their
// subscribers have them already. It is safe for concurrent use.
type Queue struct {
	table           *Table
	account, stream string
	number          uint64        // identifies it in the drop log
	maxBytes        int64         // whatever the budget allows
	accountBytes    *atomic.Int64 // in all queues of the account
	share           budget.Share  // the bytes in this one
	hasLeader       func() bool   // see Stream

	stopped atomic.Bool // see Table.SetStopped

	busy atomic.Bool   // some message has not been written to the leader yet
	turn chan struct{} // held during Flush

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

func queuedSize(m *Message) (size int64) {
	for part := m; part != nil; part = part.Next {
		size += int64(queuedMessageSize + len(part.Subject) + len(part.Payload))
	}
	return size
}

func newQueue(t *Table, accountBytes *atomic.Int64, c Stream) *Queue {
	return &Queue{
		table: t, account: c.Account, stream: c.Name, number: lastNumber.Add(1), maxBytes: c.MaxQueued,
		accountBytes: accountBytes, share: budget.Share{Pool: t.config.Pool},
		hasLeader: c.HasLeader, turn: make(chan struct{}, 1),
	}
}

// Busy reports whether some message has not been written to the leader yet.
func (q *Queue) Busy() bool { return q.busy.Load() }

// Add keeps a copy of m, and reports whether there was room for it. With inOutage, the messages stay until a leader
// has answered.
func (q *Queue) Add(m *Message, inOutage bool) bool {
	size := queuedSize(m)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.hasRoom(size, q.maxBytes) {
		return false
	}
	q.charge(size)
	if m.Generation != nil {
		m.Generation.Hold()
	}
	added := &queuedMessage{message: *m.Clone()}
	if q.head == nil {
		q.head = added
		q.movedAt = q.table.config.Clock.Now()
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

// Reserve charges the queue for a message that its stream keeps, and reports whether there was room for it. Such
// messages may be a whole inbox, and the writes that were under way, so they may exceed the size of the queue.
func (q *Queue) Reserve(bytes int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.hasRoom(bytes, keptFactor*q.maxBytes) {
		return false
	}
	q.charge(bytes)
	return true
}

// Release undoes Reserve.
func (q *Queue) Release(bytes int64) { q.charge(-bytes) }

// hasRoom limits a stream and its account by the memory that is still free. A queue may never empty, so an equal share
// would not leave room for those that come later.
func (q *Queue) hasRoom(size, maxBytes int64) bool {
	own, limit := q.share.Bytes()+size, q.share.Pool.Limit()
	free := limit - q.share.Pool.Used() - size
	withinBudget := limit == 0 || own <= free && q.accountBytes.Load()+size <= 2*free
	return own <= maxBytes && withinBudget
}

func (q *Queue) charge(bytes int64) {
	q.share.Add(bytes)
	q.accountBytes.Add(bytes)
}

// first returns the oldest message, or nil.
func (q *Queue) first() *Message {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil {
		return nil
	}
	return &q.head.message
}

func (q *Queue) removeFirst() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.charge(-queuedSize(&q.head.message))
	if g := q.head.message.Generation; g != nil {
		g.Release()
	}
	q.head = q.head.next
	q.movedAt = q.table.config.Clock.Now()
	if q.head == nil {
		q.tail = nil
		q.outage = nil
	}
}

// noteOutage records that the stream has no leader.
func (q *Queue) noteOutage() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == nil || !q.outage.interestAt.IsZero() {
		q.outage = new(outage)
	}
}

// noteInterest records that the stream may have a leader, and reports whether the messages may be sent.
func (q *Queue) noteInterest() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage != nil && q.outage.interestAt.IsZero() {
		q.outage.interestAt = q.table.config.Clock.Now()
	}
	return q.outage == nil
}

// ExpectsLeader reports whether the outage has ended, or has had interest for less than maxConfirmation.
func (q *Queue) ExpectsLeader() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == nil {
		return true
	}
	since := q.outage.interestAt
	return !since.IsZero() && q.table.config.Clock.Now().Sub(since) < maxConfirmation
}

// confirmLeader ends an outage that has interest if a leader answers, and reports whether one did.
func (q *Queue) confirmLeader() bool {
	q.mu.Lock()
	asked := q.outage
	hasInterest := asked != nil && !asked.interestAt.IsZero()
	q.mu.Unlock()
	if !hasInterest || !q.hasLeader() { // it may wait for an election, so the lock is not held
		return false
	}
	q.table.config.Host.FlushPeers(q.table.ctx) // its subscriptions come on another connection than its answer
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.outage == asked { // the answer says nothing about an outage that has begun since
		q.outage = nil
	}
	return true
}
