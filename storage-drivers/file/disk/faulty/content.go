package faulty

import (
	"hash/maphash"
	"sync/atomic"
)

// The units of disks and caches. A write is torn at a multiple of one of them.
const (
	sectorSize = 512
	pageSize   = 4096
)

// page is a page of a file. While several contents share it, it is immutable.
type page struct {
	owner *content      // the only content that has the page; nil if it is shared
	sum   atomic.Uint64 // cached digest of a shared page; 0 if unknown
	data  [pageSize]byte
}

var digestSeed = maphash.MakeSeed()

// digest returns a checksum of the page's bytes.
func (p *page) digest() uint64 {
	if sum := p.sum.Load(); sum != 0 {
		return sum
	}
	sum := maphash.Bytes(digestSeed, p.data[:])
	if p.owner == nil {
		p.sum.Store(sum)
	}
	return sum
}

// content is the data of a file. Copies share pages until one of them is written.
type content struct {
	size  int64
	pages []*page // nil is a hole: zeros that take no space
}

// share returns a copy-on-write copy.
func (c *content) share() *content {
	copied := &content{size: c.size, pages: make([]*page, len(c.pages))}
	for i := range c.pages {
		copied.pages[i] = c.sharePage(i)
	}
	return copied
}

// sharePage marks a page as shared and returns it.
func (c *content) sharePage(i int) *page {
	if i >= len(c.pages) {
		return nil
	}
	p := c.pages[i]
	if p != nil && p.owner != nil {
		p.owner = nil
	}
	return p
}

// own returns a page that may be changed.
func (c *content) own(i int) *page {
	for i >= len(c.pages) {
		c.pages = append(c.pages, nil)
	}
	switch p := c.pages[i]; {
	case p == nil:
		c.pages[i] = &page{owner: c}
	case p.owner != c:
		c.pages[i] = &page{owner: c, data: p.data}
	}
	return c.pages[i]
}

// put writes bytes without changing the size. Bytes beyond the size are invisible until it grows.
func (c *content) put(data []byte, off int64) {
	for len(data) > 0 {
		n := copy(c.own(int(off / pageSize)).data[off%pageSize:], data)
		data = data[n:]
		off += int64(n)
	}
}

// read is io.ReaderAt without its error.
func (c *content) read(data []byte, off int64) int {
	if off >= c.size {
		return 0
	}
	data = data[:min(int64(len(data)), c.size-off)]
	for rest := data; len(rest) > 0; {
		at, inside := int(off/pageSize), off%pageSize
		n := min(len(rest), int(pageSize-inside))
		if at < len(c.pages) && c.pages[at] != nil {
			copy(rest[:n], c.pages[at].data[inside:])
		} else {
			clear(rest[:n])
		}
		rest = rest[n:]
		off += int64(n)
	}
	return len(data)
}

// resize sets the size, and discards the data beyond it.
func (c *content) resize(size int64) {
	c.size = size
	whole := int((size + pageSize - 1) / pageSize)
	if whole < len(c.pages) {
		clear(c.pages[whole:])
		c.pages = c.pages[:whole]
	}
	if inside := size % pageSize; inside > 0 && whole == len(c.pages) && c.pages[whole-1] != nil {
		clear(c.own(whole - 1).data[inside:])
	}
}

// allocated returns the number of allocated pages in a byte range.
func (c *content) allocated(from, to int64) int {
	n := 0
	for i := from / pageSize; i <= (to-1)/pageSize && i < int64(len(c.pages)); i++ {
		if c.pages[i] != nil {
			n++
		}
	}
	return n
}
