package store

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/storage"
)

// The limits of a page that is read ahead.
const (
	aheadPageRecords = 4096
	aheadPageBytes   = 1 << 20
	// aheadPageMemory is its charge to the budget, with room for the records' slices and the buffer's growth.
	aheadPageMemory = 2 * aheadPageBytes
)

var wholeLog = storage.Range{Last: math.MaxUint64}

var aheadFrames = sync.Pool{New: func() any { return new(storage.Frame) }}

// aheadPage is records that were read before they were asked for. readAhead.mu guards the fields that change.
type aheadPage struct {
	start   readEnd
	memory  *budget.Server
	fetched chan struct{} // closed when the fetch has ended

	frame *storage.Frame // nil until then, and after free; its More says that the log may go on
	// valid is the sequences for which the frame says what the store has. Removals narrow it, also during the fetch.
	valid     storage.Range
	next      uint64 // where its reader is expected to go on
	eager     bool   // its first read starts the next page, and not only its last
	continued bool   // that has happened
	idle      bool   // see dropIdle
}

func newAheadPage(start readEnd, memory *budget.Server) *aheadPage {
	return &aheadPage{
		start: start, memory: memory, fetched: make(chan struct{}), next: start.place.from,
		valid: storage.Range{First: start.place.from, Last: storage.MaxSequence},
	}
}

func (p *aheadPage) free() {
	aheadFrames.Put(p.frame)
	p.frame = nil
	p.exclude(wholeLog)
	p.memory.ReleaseLookahead(aheadPageMemory)
}

// covers reports whether a read can begin in the page. The end of the page is unknown while it is fetched.
func (p *aheadPage) covers(place readPlace) bool {
	sameReader := place.log == p.start.place.log && place.fields == p.start.place.fields
	return sameReader && p.valid.Contains(place.from) && (p.frame != nil || place.from == p.start.place.from)
}

// copyTo puts the first records of a query into f, and reports whether the page has any.
func (p *aheadPage) copyTo(q *storage.Query, f *storage.Frame) bool {
	from, to := max(q.From, 1), cmp.Or(q.To, storage.MaxSequence)
	if !p.valid.Contains(from) || to > p.valid.Last && !p.frame.More { // the driver knows where the log ends now
		return false
	}
	records := p.frame.Records[p.indexOf(from):]
	records = records[:max(p.indexOf(min(to, p.valid.Last)+1)-p.indexOf(from), 0)]
	if len(records) == 0 {
		return false
	}
	f.Reset()
	p.next = min(to, p.valid.Last) + 1
	bytes, maxRecords := cmp.Or(q.MaxBytes, math.MaxInt), cmp.Or(q.MaxRecords, math.MaxInt)
	for i := range records {
		bytes -= records[i].Size()
		if i > 0 && (i >= maxRecords || bytes < 0) {
			p.next = records[i].Seq
			break
		}
		f.Add(&records[i], q.Fields)
	}
	if p.next <= to {
		f.More = true
		f.Next = p.next
	}
	return true
}

// indexOf returns the index of the first record from a sequence on.
func (p *aheadPage) indexOf(seq uint64) int {
	i, _ := slices.BinarySearchFunc(p.frame.Records, seq, func(r storage.Record, seq uint64) int {
		return cmp.Compare(r.Seq, seq)
	})
	return i
}

// excludeChanges is exclude for the records that an operation removes or replaces.
func (p *aheadPage) excludeChanges(op *storage.Op) {
	if op.Log != p.start.place.log {
		return
	}
	switch op.Kind {
	case storage.Append, storage.Put, storage.Delete: // a page ends at its last record, so an append is beyond it
	case storage.Remove:
		for _, r := range op.Ranges {
			p.exclude(r)
		}
	case storage.TruncateBefore:
		p.exclude(storage.Range{Last: max(op.Seq, 1) - 1})
	case storage.TruncateAfter:
		p.exclude(storage.Range{First: min(op.Seq, storage.MaxSequence) + 1, Last: wholeLog.Last})
	default:
		p.exclude(wholeLog)
	}
}

// exclude narrows the valid range to one side of r: the one that the reader needs next. So the removals of a work
// queue, which are behind its reader, cost nothing.
func (p *aheadPage) exclude(r storage.Range) {
	if r.Last < p.next {
		p.valid.First = max(p.valid.First, r.Last+1)
		return
	}
	p.valid.Last = min(p.valid.Last, max(r.First, 1)-1)
}
