package memory

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
)

// log is one log. The store's lock guards it.
type log struct {
	label   string
	regions *regions // the store's
	last    uint64
	count   int   // live records
	bytes   int   // their total size
	memory  int64 // memory of the chunks
	chunks  []*chunk
}

// logOverhead is the size of a log without its chunks and label.
const logOverhead = 256

// room returns the additional memory for records that need so many bytes.
func (l *log) room(need int) int64 {
	if n := len(l.chunks); n > 0 {
		if need <= l.chunks[n-1].free() {
			return 0
		}
	}
	return int64(chunkOverhead + max(need, l.chunkSize()))
}

// chunkSize returns the size of the log's next chunk, which grows with the log.
func (l *log) chunkSize() int {
	return min(max(l.bytes, smallestChunk), largestChunk)
}

// append adds records, whose sequences have been checked.
func (l *log) append(records []storage.Record) {
	var c *chunk
	if n := len(l.chunks); n > 0 {
		c = l.chunks[n-1]
	}
	for i := range records {
		r := &records[i]
		n := need(r)
		if c == nil || !c.fits(r.Seq, n) {
			c = l.grow(records[i:], n)
		}
		before := cap(c.removed)
		c.put(r, n)
		l.memory += int64(8 * (cap(c.removed) - before))
		l.count++
		l.bytes += r.Size()
	}
	l.last = records[len(records)-1].Seq
}

// grow adds a chunk for records, of which the first needs n bytes.
func (l *log) grow(records []storage.Record, n int) *chunk {
	size := max(n, l.chunkSize())
	for wanted, i := n, 1; i < len(records) && size < largestChunk; i++ {
		wanted += need(&records[i])
		if wanted > size {
			size = min(wanted, largestChunk)
		}
	}
	c := l.regions.newChunk(size)
	l.chunks = append(l.chunks, c)
	l.memory += c.memory()
	return c
}

// chunkOf returns the index of the first chunk that has a record at seq or above.
func (l *log) chunkOf(seq uint64) int {
	return sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].last() >= seq })
}

// change applies a change to one chunk and updates the log's totals.
func (l *log) change(c *chunk, change func()) {
	count := c.live
	bytes := c.size()
	memory := c.memory()
	change()
	l.count += c.live - count
	l.bytes += c.size() - bytes
	l.memory += c.memory() - memory
}

// remove removes the records of a range.
func (l *log) remove(r storage.Range, erase bool) {
	begin := l.chunkOf(r.First)
	end := begin
	for ; end < len(l.chunks) && l.chunks[end].first <= r.Last; end++ {
		c := l.chunks[end]
		i, j := c.search(r.First), c.count
		if r.Last < c.last() {
			j = c.search(r.Last + 1)
		}
		if erase {
			c.erase(i, j)
		}
		l.change(c, func() { c.remove(i, j) })
	}
	l.tidy(begin, end, 2)
}

// truncateBefore removes all records below seq.
func (l *log) truncateBefore(seq uint64) {
	whole := l.chunkOf(seq)
	l.drop(0, whole)
	if len(l.chunks) > 0 && l.chunks[0].first < seq {
		c := l.chunks[0]
		l.change(c, func() { c.remove(0, c.search(seq)) })
		l.tidy(0, 1, 8) // repack late: further truncations will probably free the whole chunk
	}
	if seq > 0 {
		l.last = max(l.last, seq-1)
	}
}

// truncateAfter removes all records above seq, whose sequences may be used again.
func (l *log) truncateAfter(seq uint64) {
	if seq >= l.last {
		return
	}
	l.last = seq
	i := l.chunkOf(seq + 1)
	if i == len(l.chunks) {
		return
	}
	c := l.chunks[i]
	l.drop(i+1, len(l.chunks))
	if at := c.search(seq + 1); at > 0 {
		l.change(c, func() { c.cut(at) })
	} else {
		l.drop(i, i+1)
		return
	}
	l.tidy(i, i+1, 2)
}

// drop frees the chunks in [begin, end).
func (l *log) drop(begin, end int) {
	for _, c := range l.chunks[begin:end] {
		l.count -= c.live
		l.bytes -= c.size()
		l.memory -= c.memory()
		l.regions.release(c)
	}
	l.chunks = slices.Delete(l.chunks, begin, end)
}

// tidy frees the empty chunks in [begin, end), and repacks those with less than 1/one of their bytes live.
func (l *log) tidy(begin, end, one int) {
	for i := end - 1; i >= begin; i-- {
		switch c := l.chunks[i]; {
		case c.live == 0:
			l.drop(i, i+1)
		case len(c.page) > smallestChunk && c.taken < (len(c.page)-c.free())/one:
			i = l.pack(i)
		}
	}
}

// pack copies the live records of a chunk into a new one of exactly their size. It merges preceding chunks that are not
// much larger, so that scattered records do not each keep a chunk. It returns the index of the new chunk.
func (l *log) pack(last int) int {
	first, size := last, l.chunks[last].taken
	for first > 0 && l.chunks[first-1].taken <= 2*size && size+l.chunks[first-1].taken <= largestChunk &&
		l.chunks[last].last()-l.chunks[first-1].first < maxSpan {
		first--
		size += l.chunks[first].taken
	}
	packed := l.regions.newChunk(size)
	for _, c := range l.chunks[first : last+1] {
		for i := c.head; i < c.count; i = c.next(i + 1) {
			r := c.record(i)
			packed.put(&r, need(&r))
		}
		l.memory -= c.memory()
		clear(c.page) // leaves no old copy for a later erasure to miss
		l.regions.release(c)
	}
	l.memory += packed.memory()
	l.chunks = slices.Replace(l.chunks, first, last+1, packed)
	return first
}

// state returns the log's state for a listing.
func (l *log) state() storage.LogState {
	s := storage.LogState{First: l.last + 1, Last: l.last, Count: uint64(l.count), Bytes: uint64(l.bytes)}
	if len(l.chunks) > 0 {
		s.First = l.chunks[0].seq(l.chunks[0].head)
	}
	return s
}
