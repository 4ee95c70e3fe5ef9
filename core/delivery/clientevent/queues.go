package clientevent

import (
	"context"
	"sync"
)

// Limits of the events that wait, in bytes. About 4,000 events fit into one MiB.
const (
	maxAccountBytes = 32 << 20
	maxServerBytes  = 128 << 20
	// reservedBytes is what an account may queue even if other accounts have used up the server's limit.
	reservedBytes = 64 << 10
)

// maxBatch is the most events that are published together.
const maxBatch = 256

// Host publishes the events of [Queues].
type Host interface {
	// PublishEvents publishes events of one account in order. It may block until the context of the queues ends.
	PublishEvents(account string, events []Event)
	// DropEvents reports events that are not published.
	DropEvents(account string, count int, why string)
}

// Queues holds the events that wait to be published, by account. It is safe for concurrent use.
type Queues struct {
	ctx     context.Context
	host    Host
	workers sync.WaitGroup

	mu        sync.Mutex // guards the fields below, and the queues
	byAccount map[string]*queue
	bytes     int
}

// queue is the events of one account. It exists for as long as its goroutine runs.
type queue struct {
	batches []*batch // never empty; the first is being published, and takes no more events
	bytes   int
}

type batch struct {
	events    []Event
	bytes     int
	published chan struct{}
}

// NewQueues returns empty queues, which drop their events once ctx has ended.
func NewQueues(ctx context.Context, host Host) *Queues {
	return &Queues{ctx: ctx, host: host, byAccount: make(map[string]*queue)}
}

// Add queues an event, or reports it as dropped. It does not block.
func (qs *Queues) Add(e *Event) {
	if refusal := qs.tryAdd(e); refusal != "" {
		qs.host.DropEvents(e.Account, 1, refusal)
	}
}

// The reasons for a drop.
const (
	queueFull    = "too many wait for a slow transform, stream or subscriber"
	shuttingDown = "the server shuts down"
)

func (qs *Queues) tryAdd(e *Event) (refusal string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byAccount[e.Account]
	switch {
	case qs.ctx.Err() != nil:
		return shuttingDown
	case q == nil:
		q = new(queue)
		qs.byAccount[e.Account] = q
		account := e.Account
		qs.workers.Go(func() { qs.publish(account, q) })
	case !qs.hasRoomLocked(q, e):
		return queueFull
	}
	q.add(e)
	qs.bytes += e.size()
	return ""
}

func (qs *Queues) hasRoomLocked(q *queue, e *Event) bool {
	limit := maxAccountBytes
	switch {
	case qs.bytes >= maxServerBytes:
		limit = reservedBytes
	case e.Type == Subscribe, e.Type == Unsubscribe: // one client can make a flood of these
		limit = maxAccountBytes / 2
	}
	return q.bytes+e.size() <= limit
}

func (q *queue) add(e *Event) {
	if n := len(q.batches); n <= 1 || len(q.batches[n-1].events) == maxBatch {
		q.batches = append(q.batches, &batch{published: make(chan struct{})})
	}
	last := q.batches[len(q.batches)-1]
	last.events = append(last.events, *e)
	last.bytes += e.size()
	q.bytes += e.size()
}

// publish publishes an account's batches until none is left.
func (qs *Queues) publish(account string, q *queue) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for len(q.batches) > 0 {
		b := q.batches[0]
		qs.mu.Unlock()
		if qs.ctx.Err() == nil {
			qs.host.PublishEvents(account, b.events)
		} else {
			qs.host.DropEvents(account, len(b.events), shuttingDown)
		}
		close(b.published)
		qs.mu.Lock()
		q.batches[0] = nil
		q.batches = q.batches[1:]
		q.bytes -= b.bytes
		qs.bytes -= b.bytes
	}
	delete(qs.byAccount, account)
}

// Published returns a channel that is closed when the account's events so far have left the queue, or nil if they have.
func (qs *Queues) Published(account string) <-chan struct{} {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q := qs.byAccount[account]; q != nil {
		return q.batches[len(q.batches)-1].published
	}
	return nil
}

// Flush waits until the events so far of all accounts have left their queues, or ctx ends.
func (qs *Queues) Flush(ctx context.Context) {
	var last []*batch
	qs.mu.Lock()
	for _, q := range qs.byAccount {
		last = append(last, q.batches[len(q.batches)-1])
	}
	qs.mu.Unlock()
	for _, b := range last {
		select {
		case <-b.published:
		case <-ctx.Done():
			return
		}
	}
}

// Wait waits for the goroutines. The context of the queues must have ended.
func (qs *Queues) Wait() {
	qs.Flush(context.Background()) // its lock also follows any Add that has not seen the end of the context
	qs.workers.Wait()
}
