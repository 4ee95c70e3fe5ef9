package process

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// ahead are the pages behind those that were read last. Whoever reads a log from one end to the other does not wait for each
// page: the one behind the second, and every one after it, is asked for before it is wanted.
type ahead struct {
	fetching wait.Group // pages that are asked for

	mu    sync.Mutex // guards pages
	pages map[stretch]*page
}

// maxAhead is how many readers have a page kept for them.
const maxAhead = 16

// stretch is what somebody asks for who reads on.
type stretch struct {
	log            storage.LogID
	from, to       uint64
	fields         storage.Fields
	records, bytes int
}

// page is the one that a reader is expected to want next.
type page struct {
	frame   storage.Frame
	err     error
	fetched chan struct{} // closed when the frame is there; nil when nobody has asked for it
}

// stretchOf is false for queries that are not for one record after the other.
func stretchOf(q *storage.Query) (stretch, bool) {
	return stretch{q.Log, q.From, q.To, q.Fields, q.MaxRecords, q.MaxBytes}, !q.Reverse && len(q.Seqs) == 0 && len(q.Subjects) == 0
}

func (s *stretch) query() *storage.Query {
	return &storage.Query{Log: s.log, From: s.from, To: s.to, Fields: s.fields, MaxRecords: s.records, MaxBytes: s.bytes}
}

// take hands out what is kept for a stretch, nil for nothing.
func (a *ahead) take(s stretch) *page {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.pages[s]
	delete(a.pages, s)
	return p
}

// expect keeps a place for the page that is wanted next, and fetches it if read is not nil.
func (a *ahead) expect(s stretch, p *page, read func(*storage.Query, *storage.Frame) error) {
	if read != nil {
		p.fetched = make(chan struct{})
		a.fetching.Go(func() {
			defer close(p.fetched)
			p.err = read(s.query(), &p.frame)
		})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for other := range a.pages {
		if len(a.pages) < maxAhead {
			break
		}
		delete(a.pages, other)
	}
	if a.pages == nil {
		a.pages = make(map[stretch]*page)
	}
	a.pages[s] = p
}

// changed forgets the pages of logs of which a batch has changed more than the end. It is called before anybody hears that it is done.
func (a *ahead) changed(batch *storage.Batch) {
	for i := range batch.Ops {
		switch op := &batch.Ops[i]; op.Kind {
		case storage.Drop, storage.Remove, storage.TruncateBefore, storage.TruncateAfter, storage.Repair:
			a.forget(func(s stretch) bool { return s.log == op.Log })
		}
	}
}

func (a *ahead) forget(which func(stretch) bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s := range a.pages {
		if which(s) {
			delete(a.pages, s)
		}
	}
}

// Read implements storage.Store.
func (s *store) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	at, onward := stretchOf(q)
	if !onward {
		return s.read(ctx, q, f)
	}
	kept := s.ahead.take(at)
	follows := kept != nil // the page before was read in the same way
	if !follows {
		kept = new(page)
	}
	if kept.fetched != nil {
		select {
		case <-kept.fetched:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if kept.fetched != nil && kept.err == nil && kept.frame.More {
		*f, kept.frame = kept.frame, *f
	} else if err := s.read(ctx, q, f); err != nil { // the last page is read when it is wanted: there may be more by now
		return err
	}
	if !f.More {
		return nil
	}
	at.from = f.Next
	if follows {
		s.ahead.expect(at, &page{frame: kept.frame}, s.fetch)
	} else {
		s.ahead.expect(at, new(page), nil)
	}
	return nil
}

// fetchTime is how long a page may take that nobody wants yet. Closing the store waits for it.
const fetchTime = 5 * time.Second

func (s *store) fetch(q *storage.Query, f *storage.Frame) error {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTime)
	defer cancel()
	return s.read(ctx, q, f)
}
