package segment

import (
	"sort"
	"sync"
)

const (
	// chunkSize is the unit in which a fast-growing segment allocates memory.
	chunkSize = 128 << 10
	// chunkRoom is the part of a chunk that holds entries. The rest is for padding a write.
	chunkRoom = chunkSize - Page
)

// chunk buffers contiguous entries of a segment. No entry spans two chunks.
type chunk struct {
	from  uint32 // offset in the segment
	bytes []byte
}

// chunks buffer a contiguous part of a segment.
type chunks []chunk

// pool holds unused buffers of chunkSize.
var pool = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// allocate returns an empty buffer for at least n bytes.
func allocate(n int) []byte {
	switch {
	case n > chunkRoom:
		return make([]byte, 0, n+Page)
	case n > chunkSize/4:
		return pool.Get().(*[chunkSize]byte)[:0]
	default:
		return make([]byte, 0, n)
	}
}

// free recycles a buffer that has no readers left.
func free(b []byte) {
	if cap(b) == chunkSize {
		pool.Put((*[chunkSize]byte)(b[:chunkSize]))
	}
}

// extend appends space for n bytes, which begin at the segment offset at. The first chunk grows gradually, unless fast
// is set.
func (c *chunks) extend(at uint32, n int, fast bool) []byte {
	last := len(*c) - 1
	if last < 0 || len((*c)[last].bytes)+n > chunkRoom {
		size := n
		if fast || last >= 0 {
			size = max(n, chunkRoom)
		}
		*c = append(*c, chunk{from: at, bytes: allocate(size)})
		last++
	}
	return (*c)[last].extend(n)
}

func (c *chunk) extend(n int) []byte {
	start := len(c.bytes)
	if start+n > cap(c.bytes) {
		larger := append(allocate(max(start+n, min(2*start, chunkRoom))), c.bytes...)
		free(c.bytes)
		c.bytes = larger
	}
	c.bytes = c.bytes[:start+n]
	return c.bytes[start:]
}

// shorten removes the last n bytes.
func (c chunks) shorten(n int) {
	last := &c[len(c)-1]
	last.bytes = last.bytes[:len(last.bytes)-n]
}

// size returns the number of buffered bytes.
func (c chunks) size() int {
	if len(c) == 0 {
		return 0
	}
	last := c[len(c)-1]
	return int(last.from-c[0].from) + len(last.bytes)
}

// has reports whether the chunks hold a record. The record must not lie after them.
func (c chunks) has(p Place) bool { return len(c) > 0 && p.From >= c[0].from }

// at returns the bytes of a record that the chunks hold.
func (c chunks) at(p Place) []byte {
	in := c[sort.Search(len(c), func(i int) bool { return c[i].from > p.From })-1]
	return in.bytes[p.From-in.from : p.To-in.from : p.To-in.from]
}

func (c chunks) free() {
	for i := range c {
		free(c[i].bytes)
	}
}
