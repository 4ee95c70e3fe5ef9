package cache

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/storage"
)

// MaxValueBytes is the largest [Cost] of a message that [Values] takes.
const MaxValueBytes = 16 << 10

const (
	maxValuesBytes = 4 << 20 // per stream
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

// Find returns the record of a sequence, which must not be changed, or nil.
func (v *Values) Find(seq uint64) *storage.Record {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.records[seq]
}

// Read fills f with the record of a sequence, and reports whether it was cached.
func (v *Values) Read(seq uint64, f *storage.Frame) bool {
	record := v.Find(seq)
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
	if v.closed || size > MaxValueBytes || v.bytes+size > maxValuesBytes || v.budget.Exceeded() {
		return
	}
	if v.records[record.Seq] != nil {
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

// Take is Find, and removes the record.
func (v *Values) Take(seq uint64) *storage.Record {
	v.mu.Lock()
	defer v.mu.Unlock()
	record := v.records[seq]
	if record != nil {
		delete(v.records, seq)
		v.bytes -= Cost(record)
		v.budget.Add(-Cost(record))
	}
	return record
}

// HasRoom reports whether Add would take records of so many bytes.
func (v *Values) HasRoom(bytes int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bytes+bytes <= maxValuesBytes && !v.budget.Exceeded()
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
