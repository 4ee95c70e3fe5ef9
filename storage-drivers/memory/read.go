package memory

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// pageBytes is the default and maximum size of a page. It bounds how long a reader blocks a writer.
const pageBytes = 256 << 10

// page is a page being filled.
type page struct {
	q     *storage.Query
	f     *storage.Frame
	bytes int
}

// Read implements [storage.Store].
func (s *store) Read(_ context.Context, q *storage.Query, f *storage.Frame) error {
	f.Reset()
	p := page{q: q, f: f}
	s.mu.RLock()
	defer s.mu.RUnlock()
	l := s.logs[q.Log]
	switch {
	case l == nil:
		return storage.ErrNoLog
	case len(q.Seqs) > 0:
		p.list(l)
	case q.Reverse:
		p.down(l)
	default:
		p.up(l)
	}
	return nil
}

// add adds a record to the page, and reports false if that is full.
func (p *page) add(r *storage.Record) bool {
	limit := p.q.MaxBytes
	if limit <= 0 || limit > pageBytes {
		limit = pageBytes
	}
	p.bytes += r.Size()
	if n := len(p.f.Records); n > 0 && (n == p.q.MaxRecords || p.bytes > limit) {
		return false
	}
	p.f.Add(r, p.q.Fields)
	return true
}

// more records where the next page begins.
func (p *page) more(next uint64) { p.f.More, p.f.Next = true, next }

func (p *page) up(l *log) {
	for n := l.chunkOf(p.q.From); n < len(l.chunks); n++ {
		c := l.chunks[n]
		for i := c.next(c.search(p.q.From)); i < c.count; i = c.next(i + 1) {
			r := c.record(i)
			if p.q.To != 0 && r.Seq > p.q.To {
				return
			}
			if !p.add(&r) {
				p.more(r.Seq)
				return
			}
		}
	}
}

func (p *page) down(l *log) {
	to := p.q.To
	if to == 0 || to > l.last {
		to = l.last
	}
	for n := min(l.chunkOf(to), len(l.chunks)-1); n >= 0; n-- {
		c := l.chunks[n]
		i := c.search(to)
		if i == c.count || c.seq(i) > to {
			i--
		}
		for i = c.previous(i); i >= 0; i = c.previous(i - 1) {
			r := c.record(i)
			if r.Seq < p.q.From {
				return
			}
			if !p.add(&r) {
				p.more(r.Seq)
				return
			}
		}
	}
}

func (p *page) list(l *log) {
	for n, seq := range p.q.Seqs {
		at := l.chunkOf(seq)
		if at == len(l.chunks) {
			continue
		}
		c := l.chunks[at]
		i := c.search(seq)
		if c.seq(i) != seq || !c.isLive(i) {
			continue
		}
		if r := c.record(i); !p.add(&r) {
			p.more(uint64(n))
			return
		}
	}
}
