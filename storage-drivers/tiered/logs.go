package tiered

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// tally is a snapshot of an extent whose latest removals are to be counted. Counting needs the extent's table, so it
// happens on demand and without a lock.
type tally struct {
	inventory *inventory
	extent    *extent
	counts    uint64
	uncounted []storage.Range
	dead      format.Ranges // only if the first record is among them

	// These are exact after store.count.
	live  format.Totals
	first uint64
}

func (v *inventory) tally(e *extent) *tally {
	t := &tally{
		inventory: v, extent: e, counts: e.counts, uncounted: slices.Clone(e.uncounted), live: e.Live, first: e.First,
	}
	if e.Dead.Contains(e.First) {
		t.dead = slices.Clone(e.Dead)
	}
	return t
}

// count completes a tally, and passes the result to the extent unless another tally has been faster.
func (s *store) count(ctx context.Context, t *tally) error {
	if len(t.uncounted) == 0 {
		return nil
	}
	e, v := t.extent, t.inventory
	table, err := s.table(ctx, e)
	if err != nil {
		return err
	}
	slices.SortFunc(t.uncounted, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
	var ranges format.Ranges
	for _, r := range t.uncounted {
		ranges.Add(r)
	}
	removed := table.Count(ranges)
	t.live.Subtract(removed)
	if t.dead != nil {
		t.first = table.FirstExcept(t.dead)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.retired || e.counts != t.counts {
		return nil
	}
	l := v.logs[e.Log]
	e.counts++
	e.Live = t.live
	e.First = t.first
	e.uncounted = slices.Clone(e.uncounted[len(t.uncounted):])
	l.live.Subtract(removed)
	v.live.Subtract(removed)
	if len(e.uncounted) == 0 {
		delete(l.uncounted, e)
	}
	if len(l.uncounted) == 0 {
		delete(v.uncounted, l)
	}
	if e.Live.Count == 0 {
		v.retire(e)
	}
	return nil
}

// countAll counts the removals so far. An extent whose table cannot be read keeps its totals.
func (s *store) countAll(ctx context.Context) {
	var tallies []*tally
	s.mu.Lock()
	for l := range s.inventory.uncounted {
		for e := range l.uncounted {
			tallies = append(tallies, s.inventory.tally(e))
		}
	}
	s.mu.Unlock()
	for _, t := range tallies {
		_ = s.count(ctx, t) // reads and checks report the cause
	}
}

// summary is a snapshot of a log's extents.
type summary struct {
	counted format.Totals // of the extents without a tally
	first   uint64        // their first record, or math.MaxUint64
	tallies []*tally
	damage  []storage.Range
}

func (v *inventory) summarize(l *remoteLog) *summary {
	sum := &summary{counted: l.live, first: math.MaxUint64}
	for e := range l.uncounted {
		sum.counted.Subtract(e.Live)
		sum.tallies = append(sum.tallies, v.tally(e))
	}
	if i := slices.IndexFunc(l.extents, func(e *extent) bool { return !l.uncounted[e] }); i >= 0 {
		sum.first = l.extents[i].First
	}
	for e := range l.damaged {
		sum.damage = append(sum.damage, v.unrepaired(e)...)
	}
	slices.SortFunc(sum.damage, func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) })
	return sum
}

// addSummary adds a log's records in objects to its state in the local store.
func (s *store) addSummary(ctx context.Context, state *storage.LogState, sum *summary) {
	totals, first := sum.counted, sum.first
	for _, t := range sum.tallies {
		_ = s.count(ctx, t) // damaged records count as far as they are known
		totals.Add(t.live)
		if t.live.Count > 0 {
			first = min(first, t.first)
		}
	}
	state.First = min(state.First, first)
	state.Count += totals.Count
	state.Bytes += totals.Bytes
	state.Damage = append(sum.damage, state.Damage...)
}

// listingAttempts is how often Logs tries to list between two removals. After that, a log from which records are being
// removed may show the totals of a part of a batch.
const listingAttempts = 16

// Logs implements [storage.Store].
func (s *store) Logs(ctx context.Context, from storage.LogID, n int) ([]storage.LogInfo, error) {
	for attempt := 1; ; attempt++ {
		before, err := s.catchUp(ctx, true)
		if err != nil {
			return nil, err
		}
		list, err := s.local.Logs(ctx, from, max(n, n+len(hiddenLogs))) // the sum may overflow
		if err != nil {
			return nil, err
		}
		list = slices.DeleteFunc(list, func(l storage.LogInfo) bool { return isHidden(l.ID) })
		list = list[:min(len(list), max(n, 0))]
		summaries := s.summarize(list)
		after, err := s.catchUp(ctx, true)
		if err != nil {
			return nil, err
		}
		if after.layout != before.layout || after.seq != before.seq && attempt < listingAttempts {
			continue
		}
		for i, sum := range summaries {
			s.addSummary(ctx, &list[i].LogState, sum)
		}
		if err := ctx.Err(); err != nil && len(summaries) > 0 {
			return nil, err
		}
		if len(summaries) == 0 || s.layoutIs(before.layout) { // otherwise a table may have been removed
			return list, nil
		}
	}
}

func (s *store) layoutIs(layout uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.layout == layout
}

// summarize returns summaries of the listed logs that have extents, by index.
func (s *store) summarize(list []storage.LogInfo) map[int]*summary {
	s.mu.Lock()
	defer s.mu.Unlock()
	summaries := make(map[int]*summary)
	for i := range list {
		if l := s.inventory.logs[list[i].ID]; l != nil {
			summaries[i] = s.inventory.summarize(l)
		}
	}
	return summaries
}
