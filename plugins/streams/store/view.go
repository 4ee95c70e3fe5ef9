package store

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// view is the contents of a driver's store at one point in time, still sealed if the store is sealed.
//
// Records are read from the driver while it has them. Before a batch that removes records is submitted, they are copied
// to the spill file, together with the records that follow, which are likely to be removed next. A page from the driver
// is valid if none of its range had been spilled when the read ended, because no removal of it can then have been in
// flight.
type view struct {
	inner storage.Store
	spill *spill
	// Set by capture, and constant afterwards.
	infos     []storage.LogInfo
	logs      map[storage.LogID]*viewLog
	documents []documentPage

	mu  sync.Mutex // guards err and the values of logs
	err error      // set if spilling has failed
}

// viewLog is a log of a view.
type viewLog struct {
	id      storage.LogID
	first   uint64
	last    uint64
	next    uint64         // records below this sequence have been read
	spilled []spilledRange // in ascending order, without overlap
}

// spilledRange is a range of a log whose records are all in the spill file.
type spilledRange struct {
	storage.Range
	at extent
}

// documentPage is a run of consecutive documents in the spill file.
type documentPage struct {
	first []byte // key of the first document
	at    extent
}

// spillChunkBytes is how much is spilled at a time.
const spillChunkBytes = 1 << 20

// errReadOrder is returned for a query that does not continue forwards.
var errReadOrder = fmt.Errorf("%w: a snapshot can be read only once, in order", storage.ErrMalformed)

func newView(inner storage.Store, stateDir string) (*view, error) {
	spill, err := newSpill(stateDir)
	if err != nil {
		return nil, fmt.Errorf("taking a snapshot: %w", err)
	}
	return &view{inner: inner, spill: spill}, nil
}

func (v *view) close() { v.spill.close() }

// capture lists the logs and spills all documents.
func (v *view) capture(ctx context.Context) error {
	v.infos = nil
	v.documents = nil
	v.logs = make(map[storage.LogID]*viewLog)
	err := storage.EachLog(ctx, v.inner, func(l *storage.LogInfo) error {
		v.infos = append(v.infos, *l)
		v.logs[l.ID] = &viewLog{id: l.ID, first: l.First, last: l.Last}
		return nil
	})
	if err != nil {
		return fmt.Errorf("taking a snapshot of the logs: %w", err)
	}
	var page []storage.Document
	size := 0
	write := func() error {
		if len(page) == 0 {
			return nil
		}
		at, err := v.spill.writeDocuments(page)
		v.documents = append(v.documents, documentPage{page[0].Key, at})
		page = nil
		size = 0
		return err
	}
	err = storage.EachDocument(ctx, v.inner, func(d *storage.Document) error {
		page = append(page, *d)
		size += len(d.Key) + len(d.Value)
		if size < spillChunkBytes {
			return nil
		}
		return write()
	})
	if err == nil {
		err = write()
	}
	if err != nil {
		return fmt.Errorf("taking a snapshot of the documents: %w", err)
	}
	return nil
}

// unspilled returns the ranges that ops would remove and the view still needs.
func (v *view) unspilled(ops []storage.Op) []unspilledRange {
	v.mu.Lock()
	defer v.mu.Unlock()
	var all []unspilledRange
	for i := range ops {
		op := &ops[i]
		log := v.logs[op.Log]
		if log == nil || v.err != nil {
			continue
		}
		switch op.Kind {
		case storage.Drop:
			all = v.appendUnspilled(all, log, storage.Range{First: log.first, Last: log.last})
		case storage.TruncateBefore:
			if op.Seq > 0 {
				all = v.appendUnspilled(all, log, storage.Range{First: log.first, Last: min(op.Seq-1, log.last)})
			}
		case storage.TruncateAfter:
			if op.Seq < log.last {
				all = v.appendUnspilled(all, log, storage.Range{First: op.Seq + 1, Last: log.last})
			}
		case storage.Remove:
			for _, r := range op.Ranges {
				all = v.appendUnspilled(all, log, storage.Range{First: r.First, Last: min(r.Last, log.last)})
			}
		}
	}
	return all
}

// appendUnspilled appends the parts of r that have been neither read nor spilled.
func (v *view) appendUnspilled(all []unspilledRange, log *viewLog, r storage.Range) []unspilledRange {
	r.First = max(r.First, log.first, log.next)
	for r.First <= r.Last {
		p := log.spilledFrom(r.First)
		if p == nil || p.First > r.Last {
			return append(all, unspilledRange{v, log, r})
		}
		if p.First > r.First {
			all = append(all, unspilledRange{v, log, storage.Range{First: r.First, Last: p.First - 1}})
		}
		r.First = p.Last + 1
	}
	return all
}

// spilledFrom returns the first spilled range that contains seq or is above it, or nil. The result is a copy,
// because a later spill shifts the list.
func (l *viewLog) spilledFrom(seq uint64) *spilledRange {
	i := sort.Search(len(l.spilled), func(i int) bool { return l.spilled[i].Last >= seq })
	if i == len(l.spilled) {
		return nil
	}
	found := l.spilled[i]
	return &found
}

