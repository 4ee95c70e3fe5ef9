package rowstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// group is a running transaction: the new states of the logs, and the rows that are not yet sent. Rows are queued so
// that many batches share a statement.
type group struct {
	store   *Store
	writer  *writer
	applied position
	next    int64                        // number for the next log or task
	logs    map[storage.LogID]*logRow    // changed; nil: dropped
	stale   map[storage.LogID]*logRow    // logs whose first record was removed
	records []pendingRecord              // to be inserted
	gone    []removal                    // to be removed, after records were inserted
	puts    map[string]*storage.Document // to be written by name; nil: deleted
	healed  []removal                    // ranges that are no longer damaged

	allowance int64 // remaining budget for deleting rows
	scheduled bool  // tasks were written
	erases    bool  // a removal erases
}

// pendingRecord is a record and the number of its log.
type pendingRecord struct {
	log    int64
	record *storage.Record
}

// removal is a range of records to be removed from a log.
type removal struct {
	log *logRow
	storage.Range
}

func newGroup(s *Store) *group {
	return &group{
		store: s, writer: s.writer, next: s.next, allowance: groupWork,
		logs: make(map[storage.LogID]*logRow), stale: make(map[storage.LogID]*logRow),
		puts: make(map[string]*storage.Document),
	}
}

// log returns a log's row for modification.
func (g *group) log(id storage.LogID) (*logRow, error) {
	log, changed := g.logs[id]
	if !changed {
		if known := g.store.logs[id]; known != nil {
			log = new(logRow)
			*log = *known
			g.logs[id] = log
		}
	}
	if log == nil {
		return nil, refusal{storage.ErrNoLog}
	}
	return log, nil
}

func (g *group) create(op *storage.Op) error {
	if _, err := g.log(op.Log); err == nil {
		return refusal{storage.ErrLogExists}
	}
	g.logs[op.Log] = &logRow{no: g.next, id: op.Log, label: []byte(op.Label), first: 1}
	g.next++
	return nil
}

// relabel has a statement of its own, so that no other write of the log's row sends the label.
func (g *group) relabel(ctx context.Context, log *logRow, label string) error {
	log.label = []byte(label)
	return g.writer.exec(ctx, g.store.texts.relabel, notNull(log.label), log.no)
}

func (g *group) drop(ctx context.Context, log *logRow) error {
	if err := g.empty(ctx, log); err != nil {
		return err
	}
	g.logs[log.id] = nil
	return g.writer.exec(ctx, g.store.texts.dropLog, log.no)
}

func (g *group) append(log *logRow, records []storage.Record) error {
	if first := records[0].Seq; first <= log.last {
		return refuse(storage.ErrSequence, "%d comes after %d", first, log.last)
	}
	if log.count == 0 || log.first > log.last {
		log.first = records[0].Seq
	}
	for i := range records {
		r := &records[i]
		log.bytes += uint64(r.Size())
		g.allowance += 2*work(1, uint64(r.Size())) + 2
		g.records = append(g.records, pendingRecord{log.no, r})
	}
	log.count += uint64(len(records))
	log.last = records[len(records)-1].Seq
	return nil
}

// remove queues ranges for removal.
func (g *group) remove(log *logRow, list []storage.Range) {
	for _, r := range list {
		r.First, r.Last = max(r.First, log.first), min(r.Last, log.last)
		if r.First <= r.Last && log.count > 0 {
			g.gone = append(g.gone, removal{log, r})
			g.healed = append(g.healed, removal{log, r})
		}
	}
}

func (g *group) truncateBefore(ctx context.Context, log *logRow, seq uint64) error {
	switch {
	case seq > log.last:
		err := g.empty(ctx, log)
		log.first, log.last = seq, seq-1
		return err
	case seq > log.first:
		g.remove(log, []storage.Range{{First: log.first, Last: seq - 1}})
		log.first, g.stale[log.id] = seq, log
	}
	return nil
}

