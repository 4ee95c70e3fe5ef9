package memory

import (
	"encoding/binary"
	"sort"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
)

// Sizes of chunks in bytes. A log's first chunks are small, so that a store can have many
// logs; a record that is larger than a chunk has one for itself.
const (
	smallestChunk = 1 << 10
	largestChunk  = 256 << 10
)

const (
	slotSize   = 4 + 4         // index entry: offset, sequence relative to the chunk's first
	headerSize = 8 + 4 + 2 + 4 // time, sum, bytes of subject, bytes of header
	overhead   = slotSize + headerSize
	maxSpan    = 1 << 32 // sequences of a chunk differ by less
)

// chunk is a row of records in one piece of memory. Records are put in from the front, index entries from the
// back. A chunk within a log has at least one live record.
type chunk struct {
	page    []byte
	region  *region  // that the page lies in; nil: in the heap
	used    int      // bytes of records, without index
	first   uint64   // sequence of the first record put in
	count   int      // records put in
	head    int      // index of the first live record; all before it are removed
	removed []uint64 // a bit for each record, nil if none but those before head was removed
	live    int      // records not removed
	taken   int      // bytes of the page that the live ones take, with their index
}

var useRegions = fastpath.Enabled("memory-regions")

func (rs *regions) newChunk(size int) *chunk {
	if useRegions && size == largestChunk {
		if page, r := rs.take(); r != nil {
			return &chunk{page: page, region: r}
		}
	}
	return &chunk{page: make([]byte, size)}
}

// release gives up the memory of a chunk, which nobody uses any more.
func (rs *regions) release(c *chunk) {
	if c.region != nil {
		rs.give(c.page, c.region)
	}
	c.page, c.region = nil, nil
}

// need is how many bytes of a chunk a record takes.
func need(r *storage.Record) int { return overhead + r.Size() }

// size is what the live records count for, see Record.Size.
func (c *chunk) size() int { return c.taken - c.live*overhead }

// free is how many bytes of the page are left.
func (c *chunk) free() int { return len(c.page) - c.used - c.count*slotSize }

// fits tells whether a record that needs so many bytes can be put in.
func (c *chunk) fits(seq uint64, need int) bool {
	return need <= c.free() && (c.count == 0 || seq-c.first < maxSpan)
}

// put adds a record, which must fit. Sequences rise.
func (c *chunk) put(r *storage.Record, need int) {
	if c.count == 0 {
		c.first = r.Seq
	}
	at := c.used
	slot := c.page[len(c.page)-(c.count+1)*slotSize:]
	binary.LittleEndian.PutUint32(slot, uint32(at))
	binary.LittleEndian.PutUint32(slot[4:], uint32(r.Seq-c.first))
	b := c.page[at : at+need-slotSize]
	binary.LittleEndian.PutUint64(b, uint64(r.Time))
	binary.LittleEndian.PutUint32(b[8:], r.Sum)
	binary.LittleEndian.PutUint16(b[12:], uint16(len(r.Subject)))
	binary.LittleEndian.PutUint32(b[14:], uint32(len(r.Header)))
	n := headerSize
	n += copy(b[n:], r.Subject)
	n += copy(b[n:], r.Header)
	copy(b[n:], r.Payload)
	c.used += len(b)
	c.count++
	c.live++
	c.taken += need
	if c.removed != nil && len(c.removed)*64 < c.count {
		c.removed = append(c.removed, 0)
	}
}

// offset is where a record begins; that of the record after the last one is where the last one ends.
func (c *chunk) offset(i int) int {
	if i == c.count {
		return c.used
	}
	return int(binary.LittleEndian.Uint32(c.page[len(c.page)-(i+1)*slotSize:]))
}

func (c *chunk) seq(i int) uint64 {
	return c.first + uint64(binary.LittleEndian.Uint32(c.page[len(c.page)-(i+1)*slotSize+4:]))
}

// last is the sequence of the last record put in, removed or not.
func (c *chunk) last() uint64 { return c.seq(c.count - 1) }

// record is one record, whose slices are the chunk's.
func (c *chunk) record(i int) storage.Record {
	b := c.page[c.offset(i):c.offset(i+1)]
	r := storage.Record{Seq: c.seq(i), Time: int64(binary.LittleEndian.Uint64(b)), Sum: binary.LittleEndian.Uint32(b[8:])}
	subject := headerSize + int(binary.LittleEndian.Uint16(b[12:]))
	header := subject + int(binary.LittleEndian.Uint32(b[14:]))
	r.Subject, r.Header, r.Payload = b[headerSize:subject:subject], b[subject:header:header], b[header:]
	return r
}

// search is the index of the first record, removed or not, whose sequence is at least seq.
func (c *chunk) search(seq uint64) int {
	if seq <= c.first {
		return 0
	}
	// Without gaps the place is known, and it is never further behind.
	most := int(min(seq-c.first, uint64(c.count)))
	if most < c.count && c.seq(most) == seq {
		return most
	}
	return sort.Search(most, func(i int) bool { return c.seq(i) >= seq })
}

func (c *chunk) isLive(i int) bool {
	return i >= c.head && (c.removed == nil || c.removed[i/64]&(1<<(i%64)) == 0)
}

// next is the index of the first live record from i on, or count.
func (c *chunk) next(i int) int {
	i = max(i, c.head)
	for i < c.count && !c.isLive(i) {
		i++
	}
	return i
}

// previous is the index of the last live record up to i, or -1.
func (c *chunk) previous(i int) int {
	for i >= c.head && !c.isLive(i) {
		i--
	}
	if i < c.head {
		return -1
	}
	return i
}

// remove takes out the records from index i up to, but without, j.
func (c *chunk) remove(i, j int) {
	i = max(i, c.head)
	if i >= j {
		return
	}
	if i == c.head && c.removed == nil {
		c.live -= j - i
		c.taken -= c.span(i, j)
		c.head = j
		return
	}
	if c.removed == nil {
		c.removed = make([]uint64, (c.count+63)/64)
	}
	for i = c.next(i); i < j; i = c.next(i + 1) {
		c.removed[i/64] |= 1 << (i % 64)
		c.live--
		c.taken -= c.span(i, i+1)
	}
	c.head = c.next(c.head)
}

// span is how many bytes the records from index i up to, but without, j take with their index.
func (c *chunk) span(i, j int) int { return c.offset(j) - c.offset(i) + (j-i)*slotSize }

// erase overwrites the records from index i up to, but without, j.
func (c *chunk) erase(i, j int) {
	for ; i < j; i++ {
		r := c.record(i)
		clear(r.Subject)
		clear(r.Header)
		clear(r.Payload)
	}
}

// cut takes out the records from index i on, as if they had never been put in.
func (c *chunk) cut(i int) {
	c.remove(i, c.count)
	c.used, c.count = c.offset(i), i
	c.head = min(c.head, i)
	c.removed = c.removed[:min(len(c.removed), (i+63)/64)]
	if rest := i % 64; len(c.removed) > 0 && rest > 0 {
		c.removed[len(c.removed)-1] &= 1<<rest - 1
	}
}

// memory is what the chunk takes.
func (c *chunk) memory() int64 { return int64(chunkOverhead + len(c.page) + 8*cap(c.removed)) }

// chunkOverhead is what a chunk takes besides its page.
const chunkOverhead = 128
