package backupstream

import (
	"bytes"
	"cmp"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
)

// chunk is a run of records in a file.
type chunk struct {
	storage.Range
	offset   int64
	size     int
	checksum uint32
}

// log is the chunks of a log in a backup, and the changes since. Records below First are removed.
type log struct {
	storage.LogInfo
	file     io.ReaderAt
	chunks   []chunk          // ascending; a truncation lowers the end of the last one
	appended []storage.Record // they follow the chunks
	removed  map[uint64]bool

	cachedOffset int64
	cached       []storage.Record // of the chunk that was read last; may be nil
}

var errChanged = errors.New("the backup has changed while it was read")

// run returns the records of a chunk. The index after the last chunk stands for the appended records.
func (l *log) run(index int) ([]storage.Record, error) {
	if index == len(l.chunks) {
		return l.appended, nil
	}
	c := l.chunks[index]
	if l.cached == nil || l.cachedOffset != c.offset {
		encoded := make([]byte, c.size)
		if n, err := l.file.ReadAt(encoded, c.offset); n < c.size {
			return nil, err
		}
		records, err := transfer.DecodeRecords(encoded)
		if err != nil || crc32.ChecksumIEEE(encoded) != c.checksum {
			return nil, errChanged
		}
		l.cached = records
		l.cachedOffset = c.offset
	}
	return within(l.cached, c.Range), nil
}

func within(records []storage.Record, r storage.Range) []storage.Record {
	compare := func(record storage.Record, seq uint64) int { return cmp.Compare(record.Seq, seq) }
	start, _ := slices.BinarySearchFunc(records, r.First, compare)
	end, found := slices.BinarySearchFunc(records, r.Last, compare)
	if found {
		end++
	}
	return records[start:max(start, end)]
}

// runOf returns the index of the first run that does not end below a sequence.
func (l *log) runOf(seq uint64) int {
	compare := func(c chunk, seq uint64) int { return cmp.Compare(c.Last, seq) }
	index, _ := slices.BinarySearchFunc(l.chunks, seq, compare)
	return index
}

// each visits the records of a range until visit returns false.
func (l *log) each(r storage.Range, reverse bool, visit func(*storage.Record) bool) error {
	r.First = max(r.First, l.First)
	first, last := l.runOf(r.First), l.runOf(r.Last)
	for step := range last - first + 1 {
		index, inOrder := first+step, slices.All[[]storage.Record]
		if reverse {
			index = last - step
			inOrder = slices.Backward
		}
		records, err := l.run(index)
		if err != nil {
			return err
		}
		records = within(records, r)
		for i := range inOrder(records) {
			if !l.removed[records[i].Seq] && !visit(&records[i]) {
				return nil
			}
		}
	}
	return nil
}

// read fills a page.
func (l *log) read(q *storage.Query, f *storage.Frame) error {
	const defaultPageBytes = 1 << 20
	size := 0
	// add reports false if the page is full. next is where the query then continues.
	add := func(r *storage.Record, next uint64) bool {
		size += r.Size() + 1
		isFull := len(f.Records) == q.MaxRecords || size > cmp.Or(q.MaxBytes, defaultPageBytes)
		if isFull && len(f.Records) > 0 {
			f.More = true
			f.Next = next
			return false
		}
		r.Sum = storage.RecordSum(r)
		f.Add(r, q.Fields)
		return true
	}
	if len(q.Seqs) == 0 {
		all := storage.Range{First: q.From, Last: cmp.Or(q.To, l.Last)}
		return l.each(all, q.Reverse, func(r *storage.Record) bool { return add(r, r.Seq) })
	}
	for i, seq := range q.Seqs {
		err := l.each(storage.Range{First: seq, Last: seq}, false, func(r *storage.Record) bool {
			return add(r, uint64(i))
		})
		if err != nil || f.More {
			return err
		}
	}
	return nil
}

func (l *log) append(records []storage.Record) error {
	for _, r := range records {
		if r.Seq <= l.Last {
			return storage.ErrSequence
		}
		if l.Count == 0 {
			l.First = r.Seq
		}
		l.Last = r.Seq
		l.Count++
		l.Bytes += uint64(r.Size())
		l.appended = append(l.appended, storage.Record{
			Seq: r.Seq, Time: r.Time,
			Subject: bytes.Clone(r.Subject), Header: bytes.Clone(r.Header), Payload: bytes.Clone(r.Payload),
		})
	}
	return nil
}

// uncount takes the records of a range out of the totals, and passes each sequence to hide.
func (l *log) uncount(r storage.Range, hide func(seq uint64)) error {
	return l.each(r, false, func(record *storage.Record) bool {
		l.Count--
		l.Bytes -= uint64(record.Size())
		hide(record.Seq)
		return true
	})
}

func (l *log) remove(r storage.Range) error {
	if r.First <= l.First {
		return l.truncateBefore(min(r.Last, l.Last) + 1)
	}
	return l.uncount(r, func(seq uint64) { l.removed[seq] = true })
}

func (l *log) truncateBefore(seq uint64) error {
	if seq <= l.First {
		return nil
	}
	if err := l.uncount(storage.Range{Last: seq - 1}, func(uint64) {}); err != nil {
		return err
	}
	l.Last = max(l.Last, seq-1)
	first := l.Last + 1
	err := l.each(storage.Range{First: seq, Last: l.Last}, false, func(r *storage.Record) bool {
		first = r.Seq
		return false
	})
	l.First = first
	return err
}

func (l *log) truncateAfter(seq uint64) error {
	if seq >= l.Last {
		return nil
	}
	if err := l.uncount(storage.Range{First: seq + 1, Last: l.Last}, func(uint64) {}); err != nil {
		return err
	}
	l.Last = seq
	l.appended = within(l.appended, storage.Range{Last: seq})
	l.chunks = slices.DeleteFunc(l.chunks, func(c chunk) bool { return c.First > seq })
	if n := len(l.chunks); n > 0 {
		l.chunks[n-1].Last = min(l.chunks[n-1].Last, seq)
	}
	maps.DeleteFunc(l.removed, func(removed uint64, _ bool) bool { return removed > seq })
	if l.Count == 0 {
		l.First = seq + 1
	}
	return nil
}