// truncateAfter deletes its rows at once, unless they are all that the log has: their sequences may be used again.
func (g *group) truncateAfter(ctx context.Context, log *logRow, seq uint64) error {
	if seq >= log.last {
		return nil
	}
	if seq < log.first {
		err := g.empty(ctx, log)
		log.first, log.last = seq+1, seq
		return err
	}
	r := removal{log, storage.Range{First: seq + 1, Last: log.last}}
	g.healed = append(g.healed, r)
	if err := g.flush(ctx); err != nil {
		return err
	}
	if err := g.measureAndDelete(ctx, &deletion{removal: r}); err != nil {
		return err
	}
	log.last = seq
	return g.unhideAbove(ctx, log, seq)
}

// repair overwrites those of the records that are damaged.
func (g *group) repair(ctx context.Context, log *logRow, records []storage.Record) error {
	if last := records[len(records)-1].Seq; last > log.last {
		return refuse(storage.ErrSequence, "%d was never there, the last is %d", last, log.last)
	}
	if err := g.flush(ctx); err != nil {
		return err
	}
	for i := range records {
		if err := g.repairOne(ctx, log, &records[i]); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) repairOne(ctx context.Context, log *logRow, r *storage.Record) error {
	texts := &g.store.texts
	var found storage.Record
	err := g.writer.first(ctx, texts.record, []any{log.no, int64(r.Seq)},
		&found.Seq, &found.Time, &found.Subject, &found.Header, &found.Payload, &found.Sum)
	if errors.Is(err, sql.ErrNoRows) || err == nil && found.Intact() {
		return nil
	}
	if err != nil {
		return err
	}
	g.healed = append(g.healed, removal{log, storage.Range{First: r.Seq, Last: r.Seq}})
	return g.writer.exec(ctx, texts.repair, r.Time, notNull(r.Subject), notNull(r.Header), notNull(r.Payload),
		int64(r.Sum), int64(r.Size()), log.no, int64(r.Seq))
}

// flush sends the queued inserts and removals of records.
func (g *group) flush(ctx context.Context) error {
	if err := g.insertRecords(ctx); err != nil {
		return err
	}
	return g.removeRecords(ctx)
}

// finish sends everything queued, and the rows of the logs.
func (g *group) finish(ctx context.Context) error {
	if err := g.flush(ctx); err != nil {
		return err
	}
	if err := g.writeDocuments(ctx); err != nil {
		return err
	}
	for len(g.stale) > 0 {
		if err := g.advanceFirsts(ctx); err != nil {
			return err
		}
	}
	return g.writeLogs(ctx)
}

// advanceFirsts looks for the next row of all stale logs, in one round trip. A log stays stale if that row is hidden.
func (g *group) advanceFirsts(ctx context.Context) error {
	logs := slices.Collect(maps.Values(g.stale))
	found := make([]uint64, len(logs)) // 0: there is none
	for i, log := range logs {
		from := log.hidden.Trim(storage.Range{First: log.first, Last: log.last}).First
		if from > log.last {
			continue
		}
		if err := g.writer.request(ctx, g.store.texts.firstFrom, []any{log.no, int64(from)}, &found[i]); err != nil {
			return err
		}
	}
	if err := g.writer.await(ctx); err != nil {
		return err
	}
	for i, log := range logs {
		log.first = cmp.Or(found[i], log.last+1)
		if found[i] == 0 || !log.hidden.Contains(log.first) {
			delete(g.stale, log.id)
		}
	}
	return nil
}

// writeLogs writes the rows of the logs that changed.
func (g *group) writeLogs(ctx context.Context) error {
	changed := make([]*logRow, 0, len(g.logs))
	for _, log := range g.logs {
		if log != nil {
			changed = append(changed, log)
		}
	}
	slices.SortFunc(changed, func(a, b *logRow) int { return cmp.Compare(a.no, b.no) })
	return g.store.texts.writeLogs.insert(ctx, g.writer, len(changed),
		func(i int, into []any) []any { return changed[i].values(into) }, nil)
}
