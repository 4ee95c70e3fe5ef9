package store

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/storage"
)

var readsAhead = fastpath.Enabled("read-ahead")

const (
	// maxAheadPages is how many pages a store keeps. A reader needs two.
	maxAheadPages = 16
	// aheadExpiry is the interval of the check that drops each page without a read since the previous check.
	aheadExpiry = time.Second
	// readEnds is the size of the table of the places where reads have ended.
	readEnds = 256
)

// readAhead is a store's reader for sessions. A read that begins where another has ended gets a page of twice the size.
// If its reader goes on, each further page is fetched while the one before is read, so at most a few times as much is
// fetched as is used. It is safe for concurrent use.
type readAhead struct {
	storage.Reader
	ctx    context.Context // of the fetches
	clock  clock.Clock
	memory func() *budget.Server // returns nil if there is no budget
	tasks  wait.Group

	mu       sync.Mutex // guards the fields below, and the pages
	ends     [readEnds]readEnd
	pages    []*aheadPage
	expiring bool // a goroutine drops unused pages
}

// readEnd is the place where a sequential reader would go on.
type readEnd struct {
	place   readPlace
	records int    // in the read before
	to      uint64 // the end of a long query that it goes through; 0 if it asks for one short range after the other
}

// nextPage returns the query for the page that follows. A short range stays short, because a database may read all of
// a range to return its first rows.
func (e readEnd) nextPage() *storage.Query {
	records := min(2*e.records, aheadPageRecords)
	return &storage.Query{
		Log: e.place.log, From: e.place.from, To: cmp.Or(e.to, e.place.from+uint64(records)-1), Fields: e.place.fields,
		MaxRecords: records, MaxBytes: aheadPageBytes,
	}
}

// readPlace is where a read begins, and what it asks for.
type readPlace struct {
	log    storage.LogID
	from   uint64
	fields storage.Fields
}

func (p readPlace) slot() int {
	const spread = 0x9e3779b97f4a7c15
	sum := p.from + binary.LittleEndian.Uint64(p.log[:]) + binary.LittleEndian.Uint64(p.log[8:])
	return int(sum * spread >> 32 % readEnds)
}

// Read implements storage.Reader.
func (a *readAhead) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	isRange := !q.Reverse && len(q.Seqs) == 0 && len(q.Subjects) == 0 && !q.TimesOnly
	if !isRange || storage.UncachedPass(ctx) != nil {
		return a.Reader.Read(ctx, q, f)
	}
	place := readPlace{q.Log, max(q.From, 1), q.Fields}
	if p := a.pageAt(place); p != nil {
		select {
		case <-p.fetched:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if a.readFrom(p, q, f) {
			return nil
		}
		return a.Reader.Read(ctx, q, f) // this also finds out whether an error of the page concerns the query
	}
	if err := a.Reader.Read(ctx, q, f); err != nil {
		return err
	}
	a.noteEnd(place, q, f)
	return nil
}

// noteEnd records where a read from the driver has ended.
func (a *readAhead) noteEnd(place readPlace, q *storage.Query, f *storage.Frame) {
	n, to := len(f.Records), cmp.Or(q.To, storage.MaxSequence)
	if !f.More || to-place.from < aheadPageRecords {
		to = 0
	}
	switch {
	case n == 0 || f.Records[0].Size() > aheadPageBytes:
		return
	case f.More:
		place.from = f.Next
	case f.Records[n-1].Seq == q.To:
		place.from = q.To + 1
	default:
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ends[place.slot()] = readEnd{place, n, to}
}

// pageAt returns the page for a read, or nil. It starts one if the read continues another.
func (a *readAhead) pageAt(place readPlace) *aheadPage {
	a.mu.Lock()
	defer a.mu.Unlock()
	var found *aheadPage
	for _, p := range a.pages {
		if p.covers(place) && (found == nil || p.next == place.from) { // two readers may overlap
			found = p
		}
	}
	if end := &a.ends[place.slot()]; found == nil && end.place == place {
		found = a.startLocked(*end)
		*end = readEnd{}
	}
	return found
}

// readFrom answers a query from a page that has been fetched, and reports whether it could.
func (a *readAhead) readFrom(p *aheadPage, q *storage.Query, f *storage.Frame) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !p.copyTo(q, f) {
		a.dropLocked(p)
		return false
	}
	p.idle = false
	used := p.next > p.valid.Last
	if p.frame.More && (p.eager || used) && !p.continued {
		p.continued = true
		from := p.valid.Last + 1
		next := a.startLocked(readEnd{readPlace{q.Log, from, q.Fields}, p.indexOf(from), p.start.to})
		if next != nil {
			next.eager = true
		}
	}
	if used {
		a.dropLocked(p)
	}
	return true
}

// startLocked begins to fetch the page that follows a read. It returns nil if there is no room.
func (a *readAhead) startLocked(after readEnd) *aheadPage {
	memory := a.memory()
	if len(a.pages) == maxAheadPages || a.ctx.Err() != nil || !memory.ReserveLookahead(aheadPageMemory) {
		return nil
	}
	p := newAheadPage(after, memory)
	a.pages = append(a.pages, p)
	a.tasks.Go(func() { a.fetch(p) })
	if !a.expiring {
		a.expiring = true
		a.tasks.Go(a.expire)
	}
	return p
}

func (a *readAhead) fetch(p *aheadPage) {
	q, f := p.start.nextPage(), aheadFrames.Get().(*storage.Frame)
	err := a.Reader.Read(a.ctx, q, f)
	a.mu.Lock()
	defer a.mu.Unlock()
	defer close(p.fetched)
	p.frame = f
	if err != nil || len(f.Records) == 0 || f.Records[0].Size() > aheadPageMemory {
		a.dropLocked(p)
		return
	}
	last := f.Records[len(f.Records)-1].Seq
	p.valid.Last = min(p.valid.Last, last)
	f.More = f.More || p.start.to == 0 && last == q.To
}

// dropLocked frees a page that has been fetched, unless that has happened.
func (a *readAhead) dropLocked(p *aheadPage) {
	if i := slices.Index(a.pages, p); i >= 0 {
		a.pages = slices.Delete(a.pages, i, i+1)
		p.free()
	}
}

// expire drops the pages whose readers have stopped, until there are no pages or the store closes.
func (a *readAhead) expire() {
	for wait.SleepOn(a.ctx, a.clock, aheadExpiry) {
		left := a.dropIdle()
		if left == 0 {
			return
		}
	}
}

// dropIdle drops the pages that have not been read since the last call, and returns how many are left.
func (a *readAhead) dropIdle() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range slices.Clone(a.pages) {
		if p.idle {
			a.dropLocked(p)
		}
		p.idle = p.frame != nil
	}
	a.expiring = len(a.pages) > 0
	return len(a.pages)
}

// exclude keeps the pages from serving what a batch may have changed. It follows the driver's callback, so later
// fetches see the change, and it precedes the session's. a may be nil.
func (a *readAhead) exclude(ops []storage.Op) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.pages {
		for i := range ops {
			p.excludeChanges(&ops[i])
		}
	}
}

// excludeAll follows the reopening of the driver's store, which may have lost batches. a may be nil.
func (a *readAhead) excludeAll() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.pages {
		p.exclude(wholeLog)
	}
}

// close waits for the fetches, whose context has ended, and frees the pages. a may be nil.
func (a *readAhead) close() {
	if a == nil {
		return
	}
	a.mu.Lock() // a fetch that has passed its check of the context is then among the tasks
	pages := slices.Clone(a.pages)
	a.mu.Unlock()
	a.tasks.Wait()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range pages {
		a.dropLocked(p)
	}
}
