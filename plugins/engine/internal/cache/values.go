package cache

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	maxValuesBytes = 4 << 20  // per stream
	maxValueBytes  = 16 << 10 // per message
	valuesLifetime = 10 * time.Second
)

// Values caches, by sequence, the messages that were recently read as the last of their subject. Each hit saves a
// system call or a database round trip. An entry cannot go stale, but the owner must close the cache when sequences
// may be reused or a message is securely erased. Values is safe for concurrent use.
type Values struct {
	budget *Budget
	wheel  *clock.Wheel
	timer  clock.Timer // empties the cache valuesLifetime after its first entry

	mu      sync.Mutex
	records map[uint64]*storage.Record
	bytes   int
	closed  bool
}

// NewValues returns an empty cache.
func NewValues(budget *Budget, wheel *clock.Wheel) *Values {
	return &Values{budget: budget, wheel: wheel}
}

// Read fills f with the record of a sequence, and reports whether it was cached.
func (v *Values) Read(seq uint64, f *storage.Frame) bool {
	v.mu.Lock()
	record := v.records[seq]
	v.mu.Unlock()
	if record != nil {
		f.Reset()
		f.Records = append(f.Records, *record)
	}
	return record != nil
}

// Add caches a copy of a record if there is room.
func (v *Values) Add(record *storage.Record) {
	size := Cost(record)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed || size > maxValueBytes || v.bytes+size > maxValuesBytes || v.budget.Exceeded() {
		return
	}
	if v.records == nil {
		v.records = make(map[uint64]*storage.Record)
		v.wheel.Arm(&v.timer, valuesLifetime, v.expire)
	}
	clone := Clone(record)
	v.records[clone.Seq] = &clone
	v.bytes += size
	v.budget.Add(size)
}

// Close empties the cache for good, so that reads still in flight cannot refill it.
func (v *Values) Close() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.closed = true
	v.clearLocked()
}

func (v *Values) expire(time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.clearLocked()
}

func (v *Values) clearLocked() {
	v.budget.Add(-v.bytes)
	v.records, v.bytes = nil, 0
}
