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

// view is what a driver's store held at one moment, as it held it: sealed if it is sealed.
//
// Records are read from the driver as long as they are there. Before a batch that removes some is handed over, they are kept in
// the spill, with those that follow, as the next removal will mostly be of these. A page of the driver is right if nothing of its
// range was kept before it was read: then no removal of it can have been on its way.
type view struct {
	inner storage.Store
	spill *spill
	// Filled by capture, and fixed from then on.
	infos     []storage.LogInfo
	logs      map[storage.LogID]*frozen
	documents []documents

	mu     sync.Mutex // guards what follows, and the logs
	broken error      // why something could not be kept
}

// frozen is a log of a view.
type frozen struct {
	id    storage.LogID
	first uint64
	last  uint64
	next  uint64  // what is below has been read
	kept  []piece // by rising sequence, without overlap
}

// piece is a range of a log, all of whose records are in the spill.
type piece struct {
	storage.Range
	at place
}

// documents are some that follow each other, in the spill.
type documents struct {
	first []byte // key
	at    place
}

// keptBytes is how much is kept at a time.
const keptBytes = 1 << 20

// errReadBefore is a query for what a view has let go.
var errReadBefore = fmt.Errorf("%w: a snapshot can be read only once, in order", storage.ErrMalformed)

func newView(inner storage.Store) (*view, error) {
	spill, err := newSpill()
	if err != nil {
		return nil, fmt.Errorf("taking a snapshot: %w", err)
	}
	return &view{inner: inner, spill: spill}, nil
}

func (v *view) close() { v.spill.close() }

// capture lists the logs and keeps the documents.
func (v *view) capture(ctx context.Context) error {
	v.infos = nil
	v.documents = nil
	v.logs = make(map[storage.LogID]*frozen)
	err := storage.EachLog(ctx, v.inner, func(l *storage.LogInfo) error {
		v.infos = append(v.infos, *l)
		v.logs[l.ID] = &frozen{id: l.ID, first: l.First, last: l.Last}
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
		at, err := v.spill.documents(page)
		v.documents = append(v.documents, documents{page[0].Key, at})
		page = nil
		size = 0
		return err
	}
	err = storage.EachDocument(ctx, v.inner, func(d *storage.Document) error {
		page = append(page, *d)
		size += len(d.Key) + len(d.Value)
		if size < keptBytes {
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

// missing lists what operations would remove and the view still needs.
func (v *view) missing(ops []storage.Op) []missing {
	v.mu.Lock()
	defer v.mu.Unlock()
	var all []missing
	for i := range ops {
		op := &ops[i]
		log := v.logs[op.Log]
		if log == nil || v.broken != nil {
			continue
		}
		switch op.Kind {
		case storage.Drop:
			all = v.lacks(all, log, storage.Range{First: log.first, Last: log.last})
		case storage.TruncateBefore:
			if op.Seq > 0 {
				all = v.lacks(all, log, storage.Range{First: log.first, Last: min(op.Seq-1, log.last)})
			}
		case storage.TruncateAfter:
			if op.Seq < log.last {
				all = v.lacks(all, log, storage.Range{First: op.Seq + 1, Last: log.last})
			}
		case storage.Remove:
			for _, r := range op.Ranges {
				all = v.lacks(all, log, storage.Range{First: r.First, Last: min(r.Last, log.last)})
			}
		}
	}
	return all
}

// lacks adds what of a range has neither been read nor been kept.
func (v *view) lacks(all []missing, log *frozen, r storage.Range) []missing {
	r.First = max(r.First, log.first, log.next)
	for r.First <= r.Last {
		p := log.from(r.First)
		if p == nil || p.First > r.Last {
			return append(all, missing{v, log, r})
		}
		if p.First > r.First {
			all = append(all, missing{v, log, storage.Range{First: r.First, Last: p.First - 1}})
		}
		r.First = p.Last + 1
	}
	return all
}

// from is the first piece that holds the sequence or lies above it, or nil.
func (l *frozen) from(seq uint64) *piece {
	i := sort.Search(len(l.kept), func(i int) bool { return l.kept[i].Last >= seq })
	if i == len(l.kept) {
		return nil
	}
	return &l.kept[i]
}

// keep reads a range, and as much behind it as is read anyway, into the spill. One call is made at a time. What cannot be kept breaks
// the view, but holds nobody up.
func (v *view) keep(ctx context.Context, log *frozen, r storage.Range) {
	var f storage.Frame
	for from := r.First; from <= r.Last; {
		q := storage.Query{Log: log.id, From: from, To: log.last, Fields: storage.AllFields, MaxBytes: keptBytes}
		v.mu.Lock()
		next := log.from(from)
		v.mu.Unlock()
		switch {
		case next == nil:
		case next.First <= from: // read with what lies before it
			from = next.Last + 1
			continue
		default:
			q.To = next.First - 1
		}
		err := v.inner.Read(ctx, &q, &f)
		p := piece{Range: storage.Range{First: from, Last: q.To}}
		if err == nil {
			if f.More {
				p.Last = f.Next - 1
			}
			p.at, err = v.spill.records(f.Records)
		}
		v.mu.Lock()
		if err != nil {
			v.broken = fmt.Errorf("the snapshot is incomplete: %w", err)
			v.mu.Unlock()
			return
		}
		i := sort.Search(len(log.kept), func(i int) bool { return log.kept[i].First > p.First })
		log.kept = slices.Insert(log.kept, i, p)
		v.mu.Unlock()
		from = p.Last + 1
	}
}

// Read reads a page.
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
	if err := v.enter(log, q, r.First); err != nil {
		return err
	}
	for r.First <= r.Last {
		over, err := v.page(ctx, log, q, &r, f)
		if over || err != nil {
			return err
		}
	}
	v.passed(log, r.First)
	return nil
}

// enter checks that a query is for what is still there.
func (v *view) enter(log *frozen, q *storage.Query, first uint64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if q.Reverse || len(q.Seqs) > 0 || first < log.next {
		return errReadBefore
	}
	log.next = first
	return v.broken
}

// passed notes that what is below has been read.
func (v *view) passed(log *frozen, next uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	log.next = max(log.next, next)
}

// page reads from r.First on, out of one piece or between two, and raises r.First. It tells whether it has filled the page.
func (v *view) page(ctx context.Context, log *frozen, q *storage.Query, r *storage.Range, f *storage.Frame) (over bool, err error) {
	v.mu.Lock()
	p := log.from(r.First)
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
		p = log.from(r.First)
		v.mu.Unlock()
		if p != nil && p.First <= end { // somebody was removing what was being read
			if p.First == r.First {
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
		v.passed(log, r.First)
	}
	return true, nil
}

// Logs lists logs.
func (v *view) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	i := sort.Search(len(v.infos), func(i int) bool { return bytes.Compare(v.infos[i].ID[:], from[:]) >= 0 })
	return slices.Clone(v.infos[i : i+min(n, len(v.infos)-i)]), nil
}

// Documents lists documents.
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
