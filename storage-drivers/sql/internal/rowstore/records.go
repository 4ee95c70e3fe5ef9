package rowstore

import (
	"cmp"
	"context"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// insertRecords inserts the queued records in key order.
func (g *group) insertRecords(ctx context.Context) error {
	slices.SortStableFunc(g.records, func(a, b pendingRecord) int { return cmp.Compare(a.log, b.log) })
	err := g.store.texts.insertRecords.insert(ctx, g.writer, len(g.records), func(i int, into []any) []any {
		r := g.records[i].record
		return append(into, g.records[i].log, int64(r.Seq), r.Time, notNull(r.Subject), notNull(r.Header),
			notNull(r.Payload), int64(r.Sum), int64(r.Size()))
	}, func(i int) int { return g.records[i].record.Size() })
	g.records = g.records[:0]
	return err
}

// notNull returns b, or an empty slice for nil, for a column that is never NULL.
func notNull(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

// removeRecords applies the queued removals.
func (g *group) removeRecords(ctx context.Context) error {
	slices.SortFunc(g.gone, func(a, b removal) int { return cmp.Compare(a.log.no, b.log.no) })
	var list []storage.Range
	for i, r := range g.gone {
		list = append(list, r.Range)
		if i+1 < len(g.gone) && g.gone[i+1].log == r.log {
			continue
		}
		if err := g.removeFrom(ctx, r.log, ranges(nil).union(list)); err != nil {
			return err
		}
		list = list[:0]
	}
	g.gone = g.gone[:0]
	return nil
}

// removeFrom deletes the ranges of a log that the transaction can afford, and postpones the others.
func (g *group) removeFrom(ctx context.Context, log *logRow, list ranges) error {
	var singles []uint64
	var later ranges
	for _, r := range list {
		rows := min(r.Last-r.First+1, log.count)
		expected := work(rows, rows*uint64(log.meanSize()))
		if r.First == r.Last && g.affords(expected+2*statementWork/listed) {
			singles = append(singles, r.First)
			continue
		}
		if r.First == r.Last || !g.affords(expected+2*statementWork) {
			later = append(later, r)
			continue
		}
		count, bytes, err := g.measure(ctx, removal{log, r})
		if err != nil {
			return err
		}
		if !g.affords(work(count, bytes) - expected) {
			later = append(later, r)
		} else if err := g.deleteRange(ctx, removal{log, r}, count, bytes); err != nil {
			return err
		}
	}
	for some := range slices.Chunk(singles, listed) {
		if err := g.removeSingle(ctx, log, some); err != nil {
			return err
		}
	}
	return g.postpone(ctx, log, later)
}

// measure counts the rows of a range.
func (g *group) measure(ctx context.Context, r removal) (count, bytes uint64, err error) {
	err = g.writer.first(ctx, g.store.texts.measure, []any{r.log.no, int64(r.First), int64(r.Last)}, &count, &bytes)
	return count, bytes, err
}

// removeRange deletes the rows of a range, however many.
func (g *group) removeRange(ctx context.Context, r removal) error {
	count, bytes, err := g.measure(ctx, r)
	if err != nil {
		return err
	}
	return g.deleteRange(ctx, r, count, bytes)
}

// deleteRange deletes the rows of a range, which have been counted.
func (g *group) deleteRange(ctx context.Context, r removal, count, bytes uint64) error {
	if count > 0 {
		if err := g.writer.exec(ctx, g.store.texts.remove, r.log.no, int64(r.First), int64(r.Last)); err != nil {
			return err
		}
	}
	g.subtract(r.log, r.Range, count, bytes)
	return nil
}

// removeSingle removes records that are not adjacent.
func (g *group) removeSingle(ctx context.Context, log *logRow, seqs []uint64) error {
	switch len(seqs) {
	case 0:
		return nil
	case 1:
		return g.removeRange(ctx, removal{log, storage.Range{First: seqs[0], Last: seqs[0]}})
	}
	var count, bytes uint64
	args := listArgs(log.no, seqs)
	if err := g.writer.first(ctx, g.store.texts.measureListed, args, &count, &bytes); err != nil {
		return err
	}
	if err := g.writer.exec(ctx, g.store.texts.removeListed, args...); err != nil {
		return err
	}
	g.subtract(log, storage.Range{First: seqs[0], Last: seqs[len(seqs)-1]}, count, bytes)
	return nil
}

// listArgs returns the arguments of a statement with listed sequences. It repeats the last one as padding.
func listArgs(log int64, seqs []uint64) []any {
	args := make([]any, 0, 1+listed)
	args = append(args, log)
	for i := range listed {
		args = append(args, bound(seqs[min(i, len(seqs)-1)]))
	}
	return args
}

// bound clamps a sequence to the databases' signed range.
func bound(seq uint64) int64 { return int64(min(seq, storage.MaxSequence)) }

// subtract deducts the records that were removed from a range.
func (g *group) subtract(log *logRow, r storage.Range, count, bytes uint64) {
	log.subtract(count, bytes)
	if r.Contains(log.first) {
		g.stale[log.id] = log
	}
}
