package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/cache"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/commit"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// groupMessages is the number of messages at which a group's read is full. The store limits its bytes.
	groupMessages = 512
	// groupCopyBytes is the size at which a group stops copying uncommitted messages.
	groupCopyBytes = 256 << 10
)

// GetGroup runs several lookups with shared reads of the store, and holds one page at a time. Each result shows the
// stream at the group's creation or later. It is not safe for concurrent use. Internal use: only the server's frontends
// need it.
type GetGroup struct {
	reader    *reader
	gets      []plannedGet
	lateFinds uint64 // of the reader, when the plans were last checked

	page     storage.Frame
	inPage   map[uint64]*storage.Record // nil for a message that the read has not returned
	from, to int                        // page was read for gets[from:to]
}

// plannedGet is a lookup with what the index has found for it.
type plannedGet struct {
	lookup  *Lookup
	planned bool // otherwise it runs alone, and so gets an error of its own
	seqs    []uint64
	result  LookupResult
	visible commit.Waiter
	values  *cache.Values
	walkStep

	generation, lastExplicit uint64 // of the reader and the writer
}

// NewGetGroup finds the messages of some lookups, without waiting for the store. A nil lookup only takes up its index.
func NewGetGroup(s *Stream, lookups []*Lookup) *GetGroup {
	g := &GetGroup{reader: &s.reader, gets: make([]plannedGet, len(lookups)), lateFinds: s.reader.lateFinds.Load()}
	room := groupCopyBytes
	for i, q := range lookups {
		p := &g.gets[i]
		p.lookup = q
		if q != nil && q.Since.IsZero() && q.Before.IsZero() {
			room -= g.plan(p, room > 0)
		}
	}
	return g
}

// plan returns the bytes that it has copied.
func (g *GetGroup) plan(p *plannedGet, mayCopy bool) (copied int) {
	r, s := g.reader, g.reader.stream
	q := *p.lookup
	q.Now = true
	s.mu.Lock()
	defer s.mu.Unlock()
	seqs, result, err := r.findLocked(&q)
	if err != nil {
		return 0
	}
	*p = plannedGet{
		lookup: p.lookup, planned: true, seqs: seqs, result: result,
		visible: r.watchVisibleLocked(seqs), values: r.valuesLocked(&q, seqs),
		generation: r.generation, lastExplicit: s.writer.lastExplicit,
	}
	p.walkStep = r.stepLocked(&q, seqs, p.values, groupMessages/len(g.gets)-1)
	if p.record == nil && mayCopy {
		p.record = r.cloneUncommittedLocked(seqs)
	}
	if p.record != nil {
		return p.record.Size()
	}
	if p.values != nil {
		p.record = p.values.Find(seqs[0])
	}
	return 0
}

// Prefetch does the read that the first Get would wait for.
func (g *GetGroup) Prefetch(ctx context.Context) { g.read(ctx, 0) }

// read reads one page for the lookups from an index on.
func (g *GetGroup) read(ctx context.Context, from int) {
	var seqs []uint64
	g.page.Reset()
	g.inPage = make(map[uint64]*storage.Record)
	g.from = from
	for g.to = from; g.to < len(g.gets) && len(seqs) < groupMessages; g.to++ {
		p := &g.gets[g.to]
		needsRead := p.record == nil && len(p.seqs) > 0
		if !needsRead || !g.awaitVisible(ctx, p) {
			continue
		}
		seqs = g.appendUnlisted(seqs, p.seqs)
	}
	readAhead := make(map[uint64]*cache.Values)
	for i := from; i < g.to; i++ {
		p, listed := &g.gets[i], len(seqs)
		seqs = g.appendUnlisted(seqs, p.next)
		for _, seq := range seqs[listed:] {
			readAhead[seq] = p.ahead
		}
	}
	if len(seqs) == 0 {
		return
	}
	if err := g.reader.readTimed(withoutDownloads(ctx), seqs, &g.page); err != nil {
		g.page.Reset() // the failure may concern one message, so each lookup reads its own
	}
	for i := range g.page.Records {
		record := &g.page.Records[i]
		g.inPage[record.Seq] = record
		if ahead := readAhead[record.Seq]; ahead != nil {
			ahead.Add(record)
		}
	}
}

