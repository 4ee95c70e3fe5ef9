package diary

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// Read implements [storage.Applier].
func (w *writer) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	l := w.contents.Load().logs[q.Log]
	if l == nil {
		return storage.ErrNoLog
	}
	if len(q.Seqs) > 0 {
		l.readListed(q, f)
		return nil
	}
	first, end := l.index(q.From), len(l.records)
	if q.To != 0 {
		end = l.above(q.To)
	}
	for n := range end - first {
		r := &l.records[first+n]
		if q.Reverse {
			r = &l.records[end-1-n]
		}
		if full(q, f, r) {
			f.More, f.Next = true, r.Seq
			break
		}
		f.Add(r, q.Fields)
	}
	return nil
}

func (l *log) readListed(q *storage.Query, f *storage.Frame) {
	for n, seq := range q.Seqs {
		i := l.index(seq)
		if i == len(l.records) || l.records[i].Seq != seq {
			continue
		}
		if full(q, f, &l.records[i]) {
			f.More, f.Next = true, uint64(n)
			return
		}
		f.Add(&l.records[i], q.Fields)
	}
}

// maxPageBytes limits a page, so that a read fits into the memory of a WASM module.
const maxPageBytes = 1 << 20

// full reports whether a page has no room for another record. The first record always fits.
func full(q *storage.Query, f *storage.Frame, r *storage.Record) bool {
	size := r.Size()
	for i := range f.Records {
		size += f.Records[i].Size()
	}
	n := len(f.Records)
	tooLarge := size > maxPageBytes || q.MaxBytes > 0 && size > q.MaxBytes
	return n > 0 && (n == q.MaxRecords || n == 1000 || tooLarge)
}

// Logs implements [storage.Applier].
func (w *writer) Logs(_ context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	logs := w.contents.Load().logs
	ids := slices.SortedFunc(maps.Keys(logs), func(a, b storage.LogID) int { return bytes.Compare(a[:], b[:]) })
	var list []storage.LogInfo
	for _, id := range ids {
		if bytes.Compare(id[:], from[:]) >= 0 && len(list) < n {
			list = append(list, logs[id].info(id))
		}
	}
	return list, nil
}

// Documents implements [storage.Applier].
func (w *writer) Documents(_ context.Context, from, to []byte, n int) ([]storage.Document, error) {
	documents := w.contents.Load().documents
	var list []storage.Document
	for _, key := range slices.Sorted(maps.Keys(documents)) {
		if key >= string(from) && (to == nil || key < string(to)) && len(list) < n {
			list = append(list, cloneDocument(documents[key]))
		}
	}
	return list, nil
}
