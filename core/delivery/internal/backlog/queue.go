package backlog

import (
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/budget"
)

// Sizes in bytes.
const (
	// largeBacklog is the size above which a backlog takes only spare memory, so that the transforms can still run.
	largeBacklog = 64 << 20
	// minBacklog is what a backlog may hold even if the budget is used up.
	minBacklog = 1 << 20
	// consumerBacklog is the size at which the account's own consumers pause.
	consumerBacklog = 1 << 20

	entrySize    = 248
	receiverSize = 16
)

// backlogPart divides the server's memory into the limit of a large backlog, whatever its account may have.
const backlogPart = 4

var (
	errBacklogAccount = errors.New("the backlog has used up the spare memory of the account's budget")
	errBacklogServer  = errors.New("the backlog has used up its part of budgets.server_memory")
)

// batchTime is the time above which a worker's batches shrink. A batch delays its first results, and keeps the
// pipeline that it began with.
const batchTime = 10 * time.Millisecond

// Worker is what a [Queue] needs of its server.
type Worker interface {
	// Deliver runs the deliver transforms on a batch, and writes the results. Its calls do not overlap.
	Deliver(batch []*Entry)
	// PauseUntil keeps the publishers on a server paused until room is closed.
	PauseUntil(server string, r pause.Request, room <-chan struct{})
}

// Queue is the backlog of one account. It is safe for concurrent use.
type Queue struct {
	id      uint64 // identifies it to other servers; never 0
	account string
	budget  *budget.Account
	server  *budget.Server
	worker  Worker

	isBounded bool // see NewBounded

	// These belong to the goroutine that runs work.
	batch     []*Entry
	batchSize int

	mu         sync.Mutex // guards the fields below
	head, tail *Entry
	bytes      int64 // of the entries, including those being delivered
	working    bool  // a goroutine runs work
	paused     map[Publishers]bool
	room       chan struct{} // non-nil while publishers are paused; closed to resume them
}

// New returns the empty backlog of an account.
func New(account string, budgets *budget.Table, w Worker) *Queue {
	return &Queue{
		id: rand.Uint64() | 1, account: account, budget: budgets.Of(account), server: budgets.Server(), worker: w,
		batchSize: 1,
	}
}

// Congested reports whether the account's consumers should pause.
func (b *Queue) Congested() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.bytes >= consumerBacklog
}

// Add charges and queues an entry, and starts the worker if it rests. The error says why there is no room. from is zero
// unless the message's publishers may be paused.
func (b *Queue) Add(e *Entry, from Publishers) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.exceedsBoundLocked(e) {
		return errFull
	}
	return b.addLocked(e, from)
}

func (b *Queue) addLocked(e *Entry, from Publishers) error {
	e.packed = b.tail != nil && b.tail.canPack(e)
	err := b.chargeLocked(e.size())
	if err != nil {
		return err
	}
	switch {
	case e.packed:
		b.tail.pack(e)
	case b.head == nil:
		b.head = e
		b.tail = e
	default:
		b.tail.next = e
		b.tail = e
	}
	b.pausePublishersLocked(from)
	if !b.working {
		b.working = true
		go b.work()
	}
	return nil
}

func (b *Queue) chargeLocked(size int64) error {
	account, serverLimit := b.budget, b.server.Limit()/backlogPart
	large := b.bytes+size > largeBacklog
	switch {
	case b.bytes < minBacklog:
		account.Force(size)
	case large && account.Spare() == 0:
		return errBacklogAccount
	case large && serverLimit > 0 && b.bytes+size > serverLimit:
		return errBacklogServer
	default:
		err := account.Reserve(size)
		if err != nil {
			return err
		}
	}
	b.bytes += size
	return nil
}

// work delivers until the backlog is empty.
func (b *Queue) work() {
	for {
		batch := b.take()
		if len(batch) == 0 {
			return
		}
		began := time.Now()
		b.worker.Deliver(batch)
		b.release(batch)
		if time.Since(began) > batchTime && !b.isBounded {
			b.batchSize = max(len(batch)/2, 1)
		} else {
			b.batchSize = min(max(2*len(batch), b.batchSize), pipeline.MaxBatch)
		}
		clear(batch)
		b.batch = batch[:0]
	}
}

// take removes the next batch. If that is empty, work must end.
func (b *Queue) take() []*Entry {
	b.mu.Lock()
	defer b.mu.Unlock()
	batch := b.batch
	b.working = b.head != nil
	for size := int64(0); b.head != nil && len(batch) < b.batchSize && size < minBacklog; {
		e := b.popLocked()
		size += e.size()
		batch = append(batch, e)
	}
	return batch
}

// popLocked removes the first message.
func (b *Queue) popLocked() *Entry {
	e := b.head
	b.head = e.next
	if len(e.run) > 0 {
		b.head = e.unpack()
	}
	if b.tail == e {
		b.tail = b.head
	}
	e.next = nil
	return e
}

// release ends the charge for entries that have been delivered.
func (b *Queue) release(batch []*Entry) {
	var size int64
	for _, e := range batch {
		size += e.size()
	}
	b.budget.Release(size)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	b.resumePublishersLocked()
}
