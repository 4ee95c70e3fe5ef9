package rowstore

import (
	"cmp"
	"context"
	"maps"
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

// deletion is rows that one statement deletes, after another has counted them.
type deletion struct {
	removal
	seqs         []uint64 // nil for all of the range
	charged      int64    // the work that a range was expected to take
	count, bytes uint64   // set by measure
}

// removeRecords applies the queued removals. It counts the rows of all logs first, so that this takes one round trip.
func (g *group) removeRecords(ctx context.Context) error {
	if len(g.gone) == 0 {
		return nil
	}
	byLog := make(map[*logRow][]storage.Range)
	for _, r := range g.gone {
		byLog[r.log] = append(byLog[r.log], r.Range)
	}
	g.gone = g.gone[:0]
	logs := slices.SortedFunc(maps.Keys(byLog), func(a, b *logRow) int { return cmp.Compare(a.no, b.no) })
	var deletions []*deletion
	postponed := make(map[*logRow]ranges)
	for _, log := range logs {
		now, later := g.planDeletions(log, ranges(nil).Union(byLog[log]))
		deletions = append(deletions, now...)
		postponed[log] = later
	}
	if err := g.measure(ctx, deletions...); err != nil {
		return err
	}
	for _, d := range deletions {
		if d.seqs == nil && !g.affords(work(d.count, d.bytes)-d.charged) {
			postponed[d.log] = append(postponed[d.log], d.Range)
		} else if err := g.delete(ctx, d); err != nil {
			return err
		}
	}
	for _, log := range logs {
		if err := g.postpone(ctx, log, ranges(nil).Union(postponed[log])); err != nil {
			return err
		}
	}
	return nil
}

// planDeletions divides the ranges of a log into those that the transaction can probably afford, and the others.
func (g *group) planDeletions(log *logRow, list ranges) (now []*deletion, later ranges) {
	var singles []uint64
	for _, r := range list {
		rows := min(r.Last-r.First+1, log.count)
		expected := work(rows, rows*uint64(log.meanSize()))
		switch {
		case r.First == r.Last && g.affords(expected+2*statementWork/shortList):
			singles = append(singles, r.First)
		case r.First != r.Last && g.affords(expected+2*statementWork):
			now = append(now, &deletion{removal: removal{log, r}, charged: expected})
		default:
			later = append(later, r)
		}
	}
	for some := range slices.Chunk(singles, g.store.texts.lists.longest()) {
		now = append(now, listedDeletion(log, some))
	}
	return now, later
}

// listedDeletion takes sequences in ascending order.
func listedDeletion(log *logRow, seqs []uint64) *deletion {
	return &deletion{removal: removal{log, storage.Range{First: seqs[0], Last: seqs[len(seqs)-1]}}, seqs: seqs}
}

// statements returns those that count and delete the rows, and the arguments of both.
func (d *deletion) statements(all *texts) (measure, remove string, args []any) {
	if len(d.seqs) <= 1 {
		return all.measure, all.remove, []any{d.log.no, int64(d.First), int64(d.Last)}
	}
	listed, args := all.lists.of(d.log.no, d.seqs)
	return listed.measure, listed.remove, args
}

// measure counts the rows of deletions.
func (g *group) measure(ctx context.Context, deletions ...*deletion) error {
	for _, d := range deletions {
		text, _, args := d.statements(&g.store.texts)
		if err := g.writer.request(ctx, text, args, &d.count, &d.bytes); err != nil {
			return err
		}
	}
	return g.writer.await(ctx)
}

// measureAndDelete deletes rows, however many.
func (g *group) measureAndDelete(ctx context.Context, d *deletion) error {
	if err := g.measure(ctx, d); err != nil {
		return err
	}
	return g.delete(ctx, d)
}

// delete deletes rows that have been counted.
func (g *group) delete(ctx context.Context, d *deletion) error {
	if d.count > 0 {
		_, text, args := d.statements(&g.store.texts)
		if err := g.writer.exec(ctx, text, args...); err != nil {
			return err
		}
	}
	d.log.subtract(d.count, d.bytes)
	if d.Contains(d.log.first) {
		g.stale[d.log.id] = d.log
	}
	return nil
}
