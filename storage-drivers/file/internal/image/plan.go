package image

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// Effort says how much copying is justified to reclaim the space of removed records.
type Effort uint8

// The efforts. Each rewrites what the ones before it do.
const (
	// Routine rewrites sealed segments that are more than half waste, are to be compressed, or hold repaired or erased
	// records, and merges small ones.
	Routine Effort = iota
	// Periodic also rewrites open segments that are more than half waste. If the store as a whole wastes more than a
	// tenth, it rewrites segments that waste a sixth and have not changed since the last periodic plan. Segments that
	// still change are left alone: the oldest one of a stream at its limit is soon removed without any copying.
	Periodic
	// Idle is Periodic for a store that is not being written, in which no segment counts as changing.
	Idle
	// Pressed rewrites every segment that wastes a page, the most wasteful first.
	Pressed
)

// Plan is a list of compactions. Only one goroutine at a time builds and runs plans.
type Plan struct {
	image *Image
	jobs  []*compaction
}

// observation is the state of a segment at the last periodic plan.
type observation struct {
	end   uint32
	count int
	last  uint64
}

// planner builds one plan while mu is held.
type planner struct {
	*Image
	effort   Effort
	capacity int64 // bytes of a full segment
	thorough bool  // segments that waste less than half are worth copying
	inlining int64 // bytes that are inline, or will be
	jobs     []*compaction
}

// Plan finds the segments to rewrite. Unless the effort is Routine, it also retires open segments that are empty.
func (im *Image) Plan(effort Effort) *Plan {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.stopped() {
		return &Plan{}
	}
	p := planner{Image: im, effort: effort, capacity: int64(im.settings.SegmentSize), inlining: im.inlined}
	if effort != Routine {
		im.retireEmpty()
		p.thorough = effort == Pressed || p.wasteful()
	}
	for _, l := range im.logs {
		if !p.planInline(l) {
			p.planLog(l)
		}
	}
	if effort == Periodic || effort == Idle {
		im.observe()
	}
	slices.SortFunc(p.jobs, func(a, b *compaction) int { return cmp.Compare(b.yield(), a.yield()) })
	return &Plan{im, p.jobs}
}

// Empty reports whether no compaction is left. A nil plan is empty.
func (p *Plan) Empty() bool { return p == nil || len(p.jobs) == 0 }

// Waste returns the bytes that the compactions would reclaim.
func (p *Plan) Waste() (bytes int64) {
	for _, c := range p.jobs {
		bytes += c.waste
	}
	return bytes
}

// Limit drops the compactions that are not needed to reclaim the given bytes.
func (p *Plan) Limit(bytes int64) {
	for i, c := range p.jobs {
		bytes -= c.waste
		if bytes <= 0 {
			p.jobs = p.jobs[:i+1]
			return
		}
	}
}

// RetireEmpty retires the open segments whose records have all been removed. The next capture frees their files.
func (im *Image) RetireEmpty() {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.retireEmpty()
}

func (im *Image) retireEmpty() {
	for _, l := range im.logs {
		if s := l.open(); s != nil && s.Count() == 0 && !l.reserved {
			s.Sealed = true
			im.sweep(l)
		}
	}
}

func (im *Image) observe() {
	im.observed = make(map[*segment.Segment]observation, len(im.observed))
	for _, l := range im.logs {
		for _, s := range l.segments {
			im.observed[s] = observation{s.End(), s.Count(), s.Last()}
		}
	}
}

// wasteful reports whether the store as a whole wastes enough for a thorough plan.
func (p *planner) wasteful() bool {
	var used, waste int64
	for _, l := range p.logs {
		for _, s := range l.segments {
			length := p.files.Size(s.File)
			used += length
			waste += s.Waste(length)
			if s.File != 0 && p.inlines(l, s.Needed()) {
				waste += segment.Page
			}
		}
	}
	return waste > used/10+p.capacity/64
}

// stable reports whether a segment has stopped changing.
func (p *planner) stable(s *segment.Segment) bool {
	before, ok := p.observed[s]
	return p.effort >= Idle || ok && before.count == s.Count() && before.last == s.Last()
}

