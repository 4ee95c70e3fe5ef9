package index

import (
	"cmp"
	"errors"
	"slices"
)

// Pins keeps some pages in memory, whatever the budget. The zero value has none. Like the index, it is guarded by the
// stream's lock.
type Pins struct{ pages []*block }

func (p *Pins) add(b *block, t *table) {
	b.pin(t)
	p.pages = append(p.pages, b)
}

// Release leaves the pages to the cache again.
func (p *Pins) Release() {
	for _, b := range p.pages {
		b.pins--
		if b.pins == 0 {
			b.resident = nil
		}
	}
	p.pages = nil
}

// pin makes a table the rows of a page, until the pin is released.
func (b *block) pin(t *table) {
	b.resident = t
	b.pins++
}

// Request is a page that a query needs.
type Request struct {
	block  *block
	table  *table
	totals Totals
	maxID  SubjectID
}

// maxMisses bounds the pages that one probe reports.
const maxMisses = 64

var errNotLoaded = errors.New("page is not loaded")

func (r *rows) noteMiss(b *block) {
	r.err = errNotLoaded
	if r.missed == nil {
		r.missed = make(map[*block]bool)
	}
	if len(r.missed) < maxMisses {
		r.missed[b] = true
	}
}

// Probe runs a query without loading pages, and returns some of those that it has missed, in order. The query must not
// change the index. Its results are void unless it has missed none.
func (x *Index) Probe(query func()) []Request {
	r := &x.rows
	if r.err != nil {
		return nil
	}
	r.probing = true
	query()
	var requests []Request
	for b := range r.missed {
		requests = append(requests, Request{block: b})
	}
	slices.SortFunc(requests, func(a, b Request) int { return cmp.Compare(a.First(), b.First()) })
	r.probing = false
	r.missed, r.err = nil, nil
	return requests
}

// First returns the sequence at which the page starts.
func (q *Request) First() uint64 { return q.block.base }

// Read reads the page from its source. Unlike all other methods, it may be called without the stream's lock.
func (q *Request) Read() error {
	page, err := q.block.extent.source.Page(int(q.block.number))
	if err != nil {
		return err
	}
	return q.decode(page)
}

// Install caches and pins the page of a request, if the index still needs it. It returns false if the page is damaged
// or was not read. A query that is no probe then rebuilds it.
func (x *Index) Install(q *Request, pins *Pins) bool {
	b := q.block
	if b.Messages == 0 {
		return true
	}
	t := cmp.Or(b.resident, b.cached.Get()) // another query may have loaded it meanwhile
	if t == nil && (q.table == nil || x.rows.install(q) != nil) {
		return false
	}
	pins.add(b, cmp.Or(t, q.table))
	return true
}

// NeedRange makes a probe miss the pages with sequences in [first, last] that are not in memory. Outside a probe it
// does nothing.
func (x *Index) NeedRange(first, last uint64) {
	r := &x.rows
	if !r.probing || first > r.pagedTo {
		return
	}
	for at := max(r.locate(first), 0); at < len(r.blocks) && r.blocks[at].base <= min(last, r.pagedTo); at++ {
		r.start(at)
	}
}

// NeedRemoveBefore is NeedRange for the pages that RemoveBefore uses if subjects are few. It is for probes only.
func (x *Index) NeedRemoveBefore(end uint64) {
	r := &x.rows
	switch n := r.rank(end); {
	case r.err != nil || n == x.Len():
	case x.cutsChains(n, end):
		x.NeedRange(end-1, x.ExtentEnd(end))
	default:
		x.NeedRange(0, end)
	}
}

// PageCounter counts the pages that a series of sequences passes through. The zero value has seen none.
type PageCounter struct {
	Pages       int
	first, last uint64 // the range of the current page
}

// Add counts the page of a message, and returns true, unless the message is in the current page or in none.
func (c *PageCounter) Add(x *Index, seq uint64) bool {
	r := &x.rows
	if seq > r.pagedTo || seq >= c.first && seq <= c.last || len(r.blocks) == 0 {
		return false
	}
	at := r.locate(seq)
	c.first, c.last = r.blocks[at].base, r.pagedTo
	if at+1 < len(r.blocks) {
		c.last = r.blocks[at+1].base - 1
	}
	c.Pages++
	return true
}
