package cache

import (
	"sort"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/storage"
)

// Budget counts the bytes that caches of one kind hold across all streams.
type Budget struct {
	Limit  int64          // bytes; caches admit nothing while more is in use
	Server *budget.Server // may lower the limit; nil if there is none
	used   atomic.Int64
}

// Add charges bytes to the budget, or refunds them if negative.
func (b *Budget) Add(bytes int) { b.used.Add(int64(bytes)) }

// Used returns the bytes in use.
func (b *Budget) Used() int64 { return b.used.Load() }

// Exceeded reports whether more than Limit is in use.
func (b *Budget) Exceeded() bool { return b.used.Load() > b.Server.CacheLimit(b.Limit) }

// recordOverhead is the size of a storage.Record without the bytes that it points to.
const recordOverhead = 96

// Cost returns the bytes of memory that a copy of r occupies.
func Cost(r *storage.Record) int { return r.Size() + recordOverhead }

// Clone returns a copy of r with its own memory.
func Clone(r *storage.Record) storage.Record {
	clone := *r
	relocate(&clone, make([]byte, 0, r.Size()))
	return clone
}

// relocate appends the subject, header and payload of r to buf, and points r at the copies.
func relocate(r *storage.Record, buf []byte) []byte {
	move := func(b []byte) []byte {
		if len(b) == 0 {
			return nil
		}
		buf = append(buf, b...)
		return buf[len(buf)-len(b) : len(buf) : len(buf)]
	}
	r.Subject, r.Header, r.Payload = move(r.Subject), move(r.Header), move(r.Payload)
	return buf
}

// Find returns the record with a sequence from records that are sorted by sequence, or nil.
func Find(records []storage.Record, seq uint64) *storage.Record {
	if i := search(records, seq); i < len(records) && records[i].Seq == seq {
		return &records[i]
	}
	return nil
}

// search returns the position of the first record at or above seq.
func search(records []storage.Record, seq uint64) int {
	return sort.Search(len(records), func(i int) bool { return records[i].Seq >= seq })
}
