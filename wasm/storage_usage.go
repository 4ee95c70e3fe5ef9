package wasm

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// itemOverhead is the memory that a record, document or log is assumed to take besides its bytes. It allows for a
	// guest that copies its list of records for each removal, faster than its garbage collector frees the copies.
	itemOverhead = 512
	// runtimeMemory is the part of a guest's initial memory that is assumed to hold no data.
	runtimeMemory = 8 << 20
	// recountPage is the number of logs that one call lists.
	recountPage = 256
	// bookkeepingBytes is the size up to which a document is taken for a marker, which a removal may need.
	bookkeepingBytes = 128
)

var errOverfull = fmt.Errorf("%w: remove streams or consumers, or raise the module's limits.memory", storage.ErrFull)

// memoryUsage estimates how much of a guest's memory a volatile store takes. A guest that runs out of memory traps and
// loses everything. The size of its memory is no measure, because it never shrinks.
type memoryUsage struct {
	capacity int64
	bytes    atomic.Int64 // an upper bound; written with the applier's lock held

	// Guarded by the applier's lock.
	documents     map[string]int64
	documentBytes int64
	stale         bool // bytes includes removed records
	logged        time.Time
}

// newMemoryUsage takes a guest's memory limit, and its memory after Open. A guest that has allocated its space by then
// may use that. Others get a quarter of the rest: a garbage collector doubles the heap, which also holds the buffers
// of calls and the copies that removals make.
func newMemoryUsage(limit, initial int64) *memoryUsage {
	return &memoryUsage{capacity: max((limit-initial)/4, initial-runtimeMemory), documents: make(map[string]int64)}
}

// addedMemory returns the memory that an operation adds at most.
func addedMemory(op *storage.Op) int64 {
	size := int64(len(op.Label) + len(op.Document.Key) + len(op.Document.Value))
	if op.Kind == storage.Create || op.Kind == storage.Put {
		size += itemOverhead
	}
	for i := range op.Records {
		size += int64(op.Records[i].Size()) + itemOverhead
	}
	return size
}

// add counts applied batches. It does nothing if u is nil.
func (u *memoryUsage) add(batches []storage.Batch) {
	if u == nil {
		return
	}
	for i := range batches {
		for k := range batches[i].Ops {
			switch op := &batches[i].Ops[k]; op.Kind {
			case storage.Create, storage.Append:
				u.bytes.Add(addedMemory(op))
			case storage.Put:
				u.setDocument(string(op.Document.Key), addedMemory(op))
			case storage.Delete:
				u.setDocument(string(op.Document.Key), 0)
			default:
				u.stale = true
			}
		}
	}
}

func (u *memoryUsage) setDocument(key string, size int64) {
	growth := size - u.documents[key]
	u.documentBytes += growth
	u.bytes.Add(growth)
	u.documents[key] = size
	if size == 0 {
		delete(u.documents, key)
	}
}

// memoryCrowded is the gauge of a volatile store.
func (s *store) memoryCrowded() bool {
	a, u := s.applier, s.applier.usage
	fits := func() bool { return s.backlog()+u.bytes.Load() < u.capacity }
	if fits() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if u.stale {
		a.recount()
	}
	if fits() {
		return false
	}
	if time.Since(u.logged) >= time.Minute {
		u.logged = time.Now()
		a.hostState.host.Log().Error("Storage is nearly full: remove messages, or raise the module's limits.memory",
			"capacity", u.capacity)
	}
	return true
}

// overfull reports whether a volatile store is a quarter above its capacity. The gauge stops only messages, so
// consumers and streams can take it there.
func (a *applier) overfull() bool {
	u := a.usage
	exceeds := func() bool { return u.bytes.Load() > u.capacity+u.capacity/4 }
	if u == nil || !exceeds() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if u.stale {
		a.recount()
	}
	return exceeds()
}

// addsDefinition reports whether a batch may define a stream or consumer, and removes nothing.
func addsDefinition(batch *storage.Batch) (adds bool) {
	for i := range batch.Ops {
		switch op := &batch.Ops[i]; op.Kind {
		case storage.Append:
		case storage.Create:
			adds = true
		case storage.Put:
			adds = adds || len(op.Document.Value) > bookkeepingBytes
		default:
			return false
		}
	}
	return adds
}

// recount asks the guest what its logs hold. If that fails, the upper bound stays. The caller holds mu.
func (a *applier) recount() {
	total := a.usage.documentBytes
	q := frame.Question{Call: frame.Logs, Count: recountPage}
	for more := true; more && total < a.usage.bytes.Load(); {
		var r frame.Reply
		if err := a.askLocked(&q, &r, func() {}); err != nil {
			return
		}
		for _, l := range r.Logs {
			total += int64(l.Bytes+(l.Count+1)*itemOverhead) + int64(len(l.Label))
			q.Log = l.ID.Next()
		}
		more = len(r.Logs) == recountPage && q.Log != storage.LogID{}
	}
	a.usage.bytes.Store(total)
	a.usage.stale = false
}
