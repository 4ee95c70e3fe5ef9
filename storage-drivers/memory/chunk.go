package memory

import (
	"encoding/binary"
	"sort"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
)

// Sizes of chunks in bytes. A log's first chunks are small, so that a store can have many logs. A record that is larger
// than a chunk gets its own.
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

// chunk is a slotted page: records are added from the front, and index entries from the back. A chunk in a log has at
// least one live record.
type chunk struct {
	page    []byte
	region  *region  // holds the page; nil if that is on the heap
	used    int      // bytes of records, without index
	first   uint64   // sequence of the first record added
	count   int      // records added
	head    int      // index of the first live record; all before it are removed
	removed []uint64 // a bit for each record, nil if none but those before head was removed
	live    int      // records not removed
	taken   int      // bytes of the live records, with their index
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

// release frees the memory of an unused chunk.
func (rs *regions) release(c *chunk) {
	if c.region != nil {
		rs.give(c.page, c.region)
	}
	c.page, c.region = nil, nil
}

// need returns the bytes that a record takes in a chunk.
func need(r *storage.Record) int { return overhead + r.Size() }

// size returns the total Record.Size of the live records.
func (c *chunk) size() int { return c.taken - c.live*overhead }

// free returns the unused bytes of the page.
func (c *chunk) free() int { return len(c.page) - c.used - c.count*slotSize }

// fits reports whether a record that needs so many bytes can be added.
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

// offset returns the start of record i, or the end of the last record for i == count.
func (c *chunk) offset(i int) int {
	if i == c.count {
		return c.used
	}
	return int(binary.LittleEndian.Uint32(c.page[len(c.page)-(i+1)*slotSize:]))
}

func (c *chunk) seq(i int) uint64 {
	return c.first + uint64(binary.LittleEndian.Uint32(c.page[len(c.page)-(i+1)*slotSize+4:]))
}

// last returns the sequence of the last record added, removed or not.
func (c *chunk) last() uint64 { return c.seq(c.count - 1) }

// record returns record i. Its slices point into the chunk.
func (c *chunk) record(i int) storage.Record {
	b := c.page[c.offset(i):c.offset(i+1)]
	r := storage.Record{
		Seq: c.seq(i), Time: int64(binary.LittleEndian.Uint64(b)), Sum: binary.LittleEndian.Uint32(b[8:]),
	}
	subject := headerSize + int(binary.LittleEndian.Uint16(b[12:]))
	header := subject + int(binary.LittleEndian.Uint32(b[14:]))
	r.Subject = b[headerSize:subject:subject]
	r.Header = b[subject:header:header]
	r.Payload = b[header:]
	return r
}

// search returns the index of the first record, removed or not, whose sequence is at least seq.
func (c *chunk) search(seq uint64) int {
	if seq <= c.first {
		return 0
	}
	// Without gaps the index follows from the sequence. With gaps that is an upper bound.
	limit := int(min(seq-c.first, uint64(c.count)))
	if limit < c.count && c.seq(limit) == seq {
		return limit
	}
	return sort.Search(limit, func(i int) bool { return c.seq(i) >= seq })
}

func (c *chunk) isLive(i int) bool {
	return i >= c.head && (c.removed == nil || c.removed[i/64]&(1<<(i%64)) == 0)
}

// next returns the index of the first live record at or after i, or count.
func (c *chunk) next(i int) int {
	i = max(i, c.head)
	for i < c.count && !c.isLive(i) {
		i++
	}
	return i
}

// previous returns the index of the last live record at or before i, or -1.
func (c *chunk) previous(i int) int {
	for i >= c.head && !c.isLive(i) {
		i--
	}
	if i < c.head {
		return -1
	}
	return i
}

// remove removes the records in [i, j).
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

// span returns the bytes of the records in [i, j), with their index.
func (c *chunk) span(i, j int) int { return c.offset(j) - c.offset(i) + (j-i)*slotSize }

// erase overwrites the records in [i, j).
func (c *chunk) erase(i, j int) {
	for ; i < j; i++ {
		r := c.record(i)
		clear(r.Subject)
		clear(r.Header)
		clear(r.Payload)
	}
}

// cut truncates the chunk to its first i records.
func (c *chunk) cut(i int) {
	c.remove(i, c.count)
	c.used, c.count = c.offset(i), i
	c.head = min(c.head, i)
	c.removed = c.removed[:min(len(c.removed), (i+63)/64)]
	if rest := i % 64; len(c.removed) > 0 && rest > 0 {
		c.removed[len(c.removed)-1] &= 1<<rest - 1
	}
}

// memory returns the chunk's memory usage.
func (c *chunk) memory() int64 { return int64(chunkOverhead + len(c.page) + 8*cap(c.removed)) }

// chunkOverhead is the size of a chunk without its page.
const chunkOverhead = 128