// spillRange copies a range to the spill file, along with the following records that the same reads return. Calls must
// not overlap. A failure invalidates the view, and does not block writers.
func (v *view) spillRange(ctx context.Context, log *viewLog, r storage.Range) {
	var f storage.Frame
	for from := r.First; from <= r.Last; {
		q := storage.Query{Log: log.id, From: from, To: log.last, Fields: storage.AllFields, MaxBytes: spillChunkBytes}
		v.mu.Lock()
		next := log.spilledFrom(from)
		v.mu.Unlock()
		switch {
		case next == nil:
		case next.First <= from: // already spilled with earlier records
			from = next.Last + 1
			continue
		default:
			q.To = next.First - 1
		}
		err := v.inner.Read(ctx, &q, &f)
		p := spilledRange{First: from, Last: q.To}
		if err == nil {
			if f.More {
				p.Last = f.Next - 1
			}
			p.at, err = v.spill.writeRecords(f.Records)
		}
		v.mu.Lock()
		if err != nil {
			v.err = fmt.Errorf("the snapshot is incomplete: %w", err)
			v.mu.Unlock()
			return
		}
		i := sort.Search(len(log.spilled), func(i int) bool { return log.spilled[i].First > p.First })
		log.spilled = slices.Insert(log.spilled, i, p)
		v.mu.Unlock()
		from = p.Last + 1
	}
}

// Read implements storage.Reader.
func (v *view) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	log := v.logs[q.Log]
	if log == nil {
		return storage.ErrNoLog
	}
	r := storage.Range{First: max(q.From, log.first), Last: log.last}
	if q.To > 0 {
		r.Last = min(r.Last, q.To)
	}
	if err := v.beginRead(log, q, r.First); err != nil {
		return err
	}
	for r.First <= r.Last {
		filled, err := v.readPage(ctx, log, q, &r, f)
		if filled || err != nil {
			return err
		}
	}
	v.markRead(log, r.First)
	return nil
}

// beginRead checks that a query continues forwards, and advances the log's read position.
func (v *view) beginRead(log *viewLog, q *storage.Query, first uint64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if q.Reverse || len(q.Seqs) > 0 || first < log.next {
		return errReadOrder
	}
	log.next = first
	return v.err
}

// markRead records that the sequences below next have been read.
func (v *view) markRead(log *viewLog, next uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	log.next = max(log.next, next)
}

// readPage reads from r.First, either within one spilled range or from the driver up to the next one, and advances
// r.First. It reports whether it has put records into f.
func (v *view) readPage(
	ctx context.Context, log *viewLog, q *storage.Query, r *storage.Range, f *storage.Frame,
) (filled bool, err error) {
	v.mu.Lock()
	p := log.spilledFrom(r.First)
	v.mu.Unlock()
	end := r.Last
	if p != nil && p.First <= r.First {
		end = min(end, p.Last)
		err = v.spill.read(p.at, storage.Range{First: r.First, Last: end}, q, f)
	} else {
		if p != nil {
			end = min(end, p.First-1)
		}
		live := *q
		live.From = r.First
		live.To = end
		err = v.inner.Read(ctx, &live, f)
		v.mu.Lock()
		p = log.spilledFrom(r.First)
		v.mu.Unlock()
		if p != nil && p.First <= end { // a batch may have removed records during the read
			if p.First <= r.First { // a spill that began before the reader got here starts lower
				f.Reset()
				return false, nil
			}
			end = p.First - 1
			if i := slices.IndexFunc(f.Records, func(r storage.Record) bool { return r.Seq > end }); i >= 0 {
				f.Records = f.Records[:i]
			}
			if f.More && f.Next > end {
				f.More = false
			}
		}
	}
	if err != nil {
		return false, err
	}
	if f.More {
		r.First = f.Next
	} else {
		r.First = end + 1
	}
	if len(f.Records) == 0 {
		f.Reset()
		return false, nil
	}
	f.More = r.First <= r.Last
	f.Next = r.First
	if !f.More {
		v.markRead(log, r.First)
	}
	return true, nil
}

// Logs implements storage.Reader.
func (v *view) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	i := sort.Search(len(v.infos), func(i int) bool { return bytes.Compare(v.infos[i].ID[:], from[:]) >= 0 })
	return slices.Clone(v.infos[i : i+min(n, len(v.infos)-i)]), nil
}

// Documents implements storage.Reader.
func (v *view) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	i := sort.Search(len(v.documents), func(i int) bool { return bytes.Compare(v.documents[i].first, from) > 0 })
	var all []storage.Document
	for _, page := range v.documents[max(i-1, 0):] {
		list, err := v.spill.readDocuments(page.at)
		if err != nil {
			return all, err
		}
		for _, d := range list {
			if len(all) == n || to != nil && bytes.Compare(d.Key, to) >= 0 {
				return all, nil
			}
			if bytes.Compare(d.Key, from) >= 0 {
				all = append(all, d)
			}
		}
	}
	return all, nil
}