// waste returns the bytes that rewriting a segment would reclaim. An open segment in a recycled file is shorter than
// the file; the rest is not waste while the segment grows fast enough to use it.
func (p *planner) waste(s *segment.Segment) int64 {
	length, end := p.files.Size(s.File), int64(s.End())
	if !s.Sealed && p.effort < Idle {
		if before, ok := p.observed[s]; !ok || 4*(end-int64(before.end)) >= length-end {
			length = min(length, end)
		}
	}
	return s.Waste(length)
}

// movable reports whether a segment may be rewritten. A damaged one is kept, because it may help with a repair.
func (p *planner) movable(l *log, s *segment.Segment) bool {
	if s.Count() == 0 || l.damage.Overlaps(span(s)) {
		return false
	}
	if p.effort == Routine {
		return s.Sealed && s.Tail() == 0
	}
	return s.Sealed || !l.reserved
}

// wanted reports whether a segment should be rewritten regardless of its neighbours.
func (p *planner) wanted(l *log, s *segment.Segment, waste int64, patched ranges) bool {
	kept := p.files.Size(s.File) - waste - segment.Page
	switch {
	case s.Sealed && (p.mustRewrite(l, s) || patched.Overlaps(span(s))):
		return true
	case waste < segment.Page:
		return false
	case p.effort == Pressed:
		return true
	case waste > kept && (s.Sealed || waste >= min(64<<10, p.capacity/4)):
		return true
	}
	return p.thorough && waste > kept/5 && p.stable(s)
}

// planLog adds the compactions of a log: runs of adjacent segments, each of which becomes one.
func (p *planner) planLog(l *log) {
	patched := l.patched()
	var run *compaction
	wanted := false // whether run should be rewritten
	finish := func() {
		if run != nil && wanted {
			p.jobs = append(p.jobs, run)
		}
		run = nil
		wanted = false
	}
	for _, s := range l.segments {
		if !p.movable(l, s) {
			finish()
			continue
		}
		waste, needed := p.waste(s), s.Needed()
		want := p.wanted(l, s, waste, patched)
		if run != nil && (wanted && want && run.needed+needed <= p.capacity || p.merges(run, s, want)) {
			want = true
		} else {
			finish()
			run = &compaction{log: l}
		}
		run.add(s, waste)
		wanted = want
	}
	finish()
}

// merges reports whether a small run absorbs the small segment after it. A run absorbs only segments that are not much
// smaller, so that a record is copied a logarithmic number of times.
func (p *planner) merges(run *compaction, s *segment.Segment, wanted bool) bool {
	if p.effort < Idle && p.shortLived(run.log) { // its segments are soon removed
		return false
	}
	needed := s.Needed()
	return (s.Sealed || wanted) && max(run.needed, needed) < p.capacity/4 &&
		run.needed <= 4*needed+max(p.capacity/1024, segment.Page)
}

// planInline adds a compaction that makes a whole log inline, if that saves a page.
func (p *planner) planInline(l *log) bool {
	if !p.thorough || p.inlining > inlineBudget/2 || !p.inlines(l, int64(l.size)) {
		return false
	}
	c := &compaction{log: l, inline: true}
	for _, s := range l.segments {
		if !p.movable(l, s) {
			return false
		}
		c.add(s, p.files.Size(s.File)-2*s.Needed())
	}
	if c.waste < segment.Page || !p.inlines(l, c.needed) {
		return false
	}
	p.inlining += c.needed
	p.jobs = append(p.jobs, c)
	return true
}

func (im *Image) compresses(l *log) bool { return im.settings.Compress || l.compress }

// mustRewrite reports whether a sealed segment must be rewritten regardless of its waste.
func (im *Image) mustRewrite(l *log, s *segment.Segment) bool {
	return s.Tainted || im.compresses(l) && !s.Packed()
}

// patched returns the sequences of the repaired records.
func (l *log) patched() ranges {
	var set ranges
	for seq := range l.patches {
		set.Add(storage.Range{First: seq, Last: seq})
	}
	return set
}

// span returns the range from the first live record of a segment to its last record.
func span(s *segment.Segment) storage.Range {
	first, _ := s.First()
	return storage.Range{First: first, Last: s.Last()}
}
