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
	awaitStored     func()        // likewise

	stopped atomic.Bool // see Table.SetStopped

	period atomic.Uint64 // see BusyPeriod
	turn   chan struct{} // held while messages are sent or dropped
	woken  chan struct{} // makes watch look for a leader; capacity 1

	mu         sync.Mutex // guards the fields below, and changes of period
	head, tail *queuedMessage
	watched    bool      // a goroutine runs watch
	movedAt    time.Time // when head last changed, or the store returned
	outage     *outage   // nil unless the stream has been without a leader, and none has answered since
	replay     replay    // valid while outage is nil
}

type queuedMessage struct {
	next    *queuedMessage
	message Message
}

// Size returns the bytes that m takes in a queue.
func (m *Message) Size() (size int64) {
	for part := m; part != nil; part = part.Next {
		size += int64(queuedMessageSize + len(part.Subject) + len(part.Payload))
	}
	return size
}

func newQueue(t *Table, accountBytes *atomic.Int64, c Stream) *Queue {
	return &Queue{
		table: t, account: c.Account, stream: c.Name, number: lastNumber.Add(1), maxBytes: c.MaxQueued,
		accountBytes: accountBytes, share: budget.Share{Pool: t.config.Pool},
		hasLeader: c.HasLeader, awaitStored: c.AwaitStored,
		turn: make(chan struct{}, 1), woken: make(chan struct{}, 1),
	}
}

// Busy reports whether some message has not been written to the leader yet.
func (q *Queue) Busy() bool { return q.period.Load() != 0 }

// BusyPeriod returns a number that no other queue has, and that changes each time the queue becomes busy. It returns 0
// while the queue is not busy.
func (q *Queue) BusyPeriod() uint64 { return q.period.Load() }

// Add keeps a copy of m, and reports whether there was room for it. With inOutage, the messages stay until a leader
// has answered.
func (q *Queue) Add(m *Message, inOutage bool) bool {
	size := m.Size()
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
	if q.replay.sent > 0 {
		q.replay.added += size
	}
	if !q.Busy() {
		q.period.Store(lastNumber.Add(1))
	}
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
	size := q.head.message.Size()
	q.charge(-size)
	q.replay.sent += size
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
