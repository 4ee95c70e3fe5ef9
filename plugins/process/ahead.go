package process

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

// readAhead prefetches pages for sequential readers. From a reader's third page on, each page is requested before it is
// needed.
type readAhead struct {
	fetching wait.Group // running prefetches

	mu    sync.Mutex // guards pages
	pages map[pageKey]*page
}

// maxAhead limits the readers for which a page is kept.
const maxAhead = 16

// pageKey identifies the next query of a sequential reader.
type pageKey struct {
	log            storage.LogID
	from, to       uint64
	fields         storage.Fields
	records, bytes int
}

// page is the expected next page of a reader.
type page struct {
	frame   storage.Frame
	err     error
	fetched chan struct{} // closed when the frame is ready; nil if it is not prefetched
}

// pageKeyOf reports false for a query that is not a sequential scan.
func pageKeyOf(q *storage.Query) (pageKey, bool) {
	return pageKey{q.Log, q.From, q.To, q.Fields, q.MaxRecords, q.MaxBytes}, !q.Reverse && len(q.Seqs) == 0 &&
		len(q.Subjects) == 0
}

func (s *pageKey) query() *storage.Query {
	return &storage.Query{
		Log: s.log, From: s.from, To: s.to, Fields: s.fields, MaxRecords: s.records, MaxBytes: s.bytes,
	}
}

// take removes and returns the page for a key, or nil.
func (a *readAhead) take(s pageKey) *page {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.pages[s]
	delete(a.pages, s)
	return p
}

// expect records the expected next page, and prefetches it if read is not nil.
func (a *readAhead) expect(s pageKey, p *page, read func(*storage.Query, *storage.Frame) error) {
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
		a.pages = make(map[pageKey]*page)
	}
	a.pages[s] = p
}

// changed drops the pages of logs that a batch has changed other than by appending. It is called before the batch is
// reported as done.
func (a *readAhead) changed(batch *storage.Batch) {
	for i := range batch.Ops {
		switch op := &batch.Ops[i]; op.Kind {
		case storage.Drop, storage.Remove, storage.TruncateBefore, storage.TruncateAfter, storage.Repair:
			a.forget(func(s pageKey) bool { return s.log == op.Log })
		}
	}
}

func (a *readAhead) forget(which func(pageKey) bool) {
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
	at, onward := pageKeyOf(q)
	if !onward || storage.UncachedPass(ctx) != nil {
		return s.read(ctx, q, f)
	}
	kept := s.readAhead.take(at)
	follows := kept != nil // the previous page was read in the same way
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
	} else if err := s.read(ctx, q, f); err != nil { // reread the last page: the log may have grown
		return err
	}
	if !f.More {
		return nil
	}
	at.from = f.Next
	if follows {
		s.readAhead.expect(at, &page{frame: kept.frame}, s.fetch)
	} else {
		s.readAhead.expect(at, new(page), nil)
	}
	return nil
}

// fetchTime limits a prefetch. Closing the store waits for it.
const fetchTime = 5 * time.Second

func (s *store) fetch(q *storage.Query, f *storage.Frame) error {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTime)
	defer cancel()
	return s.read(ctx, q, f)
}