// appendUnlisted adds those of more to the sequences of the next read that it lacks.
func (g *GetGroup) appendUnlisted(seqs, more []uint64) []uint64 {
	for _, seq := range more {
		if _, listed := g.inPage[seq]; !listed {
			g.inPage[seq] = nil
			seqs = append(seqs, seq)
		}
	}
	return seqs
}

// awaitVisible waits for the commit that a plan rests on, and reports whether the plan holds.
func (g *GetGroup) awaitVisible(ctx context.Context, p *plannedGet) bool {
	if err := p.visible.Wait(ctx, &g.reader.stream.store); err != nil {
		p.planned = false
	}
	p.visible = commit.Waiter{}
	return p.planned
}

// Get is [Stream.Get] for the lookup at an index. Indexes must ascend. The messages are valid until the next call.
func (g *GetGroup) Get(ctx context.Context, i int, f *storage.Frame) (LookupResult, error) {
	s, p := g.reader.stream, &g.gets[i]
	g.catchUp(i)
	if !g.awaitVisible(ctx, p) {
		return g.getAlone(ctx, p, f)
	}
	if len(p.seqs) == 0 {
		return p.result, fmt.Errorf("%w in stream %q", ErrNotFound, s.name.Stream)
	}
	g.collect(p, f)
	mayBeBehindPage := i >= g.to || g.page.More && i > g.from
	if f.More && mayBeBehindPage {
		g.read(ctx, i)
		g.collect(p, f)
	}
	mayEndEarly := g.page.More && !p.lookup.needsEverySubject()
	lacksSome := len(f.Records) == 0 || f.More && !mayEndEarly
	if lacksSome || g.outdated(p) {
		return g.getAlone(ctx, p, f)
	}
	if p.values != nil {
		p.values.Add(&f.Records[0])
	}
	result := p.result
	result.Left += uint64(len(p.seqs) - len(f.Records))
	return result, nil
}

// getAlone runs a lookup without its plan.
func (g *GetGroup) getAlone(ctx context.Context, p *plannedGet, f *storage.Frame) (LookupResult, error) {
	defer g.reader.lateFinds.Add(1)
	return g.reader.stream.Get(ctx, p.lookup, f)
}

// catchUp renews the plans for last messages from an index on, if a lookup of any group was repeated since they were
// made. A key's older value would otherwise follow the newer one that the repeated lookup has returned.
func (g *GetGroup) catchUp(from int) {
	lateFinds := g.reader.lateFinds.Load()
	if lateFinds == g.lateFinds {
		return
	}
	g.lateFinds = lateFinds
	clear(g.gets[:from]) // frees their copies
	room := groupCopyBytes
	for i := from; i < len(g.gets); i++ {
		p := &g.gets[i]
		if p.planned && p.lookup.Select == Latest && g.superseded(p) {
			*p = plannedGet{lookup: p.lookup}
			g.plan(p, room > 0)
			g.to = min(g.to, i)
			g.lateFinds = g.reader.lateFinds.Add(1)
		}
		if p.record != nil {
			room -= p.record.Size()
		}
	}
}

// superseded reports whether a lookup may now find other messages than its plan has.
func (g *GetGroup) superseded(p *plannedGet) bool {
	s := g.reader.stream
	q := *p.lookup
	q.Now = true
	s.mu.Lock()
	defer s.mu.Unlock()
	seqs, _, err := g.reader.findLocked(&q)
	return err != nil || !slices.Equal(seqs, p.seqs)
}

// collect puts a lookup's messages into f, up to the first that is not at hand.
func (g *GetGroup) collect(p *plannedGet, f *storage.Frame) {
	f.Reset()
	if p.record != nil {
		f.Records = append(f.Records, *p.record)
		return
	}
	for _, seq := range p.seqs {
		record := g.inPage[seq]
		if record == nil {
			f.More = true
			return
		}
		f.Records = append(f.Records, *record)
	}
}

// outdated reports whether a request may have removed one of a plan's messages since, or the stream was loaded again.
// A limit's removal does not count, or a key that is overwritten all the time could never be read.
func (g *GetGroup) outdated(p *plannedGet) bool {
	s := g.reader.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.generation != g.reader.generation {
		return true
	}
	isRemoved := func(seq uint64) bool { return !s.index.Contains(seq) }
	return p.lastExplicit != s.writer.lastExplicit && slices.ContainsFunc(p.seqs, isRemoved)
}
