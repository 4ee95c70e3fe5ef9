package backlog

import (
	"cmp"
	"errors"
	"sync"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/core/pipeline"
)

// A bounded queue belongs to one sender, which waits when the queue is full. So it refuses no message, and can stay
// small.

const (
	// maxBounded is the size of a bounded queue in bytes, unless the account has little memory.
	maxBounded = 16 << 20
	// boundedPauseDivisor divides that size into the one at which publishers pause.
	boundedPauseDivisor = 4
)

var errFull = errors.New("the queue is full")

// NewBounded returns an empty queue that takes entries through [Queue.AddWhenRoom].
//
// Its batches do not shrink when they are slow. A transform that hangs fails a batch at a time, so single messages
// would take far longer.
func NewBounded(account string, budgets *budget.Table, w Worker) *Queue {
	b := New(account, budgets, w)
	b.batchSize = pipeline.MaxBatch
	b.released = sync.NewCond(&b.mu)
	return b
}

func (b *Queue) isBounded() bool { return b.released != nil }

func (b *Queue) boundedSize() int64 {
	limit := budget.Payer{Account: b.budget}.MaxMemory()
	return min(cmp.Or(limit/pauseDivisor, maxBounded), maxBounded)
}

// AddWhenRoom is Add for a bounded queue. It calls beginWait before it waits for room.
func (b *Queue) AddWhenRoom(e *Entry, from Publishers, beginWait func()) {
	if b.Add(e, from) == nil {
		return
	}
	beginWait()
	b.awaited.Store(true)
	defer b.awaited.Store(false)
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.addLocked(e, from) != nil {
		b.released.Wait()
	}
}

// IsAwaited reports whether the sender is waiting for room.
func (b *Queue) IsAwaited() bool { return b.awaited.Load() }
