package backlog

import (
	"cmp"
	"errors"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/budget"
)

// A bounded queue belongs to one sender, which waits and tries again when the queue is full. So it can stay small.

const (
	// maxBounded is the size of a bounded queue in bytes, unless the account has little memory.
	maxBounded = 16 << 20
	// boundedPauseDivisor divides that size into the one at which publishers pause.
	boundedPauseDivisor = 4
)

var errFull = errors.New("the queue is full")

// NewBounded returns an empty bounded queue.
//
// Its batches do not shrink when they are slow. A transform that hangs fails a batch at a time, so single messages
// would take far longer.
func NewBounded(account string, budgets *budget.Table, w Worker) *Queue {
	b := New(account, budgets, w)
	b.batchSize = pipeline.MaxBatch
	b.isBounded = true
	return b
}

func (b *Queue) boundedSize() int64 {
	limit := budget.Payer{Account: b.budget}.MaxMemory()
	return min(cmp.Or(limit/pauseDivisor, maxBounded), maxBounded)
}

// AddBeyondBound is Add for a sender that must not wait. The queue then grows as far as one without a bound.
func (b *Queue) AddBeyondBound(e *Entry, from Publishers) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addLocked(e, from)
}

func (b *Queue) exceedsBoundLocked(e *Entry) bool {
	return b.isBounded && b.bytes > 0 && b.bytes+int64(e.contentSize()) > b.boundedSize()
}
